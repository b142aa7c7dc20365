package smrcloud

import (
	"reflect"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// Table holds values by key. Keys are UTF-8, and sorted by their bytes. Values are copied in and out.
//
// In an atomic application, Get, Put, Delete and Scan lock their keys until the command ends. In any other,
// each call locks only while it runs: to decide on a value and then change it, lock it.
type Table[V any] struct {
	app       *Application
	container container
	codec     codec[V]
}

// NewTable declares a table whose values are stored as JSON, by [encoding/json]. A value must not be null,
// which other languages cannot distinguish from a missing one. A nil slice or map is stored as an empty one.
//
// A write panics if its value would be read as another one, as with an unexported field.
func NewTable[V any](app *Application, name string) *Table[V] {
	declared := &pb.Container{Name: name, Kind: pb.Container_TABLE, Json: true}
	declared.RowSchema = jsonvalue.Standalone(reflect.TypeFor[V]())
	codec := newJSONCodec[V](name)
	return &Table[V]{app, addTypedContainer(app, declared, codec), codec}
}

// NewBytesTable declares a table whose values are stored unchanged. A nil slice is an empty value.
func NewBytesTable(app *Application, name string) *Table[[]byte] {
	declared := &pb.Container{Name: name, Kind: pb.Container_TABLE}
	return &Table[[]byte]{app, app.addContainer(declared), bytesCodec{}}
}

// Get returns the value of a key, or the zero value and false.
func (t *Table[V]) Get(ctx *Context, key string) (value V, found bool) {
	encoded := encodeKey(key)
	return load(ctx, t.container, t.codec, encoded, t.container.read(ctx, encoded))
}

// GetMany is Get for each key, in one request unless the command holds an explicit lock of the table. Both
// slices have the order of the keys.
func (t *Table[V]) GetMany(ctx *Context, keys ...string) (values []V, found []bool) {
	stored := t.container.readMany(ctx, keys)
	values, found = make([]V, len(keys)), make([]bool, len(keys))
	for i, key := range keys {
		values[i], found[i] = load(ctx, t.container, t.codec, []byte(key), stored[key])
	}
	return values, found
}

// Put inserts or replaces the value of a key. If the command has read the key, the stored fields that V does
// not know stay.
func (t *Table[V]) Put(ctx *Context, key string, value V) {
	store(ctx, t.container, t.codec, encodeKey(key), value)
}

// Delete removes a key, if it exists.
func (t *Table[V]) Delete(ctx *Context, key string) {
	remove[V](ctx, t.container, encodeKey(key))
}

// Scan returns the rows at one moment, sorted by key. [From], [Before], [Prefix] and [Limit] narrow it, and
// [Backward] reverses it.
func (t *Table[V]) Scan(ctx *Context, options ...ScanOption) []Row[V] {
	found := t.container.ask(ctx, scanOperation(options)).Entries
	rows := make([]Row[V], len(found))
	for i, entry := range found {
		rows[i] = Row[V]{Key: string(entry.Key), Value: t.valueOf(ctx, entry)}
	}
	return rows
}

// Lock locks a key, which need not exist. Until Unlock, the command may use no other key of this table,
// unless the application is atomic.
func (t *Table[V]) Lock(ctx *Context, key string) *Entry[V] {
	encoded := encodeKey(key)
	lock := t.container.lock(ctx, encoded)
	return &Entry[V]{lock: lock, codec: t.codec, key: encoded}
}

// LockEach locks several different keys at once, without a deadlock between them. It returns their entries in
// the order of the keys, and the one lock that they share.
func (t *Table[V]) LockEach(ctx *Context, keys ...string) ([]*Entry[V], *Lock) {
	encoded := make([][]byte, len(keys))
	for i, key := range keys {
		encoded[i] = encodeKey(key)
	}
	lock := t.container.lock(ctx, encoded...)
	entries := make([]*Entry[V], len(keys))
	for i, key := range encoded {
		entries[i] = &Entry[V]{lock: lock, codec: t.codec, key: key}
	}
	return entries, lock
}

// LockAll locks the whole table. Get, Put, Delete and Scan work under this lock.
func (t *Table[V]) LockAll(ctx *Context) *Lock {
	t.container.ask(ctx, &pb.Operation{Operation: &pb.Operation_LockAll{LockAll: &pb.Nothing{}}})
	lock := &Lock{ctx: ctx, container: t.container}
	ctx.locks = append(ctx.locks, lock)
	return lock
}

func (t *Table[V]) valueOf(ctx *Context, entry *pb.Entry) V {
	value, _ := load(ctx, t.container, t.codec, entry.Key, entry.Value)
	return value
}

// Row is a key and a copy of its value.
type Row[V any] struct {
	Key   string
	Value V
}
