package smrcloud

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"unicode/utf8"
)

// codec converts between values and stored bytes. The two never share memory, and stored bytes are never nil,
// which stands for a missing value.
type codec[V any] interface {
	encode(V) []byte
	decode([]byte) V
}

func decodeIfPresent[V any](codec codec[V], stored []byte) (value V, found bool) {
	if stored == nil {
		return value, false
	}
	return codec.decode(stored), true
}

type bytesCodec struct{}

func (bytesCodec) encode(value []byte) []byte  { return append([]byte{}, value...) }
func (bytesCodec) decode(stored []byte) []byte { return bytes.Clone(stored) }

type jsonCodec[V any] struct {
	container  string
	allowsNull bool
	// floatBits is the result of [narrowestFloat] for V.
	floatBits int
}

func newJSONCodec[V any](container string) jsonCodec[V] {
	floatBits := narrowestFloat(reflect.TypeFor[V](), map[reflect.Type]bool{})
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
	if hasReplacedBytes(stored) {
		panic(fmt.Sprintf("smrcloud: a value for %q has a string that is not UTF-8; use []byte", c.container))
	}
	return stored
}

func (c jsonCodec[V]) decode(stored []byte) (value V) {
	if err := unmarshalExactly(stored, &value, c.floatBits); err != nil {
		panic(fmt.Sprintf("smrcloud: a value in %q does not fit the type %T: %v", c.container, value, err))
	}
	return value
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

// hasReplacedBytes reports whether json.Marshal lost data. It silently writes the escape \ufffd for a byte
// that is not UTF-8, and leaves the real character U+FFFD unescaped.
func hasReplacedBytes(encoded []byte) bool {
	escape := []byte(`\ufffd`)
	return bytes.Contains(encoded, escape) &&
		bytes.Contains(bytes.ReplaceAll(encoded, []byte(`\\`), nil), escape)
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
