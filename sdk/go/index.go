package smrcloud

import (
	"cmp"
	"fmt"
	"math"
	"reflect"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// leastValue is the JSON that only null precedes.
const leastValue = "false"

// Index has the rows of a table, sorted by some of their fields and then by key.
type Index[V any] struct {
	table    *Table[V]
	position uint32
	declared *pb.Index
	fields   []jsonvalue.Leaf
}

// Index declares an index over fields such as "name" or "address.city", by their names in JSON or in Go. It
// panics if V has no such field. The host refuses it unless the application is atomic.
//
// A field that a stored row lacks counts as the value that Go reads there: its zero value, or nil.
func (t *Table[V]) Index(name string, fields ...string) *Index[V] {
	t.app.requireNotStarted()
	table := t.app.declaration.Containers[t.container.index]
	index := &Index[V]{table: t, position: uint32(len(table.Indexes)), declared: &pb.Index{Name: name}}
	for position, path := range fields {
		field, err := jsonvalue.FindLeaf(reflect.TypeFor[V](), path)
		if err != nil {
			index.fail(err)
		}
		index.fields = append(index.fields, field)
		index.declared.Fields = append(index.declared.Fields, field.Pointer)
		index.declared.Orders = append(index.declared.Orders, orderOf(field))
		for _, found := range field.Defaults() {
			declared := &pb.Default{Field: uint32(position), Depth: uint32(found.Depth), Value: found.Value}
			declared.ReplacesNull = found.ReplacesNull
			index.declared.Defaults = append(index.declared.Defaults, declared)
		}
	}
	table.Indexes = append(table.Indexes, index.declared)
	return index
}

// UniqueIndex is [Table.Index], but a command is refused if two rows agree in all these fields at its end,
// and none of them is nil.
func (t *Table[V]) UniqueIndex(name string, fields ...string) *Index[V] {
	index := t.Index(name, fields...)
	index.declared.Unique = true
	return index
}

// Get returns all rows whose first fields have these values.
func (i *Index[V]) Get(ctx *Context, values ...any) []Match[V] {
	return i.Where(values...).Page(ctx, nil).Rows
}

// Where begins a query for the rows whose first fields have these values, which may be nil. It panics if a
// value has not the type of its field.
func (i *Index[V]) Where(values ...any) Query[V] {
	query := Query[V]{index: i}
	for _, value := range values {
		query.equal = append(query.equal, query.encodeNext(value))
	}
	return query
}

func (i *Index[V]) fail(reason any) {
	panic(fmt.Sprintf("smrcloud: the index %q of %q: %v", i.declared.Name, i.table.container.name, reason))
}

// Query selects rows of an [Index], and sees the earlier writes of its command. Its methods return copies.
type Query[V any] struct {
	index              *Index[V]
	equal              []string
	start, end, prefix *string
	limit              *uint32
	isBackward         bool
}

// From leaves out the rows in which the next field, after those of [Index.Where], is nil or below start.
// A nil pointer is no bound.
func (q Query[V]) From(start any) Query[V] {
	q.start = cmp.Or(q.encodeBound(start), new(leastValue))
	return q
}

// Before leaves out the rows in which the next field is nil, end or above. A nil pointer is no bound.
func (q Query[V]) Before(end any) Query[V] {
	q.start, q.end = cmp.Or(q.start, new(leastValue)), q.encodeBound(end)
	return q
}

// Prefix keeps the rows in which the next field is text that begins with prefix.
func (q Query[V]) Prefix(prefix string) Query[V] {
	if orderOf(q.next()) != pb.Index_BYTES {
		q.index.fail("a time or a number has no prefix; use From and Before")
	}
	requireText("prefix", prefix)
	q.prefix = &prefix
	return q
}

// Backward begins with the last row.
func (q Query[V]) Backward() Query[V] {
	q.isBackward = true
	return q
}

// Limit ends each page after a number of rows. Below 1, the host refuses the command.
func (q Query[V]) Limit(rows int) Query[V] {
	q.limit = new(uint32(min(max(int64(rows), 0), math.MaxUint32)))
	return q
}

// Page returns the rows after the cursor of the previous page, or the first ones for nil. The host refuses a
// command that passes the cursor of another query.
func (q Query[V]) Page(ctx *Context, cursor *string) Page[V] {
	rows := &pb.IndexRange{Index: q.index.position, Equal: q.equal}
	rows.Start, rows.End, rows.StartsWith = q.start, q.end, q.prefix
	query := &pb.Query{Rows: &pb.Query_Index{Index: rows}, Reverse: q.isBackward, Limit: q.limit}
	return q.index.table.query(ctx, query, cursor)
}

// First returns the first row, such as the only one with its values in a unique index.
func (q Query[V]) First(ctx *Context) (row Match[V], found bool) {
	if rows := q.Limit(1).Page(ctx, nil).Rows; len(rows) > 0 {
		return rows[0], true
	}
	return row, false
}

func (q Query[V]) next() jsonvalue.Leaf {
	if len(q.equal) == len(q.index.fields) {
		q.index.fail("the query names more fields than the index has")
	}
	return q.index.fields[len(q.equal)]
}

func (q Query[V]) encodeNext(value any) string {
	encoded, err := q.next().Encode(value)
	if err != nil {
		q.index.fail(err)
	}
	return encoded
}

func (q Query[V]) encodeBound(value any) *string {
	if encoded := q.encodeNext(value); encoded != "null" {
		return &encoded
	}
	return nil
}

func orderOf(field jsonvalue.Leaf) pb.Index_Order {
	switch {
	case field.IsTime():
		return pb.Index_TIME
	case field.IsNumberAsText():
		return pb.Index_NUMBER
	}
	return pb.Index_BYTES
}
