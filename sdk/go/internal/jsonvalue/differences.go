package jsonvalue

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"
	"unsafe"
)

// Difference is a part of a value that its JSON form does not keep.
type Difference struct {
	// Path is such as ".Items[].Price", without keys and indices. It is empty for the whole value.
	Path string
	// Reason is the rest of a sentence about that part. It has no data.
	Reason string
}

// Differences compares a value with the one that was read from its JSON form. These are no differences: fields
// with the tag `json:"-"`, nil and empty, and the monotonic reading and name of the zone of a time.
func Differences[V any](given, read *V) []Difference {
	var c comparison
	c.compare("", reflect.ValueOf(given).Elem(), reflect.ValueOf(read).Elem())
	return c.sorted()
}

func (c *comparison) sorted() []Difference {
	slices.SortFunc(c.found, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Reason, b.Reason))
	})
	return slices.Compact(c.found)
}

const (
	changed    = "would be read as another value; check its tag, and the JSON methods of it and its struct"
	unexported = "is unexported, so it would be lost; export it, or exclude it with the tag `json:\"-\"`"
)

type comparison struct {
	found     []Difference
	isOfEvent bool
	// open has the pointers above the current part. An UnmarshalJSON may restore a cycle.
	open []any
}

func (c *comparison) require(isSame bool, path, reason string) bool {
	if !isSame {
		c.found = append(c.found, Difference{path, reason})
	}
	return isSame
}

func (c *comparison) compare(path string, given, read reflect.Value) {
	// Reading says nothing about a form that is only written, unless it is a text in the place of a text.
	if c.isOfEvent && isWriteOnly(given.Type()) && given.Kind() != reflect.String {
		return
	}
	given, read = accessible(given), accessible(read)
	if equal := equalityOf(given.Type()); equal != nil {
		c.require(equal(given, read), path, changed)
		return
	}
	switch given.Kind() {
	case reflect.Pointer, reflect.Interface:
		c.compareTargets(path, given, read)
	case reflect.Struct:
		c.compareFields(path, given, read)
	case reflect.Map:
		c.compareEntries(path, given, read)
	case reflect.Slice, reflect.Array:
		if c.require(given.Len() == read.Len(), path, changed) && !haveEqualBytes(given, read) {
			for i := range given.Len() {
				c.compare(path+"[]", given.Index(i), read.Index(i))
			}
		}
	case reflect.Func, reflect.Chan:
		c.require(given.IsNil() == read.IsNil(), path, changed)
	case reflect.String:
		if !given.Equal(read) && c.require(utf8.ValidString(given.String()), path, "is not UTF-8; use []byte") {
			c.require(false, path, changed)
		}
	default:
		c.require(given.Equal(read), path, changed)
	}
}

func (c *comparison) compareTargets(path string, given, read reflect.Value) {
	switch {
	case given.IsNil() || read.IsNil():
		c.require(isNothing(given) && isNothing(read), path, changed)
	case given.Kind() == reflect.Pointer:
		if !slices.Contains(c.open, given.Interface()) {
			c.open = append(c.open, given.Interface())
			c.compare(path, given.Elem(), read.Elem())
			c.open = c.open[:len(c.open)-1]
		}
	case given.Elem().Type() == read.Elem().Type():
		c.compare(path, given.Elem(), read.Elem())
	case c.isOfEvent:
		c.readBack(path, given.Elem())
	case !isJSONText(given.Elem().Type()):
		c.require(false, path, fmt.Sprintf("has the type %v in an interface, and would be read as %v; "+
			"declare its type, or use json.RawMessage", given.Elem().Type(), read.Elem().Type()))
	}
}

func (c *comparison) compareFields(path string, given, read reflect.Value) {
	for _, field := range shapeOf(given.Type()).fields {
		inner, part := path+"."+field.Name, field.Index[0]
		if field.IsExported() || field.Anonymous || hasOwnForm(given.Type()) {
			c.compare(inner, given.Field(part), read.Field(part))
			continue
		}
		hidden := comparison{open: c.open}
		hidden.compare(inner, given.Field(part), read.Field(part))
		c.require(len(hidden.found) == 0, inner, unexported)
	}
}

func (c *comparison) compareEntries(path string, given, read reflect.Value) {
	const reason = "would be read with other keys; use integers, or strings that are UTF-8"
	if !c.require(given.Len() == read.Len(), path, reason) {
		return
	}
	for key, value := range given.Seq2() {
		if other := entryLike(read, key); c.require(other.IsValid(), path, reason) {
			c.compare(path+"[]", value, other)
		}
	}
}

// entryLike also finds a key such as a time, for which == is too strict.
func entryLike(entries, key reflect.Value) reflect.Value {
	if value := entries.MapIndex(key); value.IsValid() || !hasOwnForm(pointee(key.Type())) {
		return value
	}
	for other, value := range entries.Seq2() {
		var keys comparison
		if keys.compare("", key, other); len(keys.found) == 0 {
			return value
		}
	}
	return reflect.Value{}
}

// equalityOf is nil unless a type has several representations of one value, as big.Int and decimals have.
var equalityOf = cached(func(t reflect.Type) func(a, b reflect.Value) bool {
	switch {
	case isJSONText(t):
		return func(a, b reflect.Value) bool { return a.Len() == 0 || b.Len() > 0 }
	case t.ConvertibleTo(timeType):
		return func(a, b reflect.Value) bool {
			return a.Convert(timeType).Interface().(time.Time).Equal(b.Convert(timeType).Interface().(time.Time))
		}
	// The method of a struct with exported fields may compare only an id or a rank.
	case !hasOwnForm(t) || slices.ContainsFunc(shapeOf(t).fields, reflect.StructField.IsExported):
		return nil
	}
	// With constant names, the linker can still remove all other methods.
	method, ok := reflect.PointerTo(t).MethodByName("Equal")
	equal := any(true)
	if !ok {
		method, ok = reflect.PointerTo(t).MethodByName("Cmp")
		equal = 0
	}
	if !ok || method.Type.NumIn() != 2 || pointee(method.Type.In(1)) != t ||
		method.Type.NumOut() != 1 || method.Type.Out(0) != reflect.TypeOf(equal) {
		return nil
	}
	return func(a, b reflect.Value) bool {
		if method.Type.In(1) != t {
			b = b.Addr()
		}
		return method.Func.Call([]reflect.Value{a.Addr(), b})[0].Interface() == equal
	}
})

func isJSONText(t reflect.Type) bool {
	return t == reflect.TypeFor[json.RawMessage]() || t == reflect.TypeFor[json.Number]()
}

func haveEqualBytes(a, b reflect.Value) bool {
	return a.Type().Elem().Kind() == reflect.Uint8 && string(a.Bytes()) == string(b.Bytes())
}

func isNothing(value reflect.Value) bool {
	switch value.Kind() {
	case reflect.Interface:
		return value.IsNil() || isNothing(value.Elem())
	case reflect.Pointer:
		return value.IsNil()
	case reflect.Slice, reflect.Map:
		return value.Len() == 0
	}
	return false
}

// accessible gives a value an address, and lets the methods of an unexported field be called.
func accessible(value reflect.Value) reflect.Value {
	switch {
	case !value.CanAddr():
		copied := reflect.New(value.Type()).Elem()
		copied.Set(value)
		return copied
	case !value.CanInterface():
		return reflect.NewAt(value.Type(), unsafe.Pointer(value.UnsafeAddr())).Elem()
	}
	return value
}
