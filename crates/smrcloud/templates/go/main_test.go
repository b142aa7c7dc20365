package main

import (
	"testing"

	"github.com/smrcloud/smrcloud/sdk/go/smrtest"
)

func TestHandlersAreDeterministic(t *testing.T) { smrtest.Vet(t, "./...") }

func TestTheLastItemIsTakenOnce(t *testing.T) {
	service := smrtest.Start(t, smrtest.Build(t, "."))
	pen := Change{Item: "pen", Count: 1}
	var stock Item
	if err := service.Invoke("add", pen, &stock); err != nil || stock.Count != 1 {
		t.Fatalf("add: %v, %v", stock, err)
	}
	service.Restore()
	if err := service.Invoke("take", pen, &stock); err != nil || stock.Count != 0 {
		t.Fatalf("take: %v, %v", stock, err)
	}
	if err := service.Invoke("take", pen, &stock); err == nil {
		t.Fatal("the last item was taken twice")
	}
}
