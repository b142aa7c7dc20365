package jsonvalue

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/big"
	"reflect"
	"strconv"
	"strings"
)

// ErrRounded is the error of [UnmarshalExactly] for a number that its float does not hold.
var ErrRounded = errors.New("a stored number has more digits than its float holds; use json.Number")

// UnmarshalExactly is [json.Unmarshal] without rounding. A number that a float64 cannot hold becomes a
// [json.Number] in an interface, and is an error in a float. floatBits comes from [NarrowestFloat].
func UnmarshalExactly(stored []byte, target any, floatBits int) error {
	if allNumbersFit(stored, floatBits) {
		return json.Unmarshal(stored, target)
	}
	if err := unmarshalRounding(stored, target); err != nil {
		return err
	}
	// Only encoding/json knows which number went into which field, so compare with what it would write.
	written, err := json.Marshal(target)
	if err != nil {
		return err
	}
	var before, after any
	err = errors.Join(unmarshalWithNumbers(stored, &before), unmarshalWithNumbers(written, &after))
	if err == nil && isRounded(before, after) {
		return ErrRounded
	}
	return err
}

// Unmarshal is [UnmarshalExactly], except that a float takes the nearest value. It also reads bytes as
// {"base64": "..."}, and a decimal as a number.
func Unmarshal(text []byte, target any) error {
	text, err := inOwnForms(reflect.TypeOf(target), text)
	if err != nil {
		return err
	}
	return unmarshalRounding(text, target)
}

func unmarshalRounding(text []byte, target any) error {
	if err := unmarshalWithNumbers(text, target); err != nil {
		return err
	}
	restoreFloats(reflect.ValueOf(target))
	return nil
}

func unmarshalWithNumbers(text []byte, target any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return decoder.Decode(target)
}

// NarrowestFloat is 32 if the type contains a float32, and 64 otherwise.
func NarrowestFloat(t reflect.Type) int {
	if hasPart(t, map[reflect.Type]bool{}, func(part reflect.Type) bool { return part.Kind() == reflect.Float32 }) {
		return 32
	}
	return 64
}

// restoreFloats converts each json.Number in an interface to a float64, if that holds it.
func restoreFloats(value reflect.Value) {
	if jsonReaders.on(value.Type()) {
		return
	}
	switch value.Kind() {
	case reflect.Interface:
		if value.IsNil() {
			return
		}
		if number, ok := value.Interface().(json.Number); ok && fitsFloat(string(number), 64) {
			float, _ := number.Float64()
			value.Set(reflect.ValueOf(float))
		}
		restoreFloats(value.Elem())
	case reflect.Pointer:
		if !value.IsNil() {
			restoreFloats(value.Elem())
		}
	case reflect.Slice, reflect.Array:
		for i := range value.Len() {
			restoreFloats(value.Index(i))
		}
	case reflect.Struct:
		for field, member := range value.Fields() {
			if field.IsExported() || (field.Anonymous && field.Type.Kind() == reflect.Struct) {
				restoreFloats(member)
			}
		}
	case reflect.Map:
		for _, key := range value.MapKeys() {
			member := reflect.New(value.Type().Elem()).Elem()
			member.Set(value.MapIndex(key))
			restoreFloats(member)
			value.SetMapIndex(key, member)
		}
	}
}

// isRounded reports whether a number in after is the nearest float of another number at its place in before.
func isRounded(before, after any) bool {
	switch before := before.(type) {
	case json.Number:
		after, ok := after.(json.Number)
		return ok && isRoundedNumber(string(before), string(after))
	case []any:
		after, _ := after.([]any)
		for i := range min(len(before), len(after)) {
			if isRounded(before[i], after[i]) {
				return true
			}
		}
	case map[string]any:
		after, _ := after.(map[string]any)
		for key := range before {
			if isRounded(before[key], member(after, key)) {
				return true
			}
		}
	}
	return false
}

// member matches the name as encoding/json matches fields.
func member(object map[string]any, name string) any {
	if value, found := object[name]; found {
		return value
	}
	var match string
	for key := range object {
		if strings.EqualFold(key, name) {
			match = max(match, key)
		}
	}
	if match == "" {
		return nil
	}
	return object[match]
}

func isRoundedNumber(before, after string) bool {
	if significantDigits(before) == significantDigits(after) {
		return false
	}
	for _, bits := range []int{64, 32} {
		nearest, err := strconv.ParseFloat(before, bits)
		if written, _ := strconv.ParseFloat(after, bits); err == nil && nearest == written {
			return !fitsFloat(before, bits)
		}
	}
	return false
}

func allNumbersFit(text []byte, floatBits int) bool {
	for at := 0; at < len(text); at++ {
		switch char := text[at]; {
		case char == '"':
			for at++; at < len(text) && text[at] != '"'; at++ {
				if text[at] == '\\' {
					at++
				}
			}
		case '0' <= char && char <= '9':
			end := len(text) - len(bytes.TrimLeft(text[at:], "0123456789.eE+-"))
			if !fitsFloat(string(text[at:end]), floatBits) {
				return false
			}
			at = end - 1
		}
	}
	return true
}

// fitsFloat reports whether the nearest float would be written with the same value.
func fitsFloat(number string, bits int) bool {
	float, err := strconv.ParseFloat(number, bits)
	if err != nil {
		return false
	}
	digits, shortest := significantDigits(number), strconv.FormatFloat(float, 'f', -1, bits)
	if digits == significantDigits(shortest) {
		return true
	}
	// A float can lie halfway between two shortest forms. Go writes the even one, and a stored row
	// may have the larger.
	_, fraction, found := strings.Cut(shortest, ".")
	return found && digits == significantDigits(new(big.Rat).SetFloat64(float).FloatString(len(fraction)))
}

func significantDigits(number string) string {
	if at := strings.IndexAny(number, "eE"); at >= 0 {
		number = number[:at]
	}
	return strings.Trim(strings.Replace(number, ".", "", 1), "-0")
}
