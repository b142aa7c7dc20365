package proof

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	bls "github.com/cloudflare/circl/ecc/bls12381"
)

// claim is a proof whose fields have the right sizes. It is not yet verified.
type claim struct {
	client, outcome, signature []byte
	session, number, slot      uint64
	index, count               uint32
	siblings                   [][]byte
}

func parseClaim(document []byte) (*claim, error) {
	var r reader
	if json.Unmarshal(document, &r.fields) != nil {
		return nil, errors.New("it is not a JSON object")
	}
	outcome := field[string](&r, "outcome")
	c := &claim{
		client:    r.bytes("client", field[string](&r, "client"), ed25519.PublicKeySize),
		outcome:   r.bytes("outcome", outcome, len(outcome)/2),
		signature: r.bytes("signature", field[string](&r, "signature"), bls.G2SizeCompressed),
		session:   field[uint64](&r, "session"),
		number:    field[uint64](&r, "number"),
		slot:      field[uint64](&r, "slot"),
		index:     field[uint32](&r, "index"),
		count:     field[uint32](&r, "count"),
	}
	for _, sibling := range field[[]string](&r, "siblings") {
		c.siblings = append(c.siblings, r.bytes("a sibling", sibling, sha256.Size))
	}
	return c, r.err
}

// reader keeps its first error. Decoding into a struct would accept missing fields and names in another case.
type reader struct {
	fields map[string]json.RawMessage
	err    error
}

func field[T any](r *reader, name string) (zero T) {
	var value *T
	if json.Unmarshal(r.fields[name], &value) == nil && value != nil {
		return *value
	}
	if r.err == nil {
		r.err = fmt.Errorf("%s is missing or not of the type %T", name, zero)
	}
	return zero
}

func (r *reader) bytes(name, digits string, length int) (value []byte) {
	if r.err == nil {
		value, r.err = parseHex(name, digits, length)
	}
	return value
}

func parseHex(name, digits string, length int) ([]byte, error) {
	value, err := hex.DecodeString(digits)
	if err != nil || len(value) != length {
		return nil, fmt.Errorf("%s is not %d bytes in hexadecimal digits", name, length)
	}
	return value, nil
}
