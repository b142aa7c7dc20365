package smrcloud

import (
	"fmt"
	"slices"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// Lock is a lock that a command holds. A command holds at most one lock of each container.
type Lock struct {
	ctx       *Context
	container container
	released  bool
	// values are the current ones of the locked keys.
	values map[string][]byte
}

// Unlock releases the lock. Further calls do nothing, so an early Unlock may precede a deferred one. In an
// atomic application, other commands get the keys only when this one ends.
func (l *Lock) Unlock() {
	if l.released {
		return
	}
	l.container.record(l.ctx, &pb.Operation{Operation: &pb.Operation_Unlock{Unlock: &pb.Nothing{}}})
	l.ctx.run.Unlocked()
	l.released = true
	l.ctx.locks = slices.DeleteFunc(l.ctx.locks, func(held *Lock) bool { return held == l })
}

func (l *Lock) value(key []byte) []byte {
	l.requireHeld()
	return l.values[string(key)]
}

func (l *Lock) notify(key []byte) {
	l.requireHeld()
	l.container.record(l.ctx, &pb.Operation{Operation: &pb.Operation_Notify{Notify: key}})
}

func (l *Lock) waitWhileFor(timeout time.Duration, condition func() bool) bool {
	return l.waitWhile(condition, new(l.ctx.start().DecidedMs+milliseconds("timeout", timeout)))
}

// waitWhile needs no loop: the host aborts a run that waits, and gives a result only when the time has come.
func (l *Lock) waitWhile(condition func() bool, untilMs *uint64) bool {
	l.requireHeld()
	if !condition() {
		return true
	}
	l.container.ask(l.ctx, &pb.Operation{Operation: &pb.Operation_Wait{Wait: &pb.Wait{UntilMs: untilMs}}})
	return false
}

func (l *Lock) requireHeld() {
	l.ctx.run.RequireOpen()
	if l.released {
		panic(fmt.Sprintf("smrcloud: a lock of %q was used after Unlock; lock it again", l.container.name))
	}
}
