package smrcloud

import (
	"encoding/json"
	"fmt"
	"testing"
)

type inpatient struct {
	Bed  int         `json:"bed"`
	Note string      `json:"note,omitempty"`
	Next *inpatient  `json:"next,omitempty"`
	Kin  []inpatient `json:"kin,omitempty"`
}

func TestAWriteKeepsTheUnknownFieldsOfItsKeyOrFails(t *testing.T) {
	for name, c := range map[string]struct{ stored, written, want string }{
		"a changed field": {
			`{"bed":1,"new":1.000000000000000001}`,
			`{"bed":2}`,
			`{"bed":2,"new":1.000000000000000001}`,
		},
		"a nested object": {
			`{"bed":1,"next":{"bed":1,"new":1}}`,
			`{"bed":1,"next":{"bed":2}}`,
			`{"bed":1,"next":{"bed":2,"new":1}}`,
		},
		"a removed object": {
			`{"bed":1,"next":{"bed":1,"new":1}}`,
			`{"bed":1}`,
			`{"bed":1}`,
		},
		"a cleared field": {
			`{"bed":1,"new":1,"note":"a"}`,
			`{"bed":1}`,
			`{"bed":1,"new":1}`,
		},
		"another spelling": {
			`{"Note":"a","bed":1,"new":1}`,
			`{"bed":1}`,
			`{"bed":1,"new":1}`,
		},
		"moved and new items": {
			`{"bed":1,"kin":[{"bed":1,"new":1},{"bed":2,"new":2}]}`,
			`{"bed":1,"kin":[{"bed":3},{"bed":2},{"bed":1}]}`,
			`{"bed":1,"kin":[{"bed":3},{"bed":2,"new":2},{"bed":1,"new":1}]}`,
		},
		"a removed item": {
			`{"bed":1,"kin":[{"bed":1,"new":1},{"bed":2,"new":2}]}`,
			`{"bed":1,"kin":[{"bed":2}]}`,
			`{"bed":1,"kin":[{"bed":2,"new":2}]}`,
		},
		"one changed item": {
			`{"bed":1,"kin":[{"bed":1,"new":1},{"bed":2}]}`,
			`{"bed":1,"kin":[{"bed":3},{"bed":2}]}`,
			`{"bed":1,"kin":[{"bed":3,"new":1},{"bed":2}]}`,
		},
		"two changed items": {
			`{"bed":1,"kin":[{"bed":1,"new":1},{"bed":2}]}`,
			`{"bed":1,"kin":[{"bed":3},{"bed":4}]}`,
			``,
		},
		"a moved object": {
			`{"bed":1,"next":{"bed":1,"new":1}}`,
			`{"bed":1,"kin":[{"bed":1}]}`,
			``,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var next inpatient
			if err := json.Unmarshal([]byte(c.written), &next); err != nil {
				t.Fatal(err)
			}
			app := New("test")
			ward := NewTable[inpatient](app, "ward")
			h := serve(t, app, func(ctx *Context) {
				ward.Get(ctx, "k")
				ward.Put(ctx, "k", next)
			})
			h.turn(`start {}`, `operations {read: "k"}`)
			read := fmt.Sprintf(`result {entries {value: %q}}`, c.stored)
			if c.want == "" {
				h.failingTurn(read, "the stored field `new` has moved")
			} else {
				h.turn(read, fmt.Sprintf(`operations {write {key: "k" value: %q}} text: "ok"`, c.want))
			}
		})
	}
}

func TestARowWithAnUnknownFieldIsReplacedButNotMoved(t *testing.T) {
	app := New("test")
	ward := NewTable[inpatient](app, "ward")
	moveTo := func(key string) func(*Context) {
		return func(ctx *Context) {
			row, _ := ward.Get(ctx, "k")
			ward.Delete(ctx, "k")
			ward.Put(ctx, key, row)
		}
	}
	h := serve(t, app, moveTo("k"), moveTo("other"))
	const read = `result {entries {value: '{"bed":1,"new":1}'}}`
	h.turn(`start {}`, `operations {read: "k"}`)
	h.turn(read, `operations: [{write {key: "k"}}, {write {key: "k" value: '{"bed":1}'}}] text: "ok"`)
	h.turn(`run: 1 start {command: 1}`, `run: 1 operations {read: "k"}`)
	h.failingTurn(`run: 1 `+read, "deletes a row with the stored field `new`")
}
