package smrcloud

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
	"github.com/smrcloud/smrcloud/sdk/go/internal/stream"
)

// Context is one execution of a command. Its time and chance are equal on all replicas. Only the goroutine of
// the handler may use it, and only until the handler returns.
//
// It is not a [context.Context]: cancellation would reach each replica at another point.
type Context struct {
	run    *stream.Run
	random randomStream
	// locks are the held locks of keys, at most one for each container.
	locks []*Lock
}

// Now returns the agreed time, in UTC and whole milliseconds.
func (c *Context) Now() time.Time {
	return time.UnixMilli(int64(c.start().NowMs)).UTC()
}

// Decided returns the agreed time at which the command entered the log. Unlike [Context.Now], it stays the
// same when the command starts again after a wait.
func (c *Context) Decided() time.Time {
	return time.UnixMilli(int64(c.start().DecidedMs)).UTC()
}

// Caller returns the public key of the client.
func (c *Context) Caller() [32]byte {
	return [32]byte(c.start().Caller)
}

// Spawn starts another command of the same client, whose reply is dropped. [Words] gives the words for
// arguments that are not text.
func (c *Context) Spawn(words ...string) {
	c.spawn(words, nil)
}

// After is [Context.Spawn] after a delay of agreed time, in whole milliseconds.
func (c *Context) After(delay time.Duration, words ...string) {
	c.spawn(words, new(milliseconds("delay", delay)))
}

func (c *Context) spawn(words []string, delayMs *uint64) {
	spawn := &pb.Spawn{Words: encodeWords(words), DelayMs: delayMs}
	c.run.Record(&pb.Operation{Operation: &pb.Operation_Spawn{Spawn: spawn}})
}

// Words returns a command for [Context.Spawn], [Context.After] and [Context.SetTimer]. An argument whose JSON
// form is a string becomes that text, and any other its JSON. Nil pointers at the end are left out.
func Words(verb string, arguments ...any) []string {
	words, given := []string{verb}, 1
	for i, argument := range arguments {
		encoded, err := jsonvalue.Marshal(argument)
		if err != nil {
			panic(fmt.Sprintf("smrcloud: argument %d of %q has no JSON form: %v", i+1, verb, err))
		}
		word := string(encoded)
		if word != "null" {
			given = len(words) + 1
		}
		if encoded[0] == '"' {
			_ = json.Unmarshal(encoded, &word)
		}
		words = append(words, word)
	}
	return words[:given]
}

func encodeWords(words []string) []string {
	for _, word := range words {
		requireText("word", word)
	}
	return slices.Clone(words)
}

func (c *Context) start() *pb.Start {
	c.run.RequireOpen()
	return c.run.Start
}

func milliseconds(what string, duration time.Duration) uint64 {
	if duration < 0 {
		panic(fmt.Sprintf("smrcloud: the %s %v is negative", what, duration))
	}
	return uint64(duration.Milliseconds())
}
