package smrcloud

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"unicode/utf8"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
)

// codec converts between values and stored bytes. The two never share memory, and stored bytes are never nil,
// which stands for a missing value.
type codec[V any] interface {
	encode(V) []byte
	// decode panics where parse returns an error.
	decode([]byte) V
	parse([]byte) (V, error)
}

type bytesCodec struct{}

func (bytesCodec) encode(value []byte) []byte  { return append([]byte{}, value...) }
func (bytesCodec) decode(stored []byte) []byte { return bytes.Clone(stored) }

func (c bytesCodec) parse(stored []byte) ([]byte, error) { return c.decode(stored), nil }

type jsonCodec[V any] struct {
	container  string
	allowsNull bool
	// floatBits is the result of [jsonvalue.NarrowestFloat] for V.
	floatBits  int
	isOfEvents bool
}

func newJSONCodec[V any](container string) jsonCodec[V] {
	floatBits := jsonvalue.NarrowestFloat(reflect.TypeFor[V]())
	return jsonCodec[V]{container: container, floatBits: floatBits}
}

func (c jsonCodec[V]) encode(value V) []byte {
	emptyIfNil(reflect.ValueOf(&value).Elem())
	// Through a pointer, so that a MarshalJSON with a pointer receiver applies as its UnmarshalJSON does.
	stored, err := json.Marshal(&value)
	if err != nil {
		panic(fmt.Sprintf("smrcloud: a value for %q has no JSON form: %v", c.container, err))
	}
	if !c.allowsNull && string(stored) == "null" {
		panic(fmt.Sprintf("smrcloud: the table %q cannot hold null; delete the key instead", c.container))
	}
	refuseChanges(c.container, c.differences(&value, stored))
	if jsonvalue.HasReplacedBytes(&value, stored) {
		panic(fmt.Sprintf("smrcloud: a value for %q has a string that is not UTF-8; use []byte", c.container))
	}
	return stored
}

func (c jsonCodec[V]) decode(stored []byte) V {
	value, err := c.parse(stored)
	if err != nil {
		panic("smrcloud: " + err.Error())
	}
	return value
}

func (c jsonCodec[V]) parse(stored []byte) (value V, err error) {
	if err := jsonvalue.UnmarshalExactly(stored, &value, c.floatBits); err != nil {
		return value, fmt.Errorf("a value in %q does not fit the type %T: %w", c.container, value, err)
	}
	return value, nil
}

// emptyIfNil keeps the usual empty slice or map of Go from becoming null.
func emptyIfNil(value reflect.Value) {
	switch {
	case value.Kind() == reflect.Slice && value.IsNil():
		value.Set(reflect.MakeSlice(value.Type(), 0, 0))
	case value.Kind() == reflect.Map && value.IsNil():
		value.Set(reflect.MakeMap(value.Type()))
	}
}

func encodeKey(key string) []byte {
	requireText("key", key)
	return []byte(key)
}

func requireText(what, text string) {
	if !utf8.ValidString(text) {
		panic(fmt.Sprintf("smrcloud: the %s %.40q is not UTF-8", what, text))
	}
}
