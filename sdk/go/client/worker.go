package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"
)

const (
	// leaseTime is the time without a renewal after which another worker takes over.
	leaseTime  = 6 * time.Second
	renewEvery = leaseTime / 3
	// The pause after a failure of the handler doubles between these.
	firstHandlerPause   = 50 * time.Millisecond
	longestHandlerPause = 5 * time.Minute
	// maxReason is in characters. The service keeps no more.
	maxReason = 256

	held      Code = "held"
	leaseLost Code = "lease_lost"
)

// Consumer is a cursor that the service keeps for a readable stream. A new one begins with the oldest event.
type Consumer struct {
	Stream string
	Name   string
	// Attempts sets an event aside after so many failures of the handler, also those that killed their
	// worker. With 0, later events wait.
	Attempts int
	// Logger gets a warning for each failure that the worker outlasts. The default is [slog.Default].
	Logger *slog.Logger
}

// Handler performs the effect of an event. Its context ends when the worker stops, or when another worker may
// have taken over.
type Handler func(ctx context.Context, event Event) error

// SetAside is an error by which a handler gives up an event, also if it is wrapped. The service keeps a copy
// of the event with this reason, and the worker continues.
type SetAside string

func (s SetAside) Error() string { return string(s) }

// Consume calls handle for the events of a consumer, in order and each at least once. Of several workers, the
// one with the lease gets them. It repeats handle after an error, and sets a gap aside without calling it.
//
// Consume returns nil when ctx ends, or an [*Error] that a repeat would not fix. It releases the lease then.
func (c *Client) Consume(ctx context.Context, consumer Consumer, handle Handler) error {
	w := &worker{Consumer: consumer, client: c, id: rand.Text(), handle: handle}
	w.Logger = cmp.Or(w.Logger, slog.Default()).With("stream", w.Stream, "consumer", w.Name)
	defer w.release(ctx)
	for {
		err := w.work(ctx)
		switch failure, _ := errors.AsType[*Error](err); {
		case ctx.Err() != nil:
			return nil
		// After a restore or a correction, the cursor of the consumer still holds.
		case failure != nil && failure.Code.isLasting() && failure.Code != Diverged:
			return failure
		case !errors.Is(err, held):
			w.Logger.Warn("the worker claims its lease again", "error", err)
		}
		if !sleep(ctx, longestPause) {
			return nil
		}
	}
}

type worker struct {
	Consumer
	client *Client
	id     string
	handle Handler
	// mayHold is true after a successful claim, until another worker is known to have the lease.
	mayHold bool
	// isInCountedAttempt stays true if the handler panics. A release would withdraw that attempt.
	isInCountedAttempt bool
}

type lease struct {
	Epoch  uint64 `json:"epoch"`
	Cursor string `json:"cursor"`
	// Without CountsAttempts, each worker counts alone.
	CountsAttempts bool `json:"counts_attempts"`
}

// failures are the failed attempts at one event, with the reason of the last one.
type failures struct {
	Count  int    `json:"failures"`
	Reason string `json:"reason"`
}

// work claims the lease, and handles events until the first failure.
func (w *worker) work(ctx context.Context) error {
	lease, err := w.claim(ctx, leaseTime)
	if err != nil {
		w.mayHold = w.mayHold && !errors.Is(err, held)
		return err
	}
	w.mayHold = true
	var renewal sync.WaitGroup
	defer renewal.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	renewal.Go(func() { cancel(w.renew(ctx, lease.Epoch)) })
	cancel(w.deliver(ctx, lease))
	return context.Cause(ctx)
}

func (w *worker) renew(ctx context.Context, epoch uint64) error {
	for sleep(ctx, renewEvery) {
		lease, err := w.claim(ctx, leaseTime)
		if err != nil {
			return err
		}
		if lease.Epoch != epoch {
			return &Error{Code: leaseLost, Err: errors.New("a worker or an operator has interrupted the lease")}
		}
	}
	return ctx.Err()
}

func (w *worker) deliver(ctx context.Context, lease lease) error {
	subscription, err := w.client.Subscribe(ctx, w.Stream, SubscribeOptions{From: lease.Cursor})
	if err != nil {
		return err
	}
	mayRepeat := true
	for event, err := range subscription.Events() {
		if err != nil {
			return err
		}
		request := map[string]any{"epoch": lease.Epoch, "cursor": event.Cursor}
		err = w.attempt(ctx, lease, event, mayRepeat)
		if aside, ok := errors.AsType[SetAside](err); ok {
			w.Logger.Warn("the worker sets an event aside", "number", event.Number, "reason", aside)
			request["aside"] = shortened(aside)
		} else if err != nil {
			return err
		}
		if err := w.post(ctx, "acknowledge", request, &struct{}{}); err != nil {
			return err
		}
		mayRepeat = false
	}
	return ctx.Err()
}

// attempt returns nil if the event is handled, and [SetAside] if it is given up. Other errors end the lease.
func (w *worker) attempt(ctx context.Context, lease lease, event Event, mayRepeat bool) error {
	if event.Gap {
		return SetAside("the replicas had different values for it")
	}
	var failed failures
	report := func(request map[string]any) error {
		if !lease.CountsAttempts {
			return nil
		}
		request["epoch"], request["cursor"] = lease.Epoch, event.Cursor
		return w.post(ctx, "attempt", request, &failed)
	}
	for pause := firstHandlerPause; ctx.Err() == nil; pause = min(2*pause, longestHandlerPause) {
		// An announced attempt counts even if it kills this process.
		if mayRepeat || failed.Count > 0 {
			if err := report(map[string]any{}); err != nil {
				return err
			}
		}
		if w.Attempts > 0 && failed.Count >= w.Attempts {
			return SetAside(failed.Reason)
		}
		w.isInCountedAttempt = lease.CountsAttempts
		err := w.handle(ctx, event)
		w.isInCountedAttempt = false
		failed.Count++
		switch aside, isAside := errors.AsType[SetAside](err); {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case isAside:
			return aside
		case failed.Count == w.Attempts:
			return SetAside(err.Error())
		}
		w.Logger.Warn("the handler failed", "number", event.Number, "error", err, "pause", pause)
		if err := report(map[string]any{"failure": shortened(err)}); err != nil {
			return err
		}
		sleep(ctx, pause)
	}
	return ctx.Err()
}

func shortened(reason error) string { return fmt.Sprintf("%.*s", maxReason, reason.Error()) }

// release lets another worker take over at once. If it fails, the lease expires.
func (w *worker) release(ctx context.Context) {
	if w.mayHold && !w.isInCountedAttempt {
		_, _ = w.claim(ctx, 0)
	}
}

func (w *worker) claim(ctx context.Context, duration time.Duration) (lease lease, err error) {
	err = w.post(ctx, "claim", map[string]any{"lease_ms": duration.Milliseconds()}, &lease)
	if err == nil && lease.Cursor == "" {
		// A subscription without a cursor would skip events.
		err = broken(errors.New("the lease has no cursor"))
	}
	return lease, err
}

// post waits no longer than a lease lasts after its renewal is due. It outlasts ctx, so a worker that stops
// still acknowledges the event that it has handled, and no renewal overtakes its release.
func (w *worker) post(ctx context.Context, verb string, request map[string]any, answer any) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseTime-renewEvery)
	defer cancel()
	request["worker"] = w.id
	body, _ := json.Marshal(request)
	target := w.client.streamURL(w.Stream).JoinPath("consumers", url.PathEscape(w.Name), verb)
	response, failure, _ := w.client.exchange(ctx, http.MethodPost, target, bytes.NewReader(body))
	if failure != nil {
		return failure
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if err = cmp.Or(err, json.Unmarshal(text, answer)); err != nil {
		return broken(err)
	}
	return nil
}
