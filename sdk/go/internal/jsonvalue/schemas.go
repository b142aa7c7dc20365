package jsonvalue

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/big"
	"reflect"
	"regexp"
	"strings"
	"time"
	"uuid"
)

// Schemas derives JSON Schemas. Named structs and recursive types get one definition each, to which the
// others refer. The zero value is ready for use.
type Schemas struct {
	definitions map[string]object
	names       map[definition]string
	// open has the types whose schemas are being derived.
	open map[reflect.Type]bool
	// isOfParameter is set while the schema of a parameter is being derived.
	isOfParameter bool
}

// definition is a type, which has a second schema if parameters take further forms of it.
type definition struct {
	reflect.Type
	isInput bool
}

type object = map[string]any

// selfDescribed is a type that states its schema.
type selfDescribed interface{ JSONSchema() string }

var (
	wellKnown = map[reflect.Type]object{
		reflect.TypeFor[time.Time]():   {"type": "string", "format": "date-time"},
		reflect.TypeFor[uuid.UUID]():   {"type": "string", "format": "uuid"},
		reflect.TypeFor[json.Number](): {"type": "number"},
		reflect.TypeFor[big.Int]():     {"type": "integer"},
	}
	// notInName matches the packages of type arguments, and the characters that OpenAPI forbids.
	notInName = regexp.MustCompile(`[\w./-]*\.|\W`)
)

// Of returns the schema of a type as JSON text, or why the type has no JSON form.
func (s *Schemas) Of(t reflect.Type) (string, error) {
	schema, err := s.ofType(t)
	return text(schema), err
}

// OfParameter is [Schemas.Of] with the tags of a field, and with all forms that [Unmarshal] reads.
func (s *Schemas) OfParameter(field Field) (string, error) {
	s.isOfParameter = true
	defer func() { s.isOfParameter = false }()
	schema, err := s.ofField(field)
	return text(schema), err
}

// Named returns the definitions as JSON text.
func (s *Schemas) Named() map[string]string {
	named := make(map[string]string, len(s.definitions))
	for name, schema := range s.definitions {
		named[name] = text(schema)
	}
	return named
}

// Standalone returns the schema of a type with its definitions, or nil if the type has none.
func Standalone(t reflect.Type) *string {
	// A JSONSchema that comes from an embedded nil pointer panics.
	defer func() { _ = recover() }()
	var s Schemas
	schema, err := s.ofType(t)
	if err != nil {
		return nil
	}
	schema["$defs"] = s.definitions
	return new(strings.ReplaceAll(text(schema), `"#/components/schemas/`, `"#/$defs/`))
}

// ofType returns a map that the caller may change.
func (s *Schemas) ofType(t reflect.Type) (object, error) {
	if s.open == nil {
		s.definitions, s.names, s.open = map[string]object{}, map[definition]string{}, map[reflect.Type]bool{}
	}
	if known, ok := wellKnown[t]; ok {
		return maps.Clone(known), nil
	}
	if t.Name() == "" {
		return s.derive(t)
	}
	named := definition{t, s.isOfParameter && hasOtherForms(t)}
	if s.names[named] != "" || s.open[t] {
		return s.refer(named), nil
	}
	s.open[t] = true
	defer delete(s.open, t)
	schema, err := s.derive(t)
	if err != nil || s.names[named] == "" && schema["properties"] == nil {
		return schema, err
	}
	reference := s.refer(named)
	s.definitions[s.names[named]] = schema
	return reference, nil
}

func (s *Schemas) refer(t definition) object {
	base := notInName.ReplaceAllString(t.Name(), "")
	if base == "" {
		base = "Type"
	}
	if t.isInput {
		base += "Input"
	}
	for name, number := base, 2; s.names[t] == ""; name, number = fmt.Sprint(base, number), number+1 {
		if _, isTaken := s.definitions[name]; !isTaken {
			s.names[t], s.definitions[name] = name, nil
		}
	}
	return object{"$ref": "#/components/schemas/" + s.names[t]}
}

func (s *Schemas) derive(t reflect.Type) (object, error) {
	if isDecimal(t) && !has[selfDescribed](t) {
		return s.ofDecimal(), nil
	}
	if has[selfDescribed](t) || hasOwnForm(t) {
		return ofMethods(t)
	}
	switch t.Kind() {
	case reflect.Pointer:
		schema, err := s.ofType(t.Elem())
		return orNull(schema), err
	case reflect.Slice, reflect.Array:
		return s.ofSequence(t)
	case reflect.Map:
		return s.ofMap(t)
	case reflect.Struct:
		return s.ofStruct(t)
	}
	return ofScalar(t)
}

func (s *Schemas) ofSequence(t reflect.Type) (object, error) {
	if t.Kind() == reflect.Slice && !IsList(t) {
		return s.ofBytes(), nil
	}
	items, err := s.ofType(t.Elem())
	schema := object{"type": "array", "items": items}
	if t.Kind() == reflect.Array {
		schema["minItems"], schema["maxItems"] = t.Len(), t.Len()
	}
	return schema, err
}

func (s *Schemas) ofBytes() object {
	text := object{"type": "string", "contentEncoding": "base64", "format": "byte"}
	wrapped := object{"type": "object", "properties": object{"base64": text}, "required": []string{"base64"}}
	wrapped["format"], wrapped["additionalProperties"] = "binary", false
	return s.orInput(text, wrapped)
}

func (s *Schemas) ofDecimal() object {
	return s.orInput(object{"type": "string", "format": "decimal"}, object{"type": "number"})
}

func (s *Schemas) orInput(written, other object) object {
	if s.isOfParameter {
		return object{"anyOf": []object{written, other}}
	}
	return written
}

func (s *Schemas) ofMap(t reflect.Type) (object, error) {
	key := t.Key()
	isInteger := reflect.Int <= key.Kind() && key.Kind() <= reflect.Uintptr
	isText := textWriters.onValue(key) && textReaders.on(key)
	if key.Kind() != reflect.String && !isInteger && !isText {
		return nil, fmt.Errorf("the keys of %v are neither text nor integers", t)
	}
	if needsAddress(t.Elem()) {
		return nil, fmt.Errorf("encoding/json cannot call the marshalers in the values of %v; use pointers", t)
	}
	values, err := s.ofType(t.Elem())
	schema := object{"type": "object", "additionalProperties": values}
	if isInteger && !isText {
		schema["propertyNames"] = object{"pattern": "^-?[0-9]+$"}
	}
	return schema, err
}

func (s *Schemas) ofStruct(t reflect.Type) (object, error) {
	fields, err := fieldsOf(t)
	if err != nil {
		return nil, err
	}
	properties, required := object{}, []string{}
	for _, field := range fields {
		if properties[field.Name], err = s.ofField(field); err != nil {
			return nil, err
		}
		if !field.IsOptional {
			required = append(required, field.Name)
		}
	}
	schema := object{"type": "object", "properties": properties, "required": required}
	// encoding/json ignores the case of names, so a further member could replace a checked one.
	schema["additionalProperties"] = false
	return schema, nil
}

func (s *Schemas) ofField(field Field) (object, error) {
	schema, err := s.ofType(field.Type)
	if err != nil {
		return nil, fmt.Errorf("the field %q: %w", field.Name, err)
	}
	if field.isQuoted {
		schema = object{"type": "string"}
		if field.isDecimal() {
			schema = s.ofDecimal()
		}
		if field.Type.Kind() == reflect.Pointer {
			schema = orNull(schema)
		}
	}
	if field.description != "" {
		schema["description"] = field.description
	}
	return schema, nil
}

func ofMethods(t reflect.Type) (schema object, err error) {
	switch {
	case has[selfDescribed](t):
		stated := reflect.New(t).Interface().(selfDescribed).JSONSchema()
		if !json.Valid([]byte(stated)) || unmarshalWithNumbers([]byte(stated), &schema) != nil || schema == nil {
			return nil, fmt.Errorf("the JSONSchema of %v is not a JSON object: %s", t, stated)
		}
		return schema, nil
	case !jsonWriters.on(t) && !jsonReaders.on(t) && textWriters.on(t) && textReaders.on(t):
		return object{"type": "string"}, nil
	}
	return object{}, nil
}

func ofScalar(t reflect.Type) (object, error) {
	switch kind := t.Kind(); {
	case kind == reflect.Bool:
		return object{"type": "boolean"}, nil
	case kind == reflect.String:
		return object{"type": "string"}, nil
	case kind == reflect.Float32, kind == reflect.Float64:
		return object{"type": "number"}, nil
	case reflect.Int <= kind && kind <= reflect.Int64:
		largest := int64(math.MaxInt64) >> (64 - t.Bits())
		return object{"type": "integer", "minimum": -largest - 1, "maximum": largest}, nil
	case reflect.Uint <= kind && kind <= reflect.Uintptr:
		return object{"type": "integer", "minimum": 0, "maximum": uint64(math.MaxUint64) >> (64 - t.Bits())}, nil
	case kind == reflect.Interface && t.NumMethod() == 0:
		return object{}, nil
	}
	return nil, fmt.Errorf("the type %v has no JSON form", t)
}

func orNull(schema object) object {
	choices, isChoice := schema["anyOf"].([]object)
	if !isChoice {
		choices = []object{schema}
	}
	return object{"anyOf": append(choices, object{"type": "null"})}
}

func text(schema object) string {
	encoded, _ := json.Marshal(schema)
	return string(encoded)
}
