package smrcloud

import (
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
)

// writeCheck handles a value that would be read as another one. Under the rule `strict` of the release, the
// write panics. Otherwise it succeeds, with one warning for each field.
type writeCheck struct {
	isStrict bool
	warnings io.Writer
	warned   sync.Map
}

func newWriteCheck() *writeCheck {
	rules := strings.Split(os.Getenv("SMRCLOUD_RULES"), ",")
	return &writeCheck{isStrict: slices.Contains(rules, "strict"), warnings: os.Stderr}
}

func (w *writeCheck) report(container string, differences []jsonvalue.Difference) {
	for _, difference := range differences {
		if _, isKnown := w.warned.LoadOrStore(difference.Path, true); isKnown && !w.isStrict {
			continue
		}
		part := "it"
		if difference.Path != "" {
			part = "the field `" + strings.TrimPrefix(difference.Path, ".") + "`"
		}
		text := fmt.Sprintf("%q cannot store a value as it is: %s %s", container, part, difference.Reason)
		if w.isStrict {
			panic("smrcloud: " + text)
		}
		fmt.Fprintf(w.warnings, "warning: %s. With `strict = true` in [application], such a write fails.\n", text)
	}
}

func (c jsonCodec[V]) differences(value *V, stored []byte) (found []jsonvalue.Difference) {
	if jsonvalue.IsPlain(reflect.ValueOf(value).Elem()) {
		return nil
	}
	unreadable := func(cause any) []jsonvalue.Difference {
		return []jsonvalue.Difference{{Reason: fmt.Sprintf("could not be read again (%v); change its type", cause)}}
	}
	// A panic in an UnmarshalJSON must not fail a write that is only warned of.
	defer func() {
		if cause := recover(); cause != nil {
			found = unreadable(cause)
		}
	}()
	if c.isOfEvents {
		return jsonvalue.Omissions(value)
	}
	var read V
	if err := jsonvalue.UnmarshalExactly(stored, &read, c.floatBits); err != nil {
		return unreadable(err)
	}
	return jsonvalue.Differences(value, &read)
}
