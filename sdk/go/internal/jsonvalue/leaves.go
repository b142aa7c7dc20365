package jsonvalue

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Leaf is a place in a type whose JSON is text, a number or a boolean.
type Leaf struct {
	// Pointer is as in RFC 6901.
	Pointer string
	field   Field
	// path ends with field, as it is declared.
	path []step
}

// step is a member on the way to a leaf.
type step struct {
	Field
	holder reflect.Type
}

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// FindLeaf follows a path such as "address.city" through structs and maps.
func FindLeaf(t reflect.Type, path string) (leaf Leaf, err error) {
	for name := range strings.SplitSeq(path, ".") {
		if leaf.field, err = memberOf(pointee(t), name); err != nil {
			return leaf, err
		}
		leaf.path = append(leaf.path, step{leaf.field, pointee(t)})
		t = leaf.field.Type
		leaf.Pointer += "/" + pointerEscapes.Replace(leaf.field.Name)
	}
	t = pointee(t)
	leaf.field.Type = t
	nests := slices.Contains([]reflect.Kind{reflect.Struct, reflect.Map, reflect.Array}, t.Kind())
	if IsList(t) || nests && !hasOwnForm(t) {
		return leaf, fmt.Errorf("the field %q is not stored as text, a number or a boolean", path)
	}
	return leaf, nil
}

// IsTime reports whether the JSON is a time as in RFC 3339.
func (l Leaf) IsTime() bool {
	zero := l.zero()
	return strings.HasPrefix(zero, `"`) && new(time.Time).UnmarshalJSON([]byte(zero)) == nil
}

// IsNumberAsText reports whether the JSON is a number in quotes, as the usual libraries of decimals write it.
func (l Leaf) IsNumberAsText() bool {
	return l.field.isDecimal() || l.field.isQuoted && l.zero() == `"0"`
}

// Encode returns the JSON that the field has with this value. It takes a constant for a named type, and any
// number for a plain number.
func (l Leaf) Encode(value any) (string, error) {
	given, t := reflect.Indirect(reflect.ValueOf(value)), l.field.Type
	switch {
	case !given.IsValid():
		return "null", nil
	case given.Type().AssignableTo(t), isPlainNumber(t) && isPlainNumber(given.Type()):
	case isConstantOf(t, given):
		given = given.Convert(t)
	default:
		return "", fmt.Errorf("the field %q has the type %v, not %T", l.field.Name, t, value)
	}
	encoded, err := Marshal(given.Interface())
	if err == nil && l.field.isQuoted {
		// The inner text keeps the escapes for HTML, which Marshal leaves out.
		encoded, _ = json.Marshal(given.Interface())
		encoded, err = json.Marshal(string(encoded))
	}
	return string(encoded), err
}

// zero returns the JSON of the zero value, or nothing if a method of the type fails on it.
func (l Leaf) zero() (encoded string) {
	defer func() { _ = recover() }()
	encoded, _ = l.Encode(reflect.New(l.field.Type).Interface())
	return encoded
}

func memberOf(t reflect.Type, name string) (Field, error) {
	var fields []Field
	var err error
	switch t.Kind() {
	case reflect.Map:
		return Field{Name: name, Type: t.Elem()}, nil
	case reflect.Struct:
		fields, err = fieldsOf(t)
	}
	var names, goNames []string
	for _, field := range fields {
		names, goNames = append(names, field.Name), append(goNames, field.goName)
	}
	switch at := slices.Index(slices.Concat(names, goNames), name); {
	case err != nil:
		return Field{}, err
	case at >= 0:
		return fields[at%len(fields)], nil
	case t.Kind() == reflect.Interface, jsonWriters.on(t) && wellKnown[t] == nil:
		return Field{Name: name, Type: reflect.TypeFor[any]()}, nil
	}
	return Field{}, fmt.Errorf("%v has no field %q; it has %q", t, name, names)
}

func isNumeric(t reflect.Type) bool { return reflect.Int <= t.Kind() && t.Kind() <= reflect.Float64 }

func isPlainNumber(t reflect.Type) bool {
	return isNumeric(t) && !hasOwnForm(t) || wellKnown[t] != nil && wellKnown[t]["type"] != "string"
}

// isConstantOf reports whether a value of a built-in type becomes one of t without a change.
func isConstantOf(t reflect.Type, given reflect.Value) bool {
	from := given.Type()
	isAlike := from.Kind() == t.Kind() || isNumeric(from) && isNumeric(t)
	return from.PkgPath() == "" && from.Name() != "" && isAlike && given.Convert(t).Convert(from).Equal(given)
}
