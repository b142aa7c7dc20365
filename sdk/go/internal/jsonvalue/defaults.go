package jsonvalue

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// Default is what a program reads in a [Leaf], if a stored row has only the first Depth members of its path.
type Default struct {
	Depth int
	// Value is JSON, or nil if it may differ between rows or processes.
	Value *string
	// ReplacesNull is set if a stored null in place of the missing member is read in the same way.
	ReplacesNull bool
}

// Defaults returns those that are not null.
func (l Leaf) Defaults() (defaults []Default) {
	for depth := range l.path {
		value := l.readFrom(depth, object{})
		if value == "null" {
			continue
		}
		found := Default{Depth: depth, ReplacesNull: l.readFrom(depth, object{l.path[depth].Name: nil}) != "null"}
		isScalar := value != "" && !strings.ContainsAny(value[:1], "[{")
		// An UnmarshalJSON may take a time from the clock, or draw an id.
		if isScalar && (value == l.zero() || !l.IsTime() && value == l.readFrom(depth, object{})) {
			found.Value = &value
		}
		defaults = append(defaults, found)
	}
	return defaults
}

// readFrom returns the JSON of the leaf after its parent at this depth has read an object. The types say what
// is read, unless an UnmarshalJSON fills in values of its own.
func (l Leaf) readFrom(depth int, stored object) (value string) {
	value = l.zero()
	if slices.ContainsFunc(l.path[depth:], step.mayBeNil) {
		value = "null"
	}
	// The methods of a type may fail on an empty value.
	defer func() { _ = recover() }()
	for _, outer := range slices.Backward(l.path[:depth]) {
		stored = object{outer.Name: stored}
	}
	row := reflect.New(l.path[0].holder).Interface()
	var tree any
	if json.Unmarshal([]byte(text(stored)), row) != nil {
		return value
	}
	if again, err := Marshal(row); err != nil || unmarshalWithNumbers(again, &tree) != nil {
		return value
	}
	for _, each := range l.path {
		members, _ := tree.(object)
		if tree = members[each.Name]; tree == nil {
			return value
		}
	}
	encoded, _ := marshalTree(tree)
	return string(encoded)
}

func (s step) mayBeNil() bool {
	kind := s.Type.Kind()
	return s.holder.Kind() == reflect.Map || kind == reflect.Pointer || kind == reflect.Interface
}
