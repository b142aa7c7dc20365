package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/smrcloud/smrcloud/sdk/go/smrtest"
)

func TestHandlersAreDeterministic(t *testing.T) { smrtest.Vet(t, "./...") }

func TestACancelledSlotGoesToThePatientInTheQueue(t *testing.T) {
	clinic := smrtest.Start(t, smrtest.Build(t, "."))
	expect := func(command, want string) {
		t.Helper()
		if got := clinic.Call(strings.Fields(command)...); got != want {
			t.Fatalf("%s: got %q, want %q", command, got, want)
		}
	}
	expect("book mon Ann", "error: no such slot")
	expect("queue mon Ann", "error: no such slot")
	expect("create mon Grey", "ok")
	expect("create mon Yang", "error: there is such a slot already")
	expect("create tue Yang", "ok")
	expect("book mon Ann", "ok")
	expect("book mon Bob", "taken")
	clinic.Send("queue", "mon", "Bob")
	clinic.Restore()
	expect("cancel mon Bob", "error: not booked by this patient")
	expect("cancel mon Ann", "ok")
	if got := clinic.Woken(); !slices.Equal(got, []smrtest.Outcome{{Reply: "booked with Grey"}}) {
		t.Fatalf("woken: %+v", got)
	}
	expect("list", "mon Grey Bob\ntue Yang free\n")
}
