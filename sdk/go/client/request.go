package client

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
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
	// IdempotencyKey names the command, which runs at most once while the key is kept. The default is random.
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

type key struct {
	text     string
	isRandom bool
}

func (r Request) key() key {
	if r.IdempotencyKey == "" && !r.WithoutKey {
		return key{text: rand.Text(), isRandom: true}
	}
	return key{text: r.IdempotencyKey}
}

func (r Request) encode(left time.Duration) (path, query string, body []byte, err error) {
	if err := r.validate(); err != nil {
		return "", "", nil, err
	}
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	err = encoder.Encode(r.body(left))
	return "v1/call", "", encoded.Bytes(), err
}

func (Request) decode(body []byte) (*Reply, error) {
	var reply Reply
	if err := json.Unmarshal(body, &reply); err != nil {
		return nil, err
	}
	if reply.Bytes == nil {
		return nil, errors.New("it has no reply")
	}
	return &reply, nil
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
	return nil
}

func (r Request) body(left time.Duration) requestBody {
	return requestBody{Words: r.Words, Raw: r.Raw, DeadlineMs: gatewayDeadlineMs(left), Proof: r.WithProof}
}

func gatewayDeadlineMs(left time.Duration) int64 {
	return min(max(left-verdictTime, left/2, time.Millisecond), maxDeadline).Milliseconds()
}
