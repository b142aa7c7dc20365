package smrcloud

import (
	"math"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// Timer is a command that [Context.SetTimer] has delayed.
type Timer struct {
	Name string
	// Due is the agreed time at which the command starts, in UTC.
	Due   time.Time
	Words []string
}

// SetTimer is [Context.AfterValues] under a name of 1 to 1,024 bytes, which all commands share. It replaces
// the timer with that name, if there is one.
func (c *Context) SetTimer(name string, delay time.Duration, verb string, arguments ...any) {
	requireText("name of a timer", name)
	words, jsonWords := encodeValues(verb, arguments)
	timer := &pb.SetTimer{Name: name, Words: words, JsonWords: jsonWords, DelayMs: milliseconds("delay", delay)}
	c.run.Record(&pb.Operation{Operation: &pb.Operation_SetTimer{SetTimer: timer}})
}

// CancelTimer removes a timer, and reports whether there was one.
func (c *Context) CancelTimer(name string) bool {
	requireText("name of a timer", name)
	return c.run.Ask(&pb.Operation{Operation: &pb.Operation_CancelTimer{CancelTimer: name}}).GetCount() > 0
}

// Timers returns at most limit timers whose names begin with prefix, sorted by name. A negative limit stands
// for all.
func (c *Context) Timers(prefix string, limit int) []Timer {
	requireText("prefix", prefix)
	list := &pb.ListTimers{Prefix: prefix}
	if limit >= 0 {
		list.Limit = new(uint32(min(int64(limit), math.MaxUint32)))
	}
	found := c.run.Ask(&pb.Operation{Operation: &pb.Operation_ListTimers{ListTimers: list}}).Timers
	timers := make([]Timer, len(found))
	for i, timer := range found {
		timers[i] = Timer{Name: timer.Name, Due: time.UnixMilli(int64(timer.DueMs)).UTC(), Words: timer.Words}
	}
	return timers
}
