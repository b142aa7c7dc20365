package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// inMemory answers each request on a pipe, so that the clock of synctest can pass the timeouts.
func inMemory(answer func(request *http.Request, response io.Writer)) *Client {
	client, _ := New("http://127.0.0.1")
	client.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			if request, err := http.ReadRequest(bufio.NewReader(far)); err == nil {
				io.Copy(io.Discard, request.Body)
				answer(request, far)
			}
			io.Copy(io.Discard, far)
		}()
		return near, nil
	}
	return client
}

// oneEvent opens a stream, and sends an event whose cursor extends that of the request.
func oneEvent(request *http.Request, response io.Writer) {
	fmt.Fprintf(response, "HTTP/1.1 200 OK\r\n\r\nevent: open\n\ndata: {\"cursor\":\"%s1\",\"value\":1}\n\n",
		request.FormValue("from"))
}

func TestSilenceBreaksAConnectionOnlyWhileTheCallerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		subscription, err := inMemory(oneEvent).Subscribe(t.Context(), "s", SubscribeOptions{From: "0"})
		if err != nil {
			t.Fatal(err)
		}
		var waiting time.Time
		for event, err := range subscription.Events() {
			if event.Cursor != "01" {
				waited := time.Since(waiting).Truncate(time.Second)
				if event.Cursor != "011" || waited != maxSilence {
					t.Errorf("got %+v and %v after %v", event, err, waited)
				}
				break
			}
			time.Sleep(time.Hour)
			waiting = time.Now()
		}
	})
}

func TestAWorkerOutlastsAnOutageAndAcknowledgesAsItStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		repaired, acknowledged := time.Now().Add(10*time.Minute), make(chan bool, 1)
		client := inMemory(func(request *http.Request, response io.Writer) {
			switch {
			case time.Now().Before(repaired):
			case request.Method == http.MethodGet:
				oneEvent(request, response)
			default:
				if strings.HasSuffix(request.URL.Path, "/acknowledge") {
					acknowledged <- true
				}
				io.WriteString(response, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 14\r\n\r\n")
				io.WriteString(response, `{"cursor":"0"}`)
			}
		})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		consumer := Consumer{Stream: "s", Name: "c", Logger: slog.New(slog.DiscardHandler)}
		err := client.Consume(ctx, consumer, func(context.Context, Event) error {
			stop()
			return nil
		})
		if err != nil || len(acknowledged) != 1 {
			t.Errorf("got %v and %d acknowledgements", err, len(acknowledged))
		}
	})
}

func TestAPanicOfTheHandlerLeavesTheAttemptToCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		posts := make(chan string, 3)
		client := inMemory(func(request *http.Request, response io.Writer) {
			if request.Method == http.MethodGet {
				oneEvent(request, response)
				return
			}
			posts <- request.URL.Path
			io.WriteString(response, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 37\r\n\r\n")
			io.WriteString(response, `{"cursor":"0","counts_attempts":true}`)
		})
		defer func() {
			if cause := recover(); cause != "fatal" || len(posts) != 2 {
				t.Errorf("got %v after %d posts, not after a claim and an announcement", cause, len(posts))
			}
		}()
		handle := func(context.Context, Event) error { panic("fatal") }
		client.Consume(t.Context(), Consumer{Stream: "s", Name: "c"}, handle)
	})
}

func TestASubscriptionEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		subscription, err := inMemory(oneEvent).Subscribe(ctx, "s", SubscribeOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, err = range subscription.Events() {
		}
		if !errors.Is(err, context.DeadlineExceeded) || subscription.Cursor() != "newest1" {
			t.Errorf("got %v at %s", err, subscription.Cursor())
		}
	})
}
