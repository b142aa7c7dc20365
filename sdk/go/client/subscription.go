package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
)

// Subscription gives the events of a stream in order, each once. It is not safe for concurrent use.
type Subscription struct {
	ctx     context.Context
	client  *Client
	stream  string
	cursor  string
	timeout time.Duration
	// pause precedes the next attempt to connect. It grows until a connection has carried a message.
	pause  time.Duration
	source *eventSource
}

// Subscribe returns once it is connected, so the subscription has the events of all later commands.
// Cancel ctx to end it. An error is an [*Error], or that of ctx.
func (c *Client) Subscribe(
	ctx context.Context, stream string, options SubscribeOptions,
) (*Subscription, error) {
	s := &Subscription{
		ctx:     ctx,
		client:  c,
		stream:  stream,
		cursor:  cmp.Or(options.From, Newest),
		timeout: cmp.Or(options.Timeout, DefaultTimeout),
	}
	if err := s.connect(); err != nil {
		return nil, err
	}
	return s, nil
}

// Events waits for each event. After a failure that may pass, it connects again from its cursor. It ends with
// an error as for [Client.Subscribe]. Leaving the loop closes the connection, and a further loop continues.
func (s *Subscription) Events() iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		defer s.disconnect()
		for {
			if event, err := s.next(); !yield(event, err) || err != nil {
				return
			}
		}
	}
}

// Cursor is the position after the last event so far, or before the first one.
func (s *Subscription) Cursor() string { return s.cursor }

// SubscribeOptions has a default for each field.
type SubscribeOptions struct {
	// From is [Newest], [Oldest], or the cursor of the last event that the caller has. The default is Newest.
	From string
	// Timeout is the longest time without a connection. The default is [DefaultTimeout].
	Timeout time.Duration
}

// Places at which a subscription begins.
const (
	Newest = "newest" // After the last event so far.
	Oldest = "oldest" // With the oldest event that the stream has kept.
)

// Event is a value that a command has appended to a stream.
type Event struct {
	// Number counts from 1.
	Number uint64
	// Cursor is the position after the event, for [SubscribeOptions.From].
	Cursor string
	// Key is the same at each delivery. Use it as the idempotency key of the event's effect.
	Key string
	// Time is the agreed time of the command, in UTC.
	Time time.Time
	// Value is nil in a gap.
	Value json.RawMessage
	// Gap is true if the command gave the replicas different values.
	Gap bool
}

// Decode decodes the value into a pointer, as [Client.Invoke] does with a result.
func (e Event) Decode(value any) error {
	if e.Gap {
		return fmt.Errorf("event %d is a gap, and has no value", e.Number)
	}
	if err := jsonvalue.Unmarshal(e.Value, value); err != nil {
		return fmt.Errorf("event %d does not fit %T: %w", e.Number, value, err)
	}
	return nil
}

func (s *Subscription) next() (Event, error) {
	for s.ctx.Err() == nil {
		if s.source == nil {
			if err := s.connect(); err != nil {
				return Event{}, err
			}
		}
		event, failure := s.read()
		if failure == nil {
			s.cursor = event.Cursor
			return event, nil
		}
		s.disconnect()
		if failure.Code.isLasting() {
			return Event{}, failure
		}
	}
	return Event{}, s.ctx.Err()
}

func (s *Subscription) read() (Event, *Error) {
	for {
		message, failure := s.source.next()
		if failure != nil {
			return Event{}, failure
		}
		if message.name == "end" {
			return Event{}, cmp.Or(failureIn(message.data), broken(errors.New("its end has no code")))
		}
		s.pause = firstPause
		if message.name == "" && message.data != nil {
			return parseEvent(message.data)
		}
	}
}

func (s *Subscription) connect() error {
	deadline := time.Now().Add(s.timeout)
	for pause := s.pause; sleep(s.ctx, pause+rand.N(pause/4+1)); {
		s.pause = min(max(2*s.pause, firstPause), longestPause)
		failure, wait := s.open(min(max(time.Until(deadline), shortestAttempt), maxSilence))
		if failure == nil {
			return nil
		}
		pause = max(s.pause, wait)
		if failure.Code.isLasting() || time.Until(deadline) < pause+shortestAttempt {
			return cmp.Or[error](s.ctx.Err(), failure)
		}
	}
	return s.ctx.Err()
}

// open reads up to the message `open`. It also returns the pause that the gateway asks for.
func (s *Subscription) open(timeout time.Duration) (*Error, time.Duration) {
	ctx, cancel := context.WithCancelCause(s.ctx)
	defer time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) }).Stop()
	target := s.client.streamURL(s.stream)
	target.RawQuery = "from=" + url.QueryEscape(s.cursor)
	response, failure, wait := s.client.exchange(ctx, http.MethodGet, target, nil)
	if failure != nil {
		cancel(nil)
		return failure, wait
	}
	s.source = newEventSource(response, cancel)
	for {
		message, failure := s.source.next()
		if message.name == "end" {
			failure = failureIn(message.data)
		}
		if failure != nil {
			s.disconnect()
			return failure, 0
		}
		if message.name == "open" {
			s.cursor = cmp.Or(message.id, s.cursor)
			return nil, 0
		}
	}
}

func (s *Subscription) disconnect() {
	if s.source != nil {
		s.source.close()
		s.source = nil
	}
}

func parseEvent(data []byte) (Event, *Error) {
	var fields struct {
		Event
		TimeMs int64 `json:"time_ms"`
	}
	if err := json.Unmarshal(data, &fields); err != nil || fields.Cursor == "" {
		return Event{}, broken(cmp.Or(err, errors.New("an event has no cursor")))
	}
	fields.Time = time.UnixMilli(fields.TimeMs).UTC()
	return fields.Event, nil
}
