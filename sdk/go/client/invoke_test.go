package client

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestANamedCallHasItsVerbAndKeyAndKeepsNumbersExact(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.EscapedPath() != "/v1/commands/pay%2F%3F" || r.Header.Get("Idempotency-Key") != "k" {
			t.Errorf("unexpected request to %s with %v", r.URL, r.Header)
		}
		body, _ := io.ReadAll(r.Body)
		w.Write(body)
	}))
	defer server.Close()
	type payment struct {
		Amount any
		Notes  []string
	}
	client, sent, got := clientOf(t, server), payment{Amount: json.Number("98765432109876.54")}, payment{}
	if err := client.Invoke(t.Context(), "pay/?", sent, &got, WithKey("k")); err != nil {
		t.Fatal(err)
	}
	if got.Amount != sent.Amount || got.Notes == nil {
		t.Errorf("got %#v", got)
	}
	if err := client.Invoke(t.Context(), "pay/?", 7, nil); !errors.Is(err, Invalid) {
		t.Errorf("got %v, want %v", err, Invalid)
	}
}
