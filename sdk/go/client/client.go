// Package client calls a service through `smrcloud gateway`. It uses only the standard library.
package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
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
	endpoint  string
	transport *http.Transport
}

// New returns a client of the gateway at a URL such as "http://127.0.0.1:8080". It does not connect yet.
func New(gateway string) (*Client, error) {
	base, err := url.Parse(gateway)
	if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
		return nil, fmt.Errorf("the gateway %q is not a URL such as http://127.0.0.1:8080", gateway)
	}
	return &Client{
		endpoint: base.JoinPath("v1/call").String(),
		transport: &http.Transport{
			DialContext:         dial,
			MaxIdleConnsPerHost: maxIdleConnections,
			IdleConnTimeout:     idleTimeout,
		},
	}, nil
}

// Call is [Client.Do] for a verb and its arguments. A reply that begins with "error: " is a [Refusal].
func (c *Client) Call(ctx context.Context, words ...string) (string, error) {
	reply, err := c.Do(ctx, Request{Words: words})
	if err != nil {
		return "", err
	}
	if reply.Refused {
		return "", Refusal(strings.TrimPrefix(string(reply.Bytes), "error: "))
	}
	return string(reply.Bytes), nil
}

// Do runs a command at most once. It repeats the request only while the gateway is [Busy], not before its
// Retry-After, and until the deadline of ctx. Each error is an [*Error].
func (c *Client) Do(ctx context.Context, request Request) (*Reply, error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, DefaultTimeout)
		defer cancel()
	}
	if request.IdempotencyKey == "" && !request.WithoutKey {
		request.IdempotencyKey = rand.Text()
	}
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		reply, failure, wait := c.attempt(ctx, request)
		if failure == nil {
			return reply, nil
		}
		if failure.Code != Busy || !backOff(ctx, max(pause, wait)) {
			failure.IdempotencyKey = request.IdempotencyKey
			return nil, failure
		}
	}
}

// CloseIdleConnections closes the connections that the client keeps for later calls.
func (c *Client) CloseIdleConnections() { c.transport.CloseIdleConnections() }

// attempt also returns the pause that the gateway asks for.
func (c *Client) attempt(ctx context.Context, request Request) (*Reply, *Error, time.Duration) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	body, failure := request.encode(timeLeft(ctx))
	if failure != nil {
		return nil, failure, 0
	}
	post, err := c.newPost(httptrace.WithClientTrace(ctx, trace), body, request.IdempotencyKey)
	if err != nil {
		return nil, &Error{Code: Invalid, Err: err}, 0
	}
	response, err := c.transport.RoundTrip(post)
	switch {
	case err == nil:
		defer response.Body.Close()
		reply, failure := readReply(response)
		return reply, failure, retryAfter(response)
	case connected.Load():
		return nil, &Error{Code: Unknown, Err: fmt.Errorf("the command may have run: %w", err)}, 0
	case ctx.Err() != nil:
		return nil, &Error{Code: Expired, Err: ctx.Err()}, 0
	default:
		return nil, &Error{Code: Unreachable, Err: err}, 0
	}
}

func (c *Client) newPost(ctx context.Context, body []byte, key string) (*http.Request, error) {
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, c.endpoint, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	post.Header.Set("Content-Type", "application/json")
	if key != "" {
		post.Header.Set("Idempotency-Key", key)
	}
	// With GetBody and this header, net/http repeats a request after a lost connection. A restarted gateway
	// has forgotten the key, and would run the command twice.
	post.GetBody = nil
	return post, nil
}

// backOff pauses, and reports whether to try again.
func backOff(ctx context.Context, pause time.Duration) bool {
	pause += mathrand.N(pause / 4)
	if timeLeft(ctx) < pause+shortestAttempt {
		return false
	}
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pause):
		return true
	}
}

func timeLeft(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	return time.Until(deadline)
}
