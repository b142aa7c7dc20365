package client

import (
	"errors"
	"fmt"
	"slices"
)

// Error is a call without a reply, or the end of a subscription or worker. Test for its code with
// errors.Is(err, client.Unknown).
type Error struct {
	Code Code
	// IdempotencyKey repeats the call safely after [Unknown], at a gateway with the same client key.
	IdempotencyKey string
	Err            error
}

func (e *Error) Error() string { return fmt.Sprintf("smrcloud gateway: %s: %v", e.Code, e.Err) }

// Unwrap returns the code and the cause.
func (e *Error) Unwrap() []error { return []error{e.Code, e.Err} }

// Code is the kind of an [Error]. A newer gateway may have further codes; treat them as [Unknown].
type Code string

// After Fault the command ran, and after Unknown it may have. The other requests ran no command.
const (
	Invalid      Code = "invalid"      // The request is malformed, or has a wrong argument.
	Unauthorized Code = "unauthorized" // The request needs a token, or its token is not valid.
	Forbidden    Code = "forbidden"    // The client may not give this command.
	NotFound     Code = "not_found"    // The URL of the gateway has a wrong path, or the verb is unknown.
	TooLarge     Code = "too_large"    // The command exceeds the limit of the service.
	KeyReused    Code = "key_reused"   // The idempotency key belongs to another command.
	Busy         Code = "busy"         // The gateway had no room, or did not reach the service.
	Expired      Code = "expired"      // The call ended before the command ran.
	Unreachable  Code = "unreachable"  // The client could not connect to the gateway.
	Fault        Code = "fault"        // The application failed at the command. Its earlier writes stay.
	Unknown      Code = "unknown"      // The outcome was lost, or came too late.
)

// Codes of subscriptions and consumers.
const (
	NoStream Code = "no_stream" // The application declares no readable stream of this name.
	Trimmed  Code = "trimmed"   // The events after the cursor are gone.
	Diverged Code = "diverged"  // The cursor is of another stream, or of a history before a restore.
)

func (c Code) Error() string { return string(c) }

// isLasting reports whether a repeat of a request about a stream would fail again.
func (c Code) isLasting() bool {
	return slices.Contains([]Code{NoStream, Trimmed, Diverged, Unauthorized, Forbidden, Invalid, NotFound}, c)
}

// Refusal is the reason for which the application has refused a command. Find it with [errors.AsType], since
// a refusal with a code wraps it.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// WithCode returns the error of a refusal with this code of the application. An empty code is none.
func (r Refusal) WithCode(code string) error {
	if code == "" {
		return r
	}
	return codedRefusal{r, code}
}

// RefusalCode returns the application's own code of a [Refusal], or "" for any other error.
func RefusalCode(err error) string {
	coded, _ := errors.AsType[codedRefusal](err)
	return coded.code
}

type codedRefusal struct {
	Refusal
	code string
}

func (c codedRefusal) Unwrap() error { return c.Refusal }
