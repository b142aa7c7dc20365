package smrcloud

import (
	"testing"
	"time"
)

func TestEachCallIsOneOperationWithItsOwnCopyOfTheValue(t *testing.T) {
	app := NewNonAtomic("test")
	items := NewBytesTable(app, "items")
	h := serve(t, app, func(ctx *Context) {
		entry := items.Lock(ctx, "k")
		defer entry.Unlock()
		value, _ := entry.Get()
		entry.Set(value)
		value[0] = 'x'
		value, _ = entry.Get()
		value[0] = 'y'
		entry.Set(nil)
		if _, found := entry.Get(); found {
			entry.Delete()
		}
		entry.Unlock()
		items.Scan(ctx, Before(""), Limit(0))
		ctx.After(0, "a")
	})
	h.turn(`start {}`, `operations {lock {keys: "k"}}`)
	h.turn(`result {entries {value: "v"}}`, `operations: [{write {key: "k" value: "v"}},
		{write {key: "k" value: ""}}, {write {key: "k"}}, {unlock {}}, {scan {end: "" limit: 0}}]`)
	h.turn(`result {}`, `operations {spawn {words: "a" delay_ms: 0}} text: "ok"`)
}

func TestACellStartsWithItsFirstValueAndRefusesAnotherType(t *testing.T) {
	app := NewNonAtomic("test")
	cell, counter := NewCell(app, "cell", int64(40)), NewCounter(app, "counter")
	h := serve(t, app, func(ctx *Context) {
		cell.Set(ctx, cell.Get(ctx)+counter.Get(ctx))
		cell.Get(ctx)
	})
	h.turn(`start {}`, `operations {read: ""}`)
	h.turn(`result {entries {}}`, `operations {container: 1 count: 0}`)
	h.turn(`result {count: 2}`, `operations: [{write {value: "42"}}, {read: ""}]`)
	h.failingTurn(`result {entries {value: "[]"}}`, `a value in "cell" does not fit the type int64`)
}

func TestATimeoutCountsFromTheDecisionAndKeepsTheLock(t *testing.T) {
	app := NewNonAtomic("test")
	cell := NewCell(app, "cell", 0)
	h := serve(t, app, func(ctx *Context) {
		entry := cell.Lock(ctx)
		entry.WaitWhile(func(value int) bool { return value != 0 })
		if !entry.WaitWhileFor(time.Second, func(value int) bool { return value == 0 }) {
			entry.NotifyAll()
		}
	})
	h.turn(`start {decided_ms: 5 now_ms: 9000}`, `operations {lock {keys: ""}}`)
	h.turn(`result {entries {}}`, `operations {wait {until_ms: 1005}}`)
	h.turn(`result {}`, `operations {notify: ""} text: "ok"`)
}

func TestAnEntryOrContextIsRefusedAfterItsEnd(t *testing.T) {
	app := NewNonAtomic("test")
	items := NewTable[int](app, "items")
	var kept *Context
	h := serve(t, app, func(ctx *Context) {
		kept = ctx
		entries, lock := items.LockEach(ctx, "b", "a")
		lock.Unlock()
		entries[1].Get()
	}, func(*Context) { items.Delete(kept, "k") })
	h.turn(`start {}`, `operations {lock {keys: ["b", "a"]}}`)
	h.failingTurn(`result {entries: [{}, {}]}`, "after Unlock")
	h.failingTurn(`run: 1 start {command: 1}`, "after its command ended")
}

func TestANilSliceOrMapIsStoredAsAnEmptyOne(t *testing.T) {
	list, object := jsonCodec[[]int]{}.encode(nil), jsonCodec[map[string]int]{}.encode(nil)
	if string(list) != "[]" || string(object) != "{}" {
		t.Errorf("got %s and %s", list, object)
	}
}

func TestTextThatResemblesAReplacedByteIsStored(t *testing.T) {
	var codec jsonCodec[string]
	for _, text := range []string{"\ufffd", `\ufffd`, `\\ufffd`} {
		if got := codec.decode(codec.encode(text)); got != text {
			t.Errorf("got %q, want %q", got, text)
		}
	}
}
