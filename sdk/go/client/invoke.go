package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
)

// refused is the code of a gateway for a [Refusal] of a command with named arguments.
const refused Code = "refused"

// Invoke calls a command with a struct or map of named arguments, or nil. It decodes the result into the
// pointer result, unless that is nil. It repeats the request as [Client.Do] does.
//
// An error is a [Refusal] or an [*Error], which is [Invalid] for a wrong argument and [NotFound] for an
// unknown verb. After any other error, the command has run, but its result does not fit the type.
func (c *Client) Invoke(ctx context.Context, verb string, arguments, result any, options ...Option) error {
	object, err := jsonvalue.MarshalArguments(arguments)
	if err != nil {
		return &Error{Code: Invalid, Err: err}
	}
	var keyed Request
	for _, option := range options {
		option.apply(&keyed)
	}
	reply, failure := c.send(ctx, keyed.key(), namedCall{verb, object})
	switch {
	case failure != nil && failure.Code == refused:
		return failure.Err
	case failure != nil:
		return failure
	case result == nil:
		return nil
	}
	if err := jsonvalue.Unmarshal(reply.Bytes, result); err != nil {
		return fmt.Errorf("the command %q has run, but its result does not fit %T: %w", verb, result, err)
	}
	return nil
}

// Option changes a [Client.Invoke].
type Option struct{ apply func(*Request) }

// WithKey sets the [Request.IdempotencyKey] of the call.
func WithKey(key string) Option {
	return Option{func(request *Request) { request.IdempotencyKey = key }}
}

// WithoutKey has the effect of [Request.WithoutKey].
func WithoutKey() Option {
	return Option{func(request *Request) { request.WithoutKey = true }}
}

type namedCall struct {
	verb      string
	arguments []byte
}

func (n namedCall) encode(left time.Duration) (path, query string, body []byte, err error) {
	query = fmt.Sprint("deadline_ms=", gatewayDeadlineMs(left))
	return "v1/commands/" + url.PathEscape(n.verb), query, n.arguments, nil
}

func (namedCall) decode(body []byte) (*Reply, error) {
	if !json.Valid(body) {
		return nil, errors.New("it is not JSON")
	}
	return &Reply{Bytes: body}, nil
}
