package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"
)

const (
	// maxSilence is three times the interval of the gateway's comments.
	maxSilence = 45 * time.Second
	// maxMessageBytes holds a value of 256 KiB.
	maxMessageBytes = 1 << 20
)

// eventSource reads the server-sent events of one response.
type eventSource struct {
	lines *bufio.Scanner
	close func()
}

// newEventSource takes the function that cancels the request of the response.
func newEventSource(response *http.Response, cancel context.CancelCauseFunc) *eventSource {
	lines := bufio.NewScanner(watchedBody{response.Body, cancel})
	lines.Buffer(nil, maxMessageBytes)
	return &eventSource{lines, func() {
		cancel(nil)
		response.Body.Close()
	}}
}

// next returns only a message that has arrived with its empty line. A comment is an empty message.
func (e *eventSource) next() (next message, failure *Error) {
	for len(next.data) < maxMessageBytes && e.lines.Scan() {
		if len(e.lines.Bytes()) == 0 {
			return next, nil
		}
		field, value, _ := bytes.Cut(e.lines.Bytes(), []byte(":"))
		switch value = bytes.TrimPrefix(value, []byte(" ")); string(field) {
		case "event":
			next.name = string(value)
		case "id":
			next.id = string(value)
		case "data":
			next.data = append(append(next.data, value...), '\n')
		}
	}
	if err := e.lines.Err(); err != nil {
		return message{}, broken(err)
	}
	return message{}, broken(io.ErrUnexpectedEOF)
}

type message struct {
	name, id string
	data     []byte
}

// watchedBody counts silence only during a read, so a slow caller does not break its connection.
type watchedBody struct {
	body   io.Reader
	cancel context.CancelCauseFunc
}

func (w watchedBody) Read(buffer []byte) (int, error) {
	defer time.AfterFunc(maxSilence, func() { w.cancel(fmt.Errorf("no byte for %v", maxSilence)) }).Stop()
	return w.body.Read(buffer)
}

func (c *Client) streamURL(name string) *url.URL {
	return c.base.JoinPath("v1/streams", url.PathEscape(name))
}

// exchange sends a request about a stream once. It returns a response with the status 200, or else a failure
// and the pause that the gateway asks for.
func (c *Client) exchange(
	ctx context.Context, method string, target *url.URL, body io.Reader,
) (*http.Response, *Error, time.Duration) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	ctx = httptrace.WithClientTrace(ctx, trace)
	request, err := http.NewRequestWithContext(ctx, method, target.String(), body)
	if err != nil {
		return nil, &Error{Code: Invalid, Err: err}, 0
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := c.roundTrip(request)
	switch {
	case err != nil && connected.Load():
		return nil, broken(err), 0
	case err != nil:
		return nil, &Error{Code: Unreachable, Err: err}, 0
	case response.StatusCode == http.StatusOK:
		return response, nil, 0
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	codeless := broken(fmt.Errorf("the response %q has no code", response.Status))
	return nil, cmp.Or(failureIn(text), codeless), retryAfter(response)
}

func broken(err error) *Error {
	return &Error{Code: Unknown, Err: fmt.Errorf("no valid answer: %w", err)}
}
