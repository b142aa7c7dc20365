package smrcloud

import (
	"fmt"
	"reflect"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// Stream is a sequence of events. Commands append to it, and clients subscribe to it or consume it.
type Stream[V any] struct {
	app       *Application
	container container
	codec     codec[V]
}

// NewStream declares a stream whose values are JSON, as in [NewTable]. The host refuses it unless the
// application is atomic.
func NewStream[V any](app *Application, name string, options StreamOptions) *Stream[V] {
	stream := &pb.Stream{Readable: options.Readable, UntilAcknowledged: options.UntilAcknowledged}
	stream.DropsUnacknowledged = options.DropsUnacknowledged
	if options.MaxBytes != 0 {
		stream.BytesMax = &options.MaxBytes
	}
	declared := &pb.Container{Name: name, Kind: pb.Container_STREAM, Json: true, Stream: stream}
	codec := newJSONCodec[V](name)
	codec.allowsNull, codec.isOfEvents = true, true
	container := addTypedContainer(app, declared, codec)
	return &Stream[V]{app, container, codec}
}

// Allow lets visitors from the web subscribe, and makes the stream readable. Their generated clients need the
// schema of V, so it panics as [Handle] does if there is none.
func (s *Stream[V]) Allow(visitors Visitors) *Stream[V] {
	place := fmt.Sprintf("the stream %q", s.container.name)
	declared := s.app.declaration.Containers[s.container.index].Stream
	declared.Allow = s.app.declareAllow(place, visitors)
	schema, err := s.app.schemas.Of(reflect.TypeFor[V]())
	if err != nil {
		panic(fmt.Sprintf("smrcloud: cannot describe the events of %s: %v", place, err))
	}
	declared.EventSchema = &schema
	return s
}

// MaxAge drops older events, unless they wait for an acknowledgement. It is at least one second.
func (s *Stream[V]) MaxAge(age time.Duration) *Stream[V] {
	s.app.requireNotStarted()
	s.app.declaration.Containers[s.container.index].Stream.AgeMsMax = new(milliseconds("age", age))
	return s
}

// Append adds an event of at most 256 KiB. It takes effect with the writes of the command, or not at all.
func (s *Stream[V]) Append(ctx *Context, value V) {
	s.container.record(ctx, &pb.Operation{Operation: &pb.Operation_Append{Append: s.codec.encode(value)}})
}

// StreamOptions say which clients may read a [Stream], and how long it keeps its events.
type StreamOptions struct {
	// Readable lets clients subscribe and consume.
	Readable bool
	// UntilAcknowledged also keeps each event until the stream has a consumer. It needs Readable.
	UntilAcknowledged bool
	// DropsUnacknowledged lets MaxBytes and [Stream.MaxAge] drop events that a consumer has not acknowledged.
	// Otherwise they stay, and a command that appends is refused while they fill the stream.
	DropsUnacknowledged bool
	// MaxBytes limits the events that the stream keeps. It is at least 1,024, or 0 for 16 MiB.
	MaxBytes uint64
}
