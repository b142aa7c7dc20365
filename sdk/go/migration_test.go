package smrcloud

import (
	"fmt"
	"slices"
	"testing"
)

func TestARowSeedMakesARowIndependentOfItsBatch(t *testing.T) {
	app := NewNonAtomic("test")
	ConvertBytes(app, "ids", "rows", func(ctx *Context, _ string, _ []byte) ([]byte, error) {
		return []byte(ctx.NewID()), nil
	})
	h := serve(t, app)
	runs := 0
	convert := func(seed []byte, rowSeed string, keys ...string) (ids []string) {
		batch := fmt.Sprintf("row_seed: %q", rowSeed)
		for _, key := range keys {
			batch += fmt.Sprintf(" entries {key: %q}", key)
		}
		runs++
		h.send(fmt.Sprintf("turns {run: %d start {seed: %q batch {%s}}}", runs, seed, batch))
		for _, entry := range h.step().GetConverted().GetEntries() {
			ids = append(ids, string(entry.Value))
		}
		return ids
	}

	ids := convert([]byte{1}, "row", "a", "b")
	if got := convert([]byte{2}, "row", "c", "a", "b")[1:]; !slices.Equal(got, ids) || ids[0] == ids[1] {
		t.Errorf("got %v and %v, want the same two different ids", ids, got)
	}
}
