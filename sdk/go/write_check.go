package smrcloud

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
)

// refuseChanges panics at a write whose value would be read as another one.
func refuseChanges(container string, differences []jsonvalue.Difference) {
	if len(differences) == 0 {
		return
	}
	first, part := differences[0], "it"
	if first.Path != "" {
		part = "the field `" + strings.TrimPrefix(first.Path, ".") + "`"
	}
	panic(fmt.Sprintf("smrcloud: %q cannot store a value as it is: %s %s", container, part, first.Reason))
}

func (c jsonCodec[V]) differences(value *V, stored []byte) (found []jsonvalue.Difference) {
	if jsonvalue.IsPlain(reflect.ValueOf(value).Elem()) {
		return nil
	}
	unreadable := func(cause any) []jsonvalue.Difference {
		return []jsonvalue.Difference{{Reason: fmt.Sprintf("could not be read again (%v); change its type", cause)}}
	}
	// A panic in an UnmarshalJSON would not name the collection.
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
