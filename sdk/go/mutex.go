package smrcloud

import (
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// Mutex is a lock without a value, which all replicas grant in the same order. It guards the state of an
// application with [Application.Memory], and orders memory accesses as a [sync.Mutex] does.
type Mutex struct{ container container }

// NewMutex declares a mutex.
func NewMutex(app *Application, name string) *Mutex {
	return &Mutex{app.addContainer(&pb.Container{Name: name, Kind: pb.Container_MUTEX})}
}

// Lock returns when the command holds the mutex.
func (m *Mutex) Lock(ctx *Context) *Guard {
	return &Guard{m.container.lock(ctx, nil)}
}

// Guard is a locked [Mutex].
type Guard struct{ lock *Lock }

// NotifyAll starts the commands again that wait on the mutex.
func (g *Guard) NotifyAll() { g.lock.notify(nil) }

// WaitWhile is [Entry.WaitWhile] for a mutex.
func (g *Guard) WaitWhile(condition func() bool) { g.lock.waitWhile(condition, nil) }

// WaitWhileFor is [Entry.WaitWhileFor] for a mutex.
func (g *Guard) WaitWhileFor(timeout time.Duration, condition func() bool) bool {
	return g.lock.waitWhileFor(timeout, condition)
}

// Unlock is [Lock.Unlock].
func (g *Guard) Unlock() { g.lock.Unlock() }
