package client

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	// verdictTime is kept back from the deadline, so that the gateway can report whether a late command ran.
	verdictTime = 2 * time.Second
	// maxDeadline is the longest that a gateway accepts.
	maxDeadline = time.Hour
	// maxBodyBytes is the most that a gateway accepts.
	maxBodyBytes = 2 << 20
)

// Request is a command, given by exactly one of Words and Raw.
type Request struct {
	// Words are the verb and its arguments, in UTF-8. The gateway quotes them.
	Words []string
	// Raw reaches the service unchanged.
	Raw []byte
	// IdempotencyKey names the command, which one gateway process runs at most once. The default is random.
	IdempotencyKey string
	// WithoutKey omits the default key. Reads need none, and a gateway has limited room for keys.
	WithoutKey bool
	// WithProof asks for [Reply.Proof].
	WithProof bool
}

type requestBody struct {
	Words      []string `json:"words,omitempty"`
	Raw        []byte   `json:"command_base64,omitzero"`
	DeadlineMs int64    `json:"deadline_ms"`
	Proof      bool     `json:"proof,omitzero"`
}

func (r Request) encode(left time.Duration) ([]byte, *Error) {
	if err := r.validate(); err != nil {
		return nil, &Error{Code: Invalid, Err: err}
	}
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(r.body(left)); err != nil {
		return nil, &Error{Code: Invalid, Err: err}
	}
	if body.Len() > maxBodyBytes {
		err := fmt.Errorf("the call takes %d bytes, and a gateway accepts at most %d", body.Len(), maxBodyBytes)
		return nil, &Error{Code: TooLarge, Err: err}
	}
	return body.Bytes(), nil
}

func (r Request) validate() error {
	if (len(r.Words) == 0) == (r.Raw == nil) {
		return errors.New("a request needs exactly one of Words and Raw")
	}
	for i, word := range r.Words {
		if !utf8.ValidString(word) {
			return fmt.Errorf("word %d is not UTF-8; send bytes as Raw", i+1)
		}
	}
	if strings.ContainsFunc(r.IdempotencyKey, func(c rune) bool { return c < ' ' || c > '~' }) {
		return fmt.Errorf("the idempotency key %q is not printable ASCII", r.IdempotencyKey)
	}
	return nil
}

func (r Request) body(left time.Duration) requestBody {
	deadline := min(max(left-verdictTime, left/2, time.Millisecond), maxDeadline)
	return requestBody{Words: r.Words, Raw: r.Raw, DeadlineMs: deadline.Milliseconds(), Proof: r.WithProof}
}
