package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"
)

type response struct {
	status int
	body   string
}

var (
	ok     = response{200, `{"reply": "ok", "reply_base64": "b2s=", "further": 1}`}
	busy   = response{503, `{"code": "busy", "error": "no room"}`}
	hangUp = response{}
)

type received struct {
	requestBody
	key string
}

// gateway gives the responses in order. A further request fails the test.
func gateway(t *testing.T, responses ...response) (*Client, chan received) {
	requests := make(chan received, len(responses))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, turn := received{key: r.Header.Get("Idempotency-Key")}, len(requests)
		err := json.NewDecoder(r.Body).Decode(&request)
		if err != nil || r.URL.Path != "/v1/call" || turn == len(responses) {
			t.Errorf("unexpected request %+v to %s: %v", request, r.URL, err)
			return
		}
		requests <- request
		if responses[turn] == hangUp {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(responses[turn].status)
		io.WriteString(w, responses[turn].body)
	}))
	t.Cleanup(server.Close)
	return clientOf(t, server), requests
}

func clientOf(t *testing.T, server *httptest.Server) *Client {
	client, err := New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func expect(t *testing.T, client *Client, want error) error {
	t.Helper()
	_, err := client.Call(t.Context(), "book", "mon 9")
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
	return err
}

func TestABusyGatewayIsAskedAgainWithTheSameKey(t *testing.T) {
	client, requests := gateway(t, busy, ok, ok)
	expect(t, client, nil)
	if reply, err := client.Call(t.Context(), "list"); reply != "ok" {
		t.Fatalf("got %q, %v", reply, err)
	}
	first, again, other := <-requests, <-requests, <-requests
	if first.key != again.key || first.key == other.key || again.DeadlineMs >= first.DeadlineMs ||
		!slices.Equal(again.Words, []string{"book", "mon 9"}) {
		t.Errorf("got %+v, %+v, %+v", first, again, other)
	}
}

func TestALostConnectionIsUnknownAndNotRepeated(t *testing.T) {
	// net/http repeats requests only on a connection that it has used before.
	client, requests := gateway(t, ok, hangUp)
	expect(t, client, nil)
	failure := expect(t, client, Unknown).(*Error)
	<-requests
	if key := (<-requests).key; failure.IdempotencyKey != key {
		t.Errorf("got the key %q, want %q", failure.IdempotencyKey, key)
	}
}

func TestEachResponseHasItsErrorAndIsNotRepeated(t *testing.T) {
	for response, want := range map[response]error{
		{200, `{"reply_base64": ""}`}:                              nil,
		{200, `{"reply_base64": "ZXJyb3I6IG5v", "refused": true}`}: Refusal("no"),
		{500, `{"code": "fault"}`}:                                 Fault,
		{504, `{"code": "unknown"}`}:                               Unknown,
		{418, `{"code": "newer"}`}:                                 Code("newer"),
		{503, `<html>`}:                                            Unknown,
		{200, `{}`}:                                                Unknown,
	} {
		client, _ := gateway(t, response)
		expect(t, client, want)
	}
}

func TestBytesKeysAndProofsPassUnchanged(t *testing.T) {
	const proof = `{"slot": 18446744073709551615}`
	client, requests := gateway(t, response{200, `{"reply_base64": "/w==", "proof": ` + proof + `}`})
	reply, err := client.Do(t.Context(), Request{Raw: []byte{0, 0xfe}, IdempotencyKey: "k", WithProof: true})
	if err != nil || string(reply.Bytes) != "\xff" || string(reply.Proof) != proof {
		t.Fatalf("got %+v, %v", reply, err)
	}
	if got := <-requests; string(got.Raw) != "\x00\xfe" || got.key != "k" || !got.Proof || got.Words != nil {
		t.Errorf("got %+v", got)
	}
}

func TestALongDeadlineIsCutToTheLimitOfTheGateway(t *testing.T) {
	if got := (Request{}).body(24 * time.Hour).DeadlineMs; got != 3_600_000 {
		t.Errorf("got %d ms", got)
	}
}

func TestAReadMayGoWithoutAKey(t *testing.T) {
	client, requests := gateway(t, ok)
	if _, err := client.Do(t.Context(), Request{Words: []string{"list"}, WithoutKey: true}); err != nil {
		t.Fatal(err)
	}
	if key := (<-requests).key; key != "" {
		t.Errorf("got the key %q", key)
	}
}

func TestAMalformedRequestIsNotSent(t *testing.T) {
	client, _ := gateway(t)
	for _, request := range []Request{
		{},
		{Words: []string{"a"}, Raw: []byte{}},
		{Words: []string{"\xff"}},
		{Words: []string{"a"}, IdempotencyKey: "a\n"},
	} {
		if _, err := client.Do(t.Context(), request); !errors.Is(err, Invalid) {
			t.Errorf("%+v: got %v", request, err)
		}
	}
}

func TestACallAfterItsDeadlineIsNotSent(t *testing.T) {
	client, _ := gateway(t)
	ctx, cancel := context.WithTimeout(t.Context(), -time.Second)
	defer cancel()
	_, err := client.Call(ctx, "list")
	if !errors.Is(err, Expired) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestAGatewayWithAnUntrustedCertificateIsUnreachable(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	expect(t, clientOf(t, server), Unreachable)
}

func TestAnAddressWithoutASchemeIsRefused(t *testing.T) {
	if _, err := New("localhost:8080"); err == nil {
		t.Error("got no error")
	}
}
