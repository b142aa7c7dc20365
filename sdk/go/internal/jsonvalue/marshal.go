package jsonvalue

import (
	"bytes"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"reflect"
)

// Marshal returns JSON that agrees with the schema of the value's type: a nil slice or map is an empty one,
// at any depth outside interfaces. It has no spaces and sorted keys, as in the other SDKs.
func Marshal(value any, options ...jsonv2.Options) ([]byte, error) {
	if value == nil {
		return []byte("null"), nil
	}
	// Through a pointer, so that a MarshalJSON with a pointer receiver applies as its UnmarshalJSON does.
	pointer := reflect.New(reflect.TypeOf(value))
	pointer.Elem().Set(reflect.ValueOf(value))
	encoded, err := jsonv2.Marshal(pointer.Interface(), json.DefaultOptionsV1(), jsonv2.JoinOptions(options...))
	if err != nil {
		return nil, err
	}
	if HasReplacedBytes(pointer.Interface(), encoded) {
		return nil, errors.New("a string is not UTF-8; use []byte")
	}
	var tree any
	if err := unmarshalWithNumbers(encoded, &tree); err != nil {
		return nil, err
	}
	if bytes.Contains(encoded, []byte("null")) {
		// It changes the parsed form, since other commands may share the value itself.
		tree = mapParts(Field{Type: reflect.TypeOf(value)}, tree, withoutNil)
	}
	return marshalTree(tree)
}

func marshalTree(tree any) ([]byte, error) {
	var sorted bytes.Buffer
	encoder := json.NewEncoder(&sorted)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(tree)
	return bytes.TrimSpace(sorted.Bytes()), err
}

// mapParts replaces each part of the parsed form of a value, the outer ones first.
func mapParts(part Field, tree any, replace func(Field, any) any) any {
	t := part.Type
	tree = replace(part, tree)
	switch kind := t.Kind(); {
	case tree == nil || hasOwnForm(t):
	case kind == reflect.Pointer:
		return mapParts(Field{Type: t.Elem()}, tree, replace)
	case kind == reflect.Array || IsList(t):
		items, _ := tree.([]any)
		for i, item := range items {
			items[i] = mapParts(Field{Type: t.Elem()}, item, replace)
		}
	case kind == reflect.Map:
		members, _ := tree.(object)
		for name, member := range members {
			members[name] = mapParts(Field{Type: t.Elem()}, member, replace)
		}
	case kind == reflect.Struct:
		members, _ := tree.(object)
		fields, _ := fieldsOf(t)
		for _, field := range fields {
			if member, ok := members[field.Name]; ok {
				members[field.Name] = mapParts(field, member, replace)
			}
		}
	}
	return tree
}

func withoutNil(part Field, tree any) any {
	if tree != nil || hasOwnForm(part.Type) {
		return tree
	}
	return empty(part.Type)
}

func empty(t reflect.Type) any {
	switch {
	case IsList(t):
		return []any{}
	case t.Kind() == reflect.Slice:
		return ""
	case t.Kind() == reflect.Map:
		return object{}
	}
	return nil
}
