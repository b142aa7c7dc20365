package stream

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"
	"unicode"
	"unicode/utf8"
)

type failure struct {
	// text is UTF-8, as a message with another string cannot be sent.
	text     string
	typeName string
}

// attempt calls code of the application, and then finish, however that code ends. The failure is nil after a
// success.
func attempt(code func() error, finish func(*failure)) {
	succeeded, text, name := false, "the application called runtime.Goexit", "Goexit"
	defer func() {
		if cause := recover(); cause != nil {
			text, name = fmt.Sprintf("panic: %v\n%s", cause, debug.Stack()), typeName(cause, "panic")
		}
		if succeeded {
			finish(nil)
		} else {
			finish(&failure{strings.ToValidUTF8(text, "\uFFFD"), name})
		}
	}()
	if err := code(); err != nil {
		text, name = err.Error(), typeName(err, "error")
	} else {
		succeeded = true
	}
}

// typeName names the outermost exported type of a cause. The names of other types depend on the release of
// Go, and all replicas must give the same one.
func typeName(cause any, otherwise string) string {
	if _, ok := cause.(runtime.Error); ok {
		return "runtime.Error"
	}
	named := reflect.TypeOf(cause)
	if named.Kind() == reflect.Pointer {
		named = named.Elem()
	}
	name, _, _ := strings.Cut(named.Name(), "[")
	if first, _ := utf8.DecodeRuneInString(name); unicode.IsUpper(first) {
		return name
	}
	if err, ok := cause.(error); ok && errors.Unwrap(err) != nil {
		return typeName(errors.Unwrap(err), otherwise)
	}
	return otherwise
}
