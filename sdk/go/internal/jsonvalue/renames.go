package jsonvalue

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// CheckRenames fails if an object in stored lacks a required field of its struct, and has a field that the
// struct lacks. That is the trace of a rename: encoding/json would read a zero, and the next write would
// delete the stored field. Either difference alone comes from adding or removing a field.
func CheckRenames(stored []byte, t reflect.Type) error {
	var value any
	if err := unmarshalWithNumbers(stored, &value); err != nil {
		return err
	}
	return checkRenames(value, t)
}

func checkRenames(value any, t reflect.Type) error {
	if hasOwnForm(t) {
		return nil
	}
	items, _ := value.([]any)
	object, _ := value.(map[string]any)
	switch t.Kind() {
	case reflect.Pointer:
		if value != nil {
			return checkRenames(value, t.Elem())
		}
	case reflect.Struct:
		return checkStruct(object, t)
	case reflect.Map:
		for _, key := range slices.Sorted(maps.Keys(object)) {
			items = append(items, object[key])
		}
		fallthrough
	case reflect.Slice, reflect.Array:
		for _, item := range items {
			if err := checkRenames(item, t.Elem()); err != nil {
				return err
			}
		}
	}
	return nil
}

// knownFields has none for a struct that embeds a pointer, which a stored struct may do.
var knownFields = cached(func(t reflect.Type) []Field {
	fields, _ := fieldsOf(t)
	return fields
})

func checkStruct(object map[string]any, t reflect.Type) error {
	fields, names := knownFields(t), slices.Sorted(maps.Keys(object))
	var unknown []string
	for _, name := range names {
		if !slices.ContainsFunc(fields, func(field Field) bool { return strings.EqualFold(field.Name, name) }) {
			unknown = append(unknown, name)
		}
	}
	for _, field := range fields {
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(field.Name, name) }) {
			if err := checkRenames(member(object, field.Name), field.Type); err != nil {
				return err
			}
		} else if !field.IsOptional && len(unknown) > 0 {
			return fmt.Errorf("the stored value has the field `%s`, which %v lacks, and lacks its required field `%s`; "+
				"add a migration that converts the container", unknown[0], t, field.Name)
		}
	}
	return nil
}
