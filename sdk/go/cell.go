package smrcloud

import (
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// Cell holds one value, stored as JSON.
type Cell[V any] struct {
	container container
	codec     codec[V]
	first     []byte
}

// NewCell declares a cell that has the value first until a command sets it.
func NewCell[V any](app *Application, name string, first V) *Cell[V] {
	declared := &pb.Container{Name: name, Kind: pb.Container_CELL, Json: true}
	codec := jsonCodec[V]{name}
	return &Cell[V]{app.addContainer(declared), codec, codec.encode(first)}
}

// Get returns a copy of the value.
func (c *Cell[V]) Get(ctx *Context) V {
	return c.codec.decode(c.orFirst(c.container.read(ctx, nil)))
}

// Set replaces the value without reading it.
func (c *Cell[V]) Set(ctx *Context, value V) {
	c.container.write(ctx, &pb.Entry{Value: c.codec.encode(value)})
}

// Lock keeps other commands from the cell until Unlock.
func (c *Cell[V]) Lock(ctx *Context) *CellEntry[V] {
	lock, found := c.container.lock(ctx, nil)
	return &CellEntry[V]{Entry[V]{lock: lock, codec: c.codec, stored: c.orFirst(found[0].Value)}}
}

func (c *Cell[V]) orFirst(stored []byte) []byte {
	if stored == nil {
		return c.first
	}
	return stored
}

// CellEntry is a locked [Cell]. Unlike an [Entry], it always has a value.
type CellEntry[V any] struct{ entry Entry[V] }

// Get is [Entry.Get] for a cell.
func (e *CellEntry[V]) Get() V {
	value, _ := e.entry.Get()
	return value
}

// Set replaces the value.
func (e *CellEntry[V]) Set(value V) { e.entry.Set(value) }

// NotifyAll starts the commands again that wait on the cell.
func (e *CellEntry[V]) NotifyAll() { e.entry.NotifyAll() }

// WaitWhile is [Entry.WaitWhile] for a cell.
func (e *CellEntry[V]) WaitWhile(condition func(V) bool) {
	e.entry.WaitWhile(func(value V, _ bool) bool { return condition(value) })
}

// WaitWhileFor is [Entry.WaitWhileFor] for a cell.
func (e *CellEntry[V]) WaitWhileFor(timeout time.Duration, condition func(V) bool) bool {
	return e.entry.WaitWhileFor(timeout, func(value V, _ bool) bool { return condition(value) })
}

// Unlock is [Lock.Unlock].
func (e *CellEntry[V]) Unlock() { e.entry.Unlock() }
