package smrcloud

import (
	"slices"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// container has the operations that several kinds of state share. Each public call maps to fixed
// operations, because replicas in different languages must do the same ones.
type container struct {
	name  string
	index uint32
}

func (c container) read(ctx *Context, key []byte) []byte {
	return c.ask(ctx, &pb.Operation{Operation: &pb.Operation_Read{Read: key}}).Entries[0].Value
}

func (c container) readMany(ctx *Context, keys []string) map[string][]byte {
	values := make(map[string][]byte, len(keys))
	var distinct [][]byte
	for _, key := range keys {
		if _, seen := values[key]; !seen {
			values[key] = nil
			distinct = append(distinct, encodeKey(key))
		}
	}
	// The host refuses a second lock of a container, and a lock without keys.
	if len(keys) > 0 && !slices.ContainsFunc(ctx.locks, func(held *Lock) bool { return held.container == c }) {
		lock := c.lock(ctx, distinct...)
		lock.Unlock()
		return lock.values
	}
	for _, key := range distinct {
		values[string(key)] = c.read(ctx, key)
	}
	return values
}

func (c container) write(ctx *Context, entry *pb.Entry) {
	c.record(ctx, &pb.Operation{Operation: &pb.Operation_Write{Write: entry}})
	for _, lock := range ctx.locks {
		if lock.container == c && lock.values != nil {
			lock.values[string(entry.Key)] = entry.Value
		}
	}
}

func (c container) lock(ctx *Context, keys ...[]byte) *Lock {
	result := c.ask(ctx, &pb.Operation{Operation: &pb.Operation_Lock{Lock: &pb.Lock{Keys: keys}}})
	lock := &Lock{ctx: ctx, container: c, values: make(map[string][]byte, len(keys))}
	for i, key := range keys {
		lock.values[string(key)] = result.Entries[i].Value
	}
	ctx.locks = append(ctx.locks, lock)
	return lock
}

func (c container) ask(ctx *Context, operation *pb.Operation) *pb.Result {
	operation.Container = c.index
	return ctx.run.Ask(operation)
}

func (c container) record(ctx *Context, operation *pb.Operation) {
	operation.Container = c.index
	ctx.run.Record(operation)
}
