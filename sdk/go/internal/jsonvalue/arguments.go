package jsonvalue

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// MarshalArguments is [Marshal] for the named arguments of a command: a struct, a map or nil. It writes
// []byte as {"base64": "..."}.
func MarshalArguments(arguments any) ([]byte, error) {
	if arguments == nil {
		return []byte("{}"), nil
	}
	encoded, err := Marshal(arguments, bytesAsObjects)
	if err == nil && encoded[0] != '{' {
		return nil, fmt.Errorf("the arguments are a %T, and must be a struct or a map", arguments)
	}
	return encoded, err
}

// UnmarshalArguments is [Unmarshal] into a pointer to a struct. Its error has the form of the host's
// refusals: "argument `seats[2].row`: " and the reason.
func UnmarshalArguments(text []byte, target any) error {
	if Unmarshal(text, target) == nil {
		return nil
	}
	path, err := locate(reflect.TypeOf(target).Elem(), text)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		// Its text has the names of structs, and depends on the release of Go.
		err = fmt.Errorf("does not fit the type %v", mismatch.Type.Kind())
	}
	return fmt.Errorf("argument `%s`: %w", strings.TrimPrefix(path, "."), err)
}

// locate returns the path of the first part that does not decode, and its error. encoding/json reports
// neither indices nor the place where an UnmarshalJSON has failed.
func locate(t reflect.Type, text []byte) (path string, err error) {
	if err = decodeAs(t, text); err == nil || hasOwnForm(t) {
		return "", err
	}
	var items []json.RawMessage
	var members map[string]json.RawMessage
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return locate(t.Elem(), text)
	case (kind == reflect.Array || IsList(t)) && json.Unmarshal(text, &items) == nil:
		for i, item := range items {
			if path, err := locate(t.Elem(), item); err != nil {
				return fmt.Sprintf("[%d]%s", i, path), err
			}
		}
	case (kind == reflect.Struct || kind == reflect.Map) && json.Unmarshal(text, &members) == nil:
		for _, name := range slices.Sorted(maps.Keys(members)) {
			if path, err := locateMember(t, name, members[name]); err != nil {
				return "." + name + path, err
			}
		}
	}
	return "", err
}

// locateMember decodes an object with only this member first, so that its name and its tags count.
func locateMember(t reflect.Type, name string, member json.RawMessage) (path string, err error) {
	alone, _ := json.Marshal(map[string]json.RawMessage{name: member})
	if err = decodeAs(t, alone); err == nil {
		return "", nil
	}
	if inner := memberType(t, name); inner != nil {
		if path, err := locate(inner, member); err != nil {
			return path, err
		}
	}
	return "", err
}

func memberType(t reflect.Type, name string) reflect.Type {
	if t.Kind() == reflect.Map {
		return t.Elem()
	}
	fields, _ := fieldsOf(t)
	for _, field := range fields {
		if field.Name == name && !field.isQuoted {
			return field.Type
		}
	}
	return nil
}

func decodeAs(t reflect.Type, text []byte) error {
	return Unmarshal(text, reflect.New(t).Interface())
}
