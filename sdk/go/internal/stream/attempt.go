package stream

import (
	"fmt"
	"runtime/debug"
	"strings"
)

// attempt calls code of the application, and then finish, however that code ends. The failure is nil after a
// success. Otherwise it is UTF-8, as a message with another string cannot be sent.
func attempt(code func() error, finish func(failure *string)) {
	succeeded, failure := false, "the application called runtime.Goexit"
	defer func() {
		if cause := recover(); cause != nil {
			failure = fmt.Sprintf("panic: %v\n%s", cause, debug.Stack())
		}
		if succeeded {
			finish(nil)
		} else {
			finish(new(strings.ToValidUTF8(failure, "\uFFFD")))
		}
	}()
	if err := code(); err != nil {
		failure = err.Error()
	} else {
		succeeded = true
	}
}
