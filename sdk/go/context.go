package smrcloud

import (
	"fmt"
	"slices"
	"time"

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

// Spawn starts another command of the same client, whose reply is dropped.
func (c *Context) Spawn(words ...string) {
	c.spawn(words, nil)
}

// After is [Context.Spawn] after a delay of agreed time, in whole milliseconds.
func (c *Context) After(delay time.Duration, words ...string) {
	c.spawn(words, new(milliseconds("delay", delay)))
}

func (c *Context) spawn(words []string, delayMs *uint64) {
	for _, word := range words {
		requireText("word", word)
	}
	spawn := &pb.Spawn{Words: slices.Clone(words), DelayMs: delayMs}
	c.run.Record(&pb.Operation{Operation: &pb.Operation_Spawn{Spawn: spawn}})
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
