package jsonvalue

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
)

// maxDigits is the host's limit for a number.
const maxDigits = 4096

var (
	numberType  = reflect.TypeFor[json.Number]()
	decimalText = regexp.MustCompile(`^-?(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d{1,9}))?$`)
	errDecimal  = errors.New("expected a finite decimal of at most 4096 digits")

	// bytesAsObjects is for arguments, since programs in other languages would take Base64 text for the bytes.
	bytesAsObjects = jsonv2.WithMarshalers(jsonv2.MarshalFunc(func(data []byte) ([]byte, error) {
		return json.Marshal(map[string][]byte{"base64": append([]byte{}, data...)})
	}))
)

func isBytes(t reflect.Type) bool { return t.Kind() == reflect.Slice && !IsList(t) && !hasOwnForm(t) }

// isDecimal recognises the types of the usual libraries, which write a number in quotes.
var isDecimal = cached(func(t reflect.Type) (isQuoted bool) {
	if t.Name() != "Decimal" || !hasOwnForm(t) {
		return false
	}
	// A method of the type may fail on its zero value.
	defer func() { _ = recover() }()
	zero, _ := json.Marshal(reflect.New(t).Interface())
	return string(zero) == `"0"`
})

func (f Field) isDecimal() bool {
	return isDecimal(pointee(f.Type)) || f.isQuoted && pointee(f.Type) == numberType
}

// hasOtherForms reports whether a type has bytes or decimals, which are read in more forms than are written.
var hasOtherForms = cached(func(t reflect.Type) bool {
	return hasPart(t, map[reflect.Type]bool{}, func(part reflect.Type) bool {
		if part.Kind() == reflect.Struct && !hasOwnForm(part) {
			fields, _ := fieldsOf(part)
			return slices.ContainsFunc(fields, Field.isDecimal)
		}
		return isBytes(part) || isDecimal(part)
	})
})

// inOwnForms returns the JSON with bytes and decimals as their types read them: {"base64": TEXT} becomes TEXT,
// and a number gets quotes.
func inOwnForms(t reflect.Type, text []byte) ([]byte, error) {
	if !hasOtherForms(t) {
		return text, nil
	}
	var tree any
	err := unmarshalWithNumbers(text, &tree)
	if err != nil {
		return nil, err
	}
	tree = mapParts(Field{Type: t}, tree, func(part Field, value any) any {
		if wrapped, _ := value.(object); isBytes(part.Type) && len(wrapped) == 1 && wrapped["base64"] != nil {
			return wrapped["base64"]
		}
		if value == nil || !part.isDecimal() {
			return value
		}
		digits := fmt.Sprint(value)
		if !isShortDecimal(digits) {
			err = errDecimal
		}
		return digits
	})
	if err != nil {
		return nil, err
	}
	return marshalTree(tree)
}

func isShortDecimal(text string) bool {
	parts := decimalText.FindStringSubmatch(text)
	if parts == nil {
		return false
	}
	exponent, _ := strconv.Atoi(parts[3])
	return max(len(parts[1])+exponent, 1)+max(len(parts[2])-exponent, 0) <= maxDigits
}
