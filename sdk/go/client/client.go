// Package client calls a service through `smrcloud gateway`. It uses only the standard library.
package client

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

// DefaultTimeout applies to a call whose context has no deadline.
const DefaultTimeout = 30 * time.Second

const (
	firstPause   = 20 * time.Millisecond
	longestPause = time.Second
	// shortestAttempt is the least time for a repeat. With less, it would likely end as Unknown.
	shortestAttempt    = 100 * time.Millisecond
	maxIdleConnections = 256
	// idleTimeout is below the gateway's: a call on a connection that it closes just then ends as Unknown.
	idleTimeout = time.Minute
)

// Client is safe for concurrent use. It follows no redirects and ignores proxy variables.
type Client struct {
	base      *url.URL
	transport *http.Transport
	receipts  *receipts
	// token is a pointer, so that a printed client shows only an address.
	token *string
}

// New returns a client of the gateway at a URL such as "http://127.0.0.1:8080". It does not connect yet.
func New(gateway string) (*Client, error) {
	base, err := url.Parse(gateway)
	if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
		return nil, fmt.Errorf("the gateway %q is not a URL such as http://127.0.0.1:8080", gateway)
	}
	return &Client{
		base:     base,
		receipts: &receipts{},
		transport: &http.Transport{
			DialContext:         dial,
			MaxIdleConnsPerHost: maxIdleConnections,
			IdleConnTimeout:     idleTimeout,
		},
	}, nil
}

// Call is [Client.Do] for a verb and its arguments. If the command is refused, the error is a [Refusal].
func (c *Client) Call(ctx context.Context, words ...string) (string, error) {
	reply, err := c.Do(ctx, Request{Words: words})
	if err != nil {
		return "", err
	}
	if reply.Refused {
		return "", Refusal(strings.TrimPrefix(string(reply.Bytes), "error: ")).WithCode(reply.RefusalCode)
	}
	return string(reply.Bytes), nil
}

// Do runs a command at most once. It repeats the request only while the gateway is [Busy], not before its
// Retry-After, and until the deadline of ctx. Each error is an [*Error].
func (c *Client) Do(ctx context.Context, request Request) (*Reply, error) {
	reply, failure := c.send(ctx, request.key(), request)
	if failure != nil {
		return nil, failure
	}
	return reply, nil
}

// call is a command in the form of one route of the gateway.
type call interface {
	// encode returns the path below the gateway's URL, and the query.
	encode(left time.Duration) (path, query string, body []byte, err error)
	// decode reads the body of a response with the status 200.
	decode(body []byte) (*Reply, error)
}

func (c *Client) send(ctx context.Context, key key, call call) (*Reply, *Error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, DefaultTimeout)
		defer cancel()
	}
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		reply, failure, wait := c.attempt(ctx, key, call)
		if failure == nil {
			return reply, nil
		}
		if failure.Code != Busy || !backOff(ctx, max(pause, wait)) {
			failure.IdempotencyKey = key.text
			return nil, failure
		}
	}
}

// CloseIdleConnections closes the connections that the client keeps for later calls.
func (c *Client) CloseIdleConnections() { c.transport.CloseIdleConnections() }

// attempt also returns the pause that the gateway asks for.
func (c *Client) attempt(ctx context.Context, key key, call call) (*Reply, *Error, time.Duration) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	post, err := c.newPost(httptrace.WithClientTrace(ctx, trace), key.text, call)
	if err != nil {
		return nil, &Error{Code: Invalid, Err: err}, 0
	}
	if size := post.ContentLength; size > maxBodyBytes {
		err := fmt.Errorf("the call takes %d bytes, and a gateway accepts at most %d", size, maxBodyBytes)
		return nil, &Error{Code: TooLarge, Err: err}, 0
	}
	c.receipts.returnIn(post.Header)
	response, err := c.roundTrip(post)
	switch {
	case err == nil:
		defer response.Body.Close()
		reply, failure := readReply(response, call)
		if key.isRandom && (failure == nil || failure.Code == refused) {
			c.receipts.keep(response.Header)
		}
		return reply, failure, retryAfter(response)
	case connected.Load():
		return nil, &Error{Code: Unknown, Err: fmt.Errorf("the command may have run: %w", err)}, 0
	case ctx.Err() != nil:
		return nil, &Error{Code: Expired, Err: ctx.Err()}, 0
	default:
		return nil, &Error{Code: Unreachable, Err: err}, 0
	}
}

func (c *Client) newPost(ctx context.Context, key string, call call) (*http.Request, error) {
	path, query, body, err := call.encode(timeLeft(ctx))
	if err != nil {
		return nil, err
	}
	if strings.ContainsFunc(key, func(c rune) bool { return c < ' ' || c > '~' }) {
		return nil, fmt.Errorf("the idempotency key %q is not printable ASCII", key)
	}
	target := c.base.JoinPath(path)
	target.RawQuery = cmp.Or(query, target.RawQuery)
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, target.String(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	post.Header.Set("Content-Type", "application/json")
	if key != "" {
		post.Header.Set("Idempotency-Key", key)
	}
	// With GetBody and this header, net/http repeats a request after a lost connection. The next gateway
	// may have another client key, and would run the command twice.
	post.GetBody = nil
	return post, nil
}

// backOff pauses, and reports whether to try again.
func backOff(ctx context.Context, pause time.Duration) bool {
	pause += rand.N(pause / 4)
	return timeLeft(ctx) >= pause+shortestAttempt && sleep(ctx, pause)
}

// sleep reports whether ctx has lasted.
func sleep(ctx context.Context, pause time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(pause):
	}
	return ctx.Err() == nil
}

func timeLeft(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	return time.Until(deadline)
}
