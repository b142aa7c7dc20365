// Package proof verifies that a service gave a reply, without trust in the gateway or in a single replica.
// The service signs the root of a Merkle tree over the replies of a slot; examples/verify_reply.py is the
// reference. Only programs that import this package link the BLS library.
package proof

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	bls "github.com/cloudflare/circl/ecc/bls12381"

	"github.com/smrcloud/smrcloud/sdk/go/client"
)

var (
	// ErrInvalid means that the document proves nothing.
	ErrInvalid = errors.New("the proof is invalid")
	// ErrNoAnswer means that the document proves another outcome, such as a fault.
	ErrNoAnswer = errors.New("the proven outcome is not an answer of the application")
)

// suite differs from the one in circl's sign/bls, so this package uses the pairing directly.
const suite = "BLS_SIG_BLS12381G2_XMD:SHA-256_SSWU_RO_POP_"

// Service holds two values of the service's descriptor, in hexadecimal digits. Never take them from a proof.
type Service struct {
	ID  string `json:"service"`
	Key string `json:"service_key"`
}

// Verify returns the result that a JSON document proves. If it proves a refusal, the error is a
// [client.Refusal].
//
// A proof names the client, session and number of a command, and not its text. So it does not show that the
// reply belongs to a certain call, or that it is recent.
func Verify(document []byte, service Service) ([]byte, error) {
	id, key, err := service.parse()
	if err != nil {
		return nil, err
	}
	claim, err := parseClaim(document)
	if err == nil {
		err = claim.verify(id, key)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return answerOf(claim.outcome)
}

func (s Service) parse() (id []byte, key *bls.G1, err error) {
	id, idErr := parseHex("Service.ID", s.ID, sha256.Size)
	compressed, keyErr := parseHex("Service.Key", s.Key, bls.G1SizeCompressed)
	if err := errors.Join(idErr, keyErr); err != nil {
		return nil, nil, err
	}
	// SetBytes checks the subgroup. Under the key at infinity, one signature would fit every statement.
	key = new(bls.G1)
	if key.SetBytes(compressed) != nil || key.IsIdentity() {
		return nil, nil, errors.New("the service key is not a public key of BLS12-381")
	}
	return id, key, nil
}

func (c *claim) verify(service []byte, key *bls.G1) error {
	root, err := c.root()
	if err != nil {
		return err
	}
	var signature, statement bls.G2
	if signature.SetBytes(c.signature) != nil || signature.IsIdentity() {
		return errors.New("the signature is not a finite point of G2")
	}
	statement.Hash(hash([]byte("SMRCLOUD-REPLY-V1"), service, u64(c.slot), root, u32(c.count)), []byte(suite))
	if !bls.Pair(key, &statement).IsEqual(bls.Pair(bls.G1Generator(), &signature)) {
		return errors.New("the signature is not the service's over this reply")
	}
	return nil
}

// root climbs from the leaf of the reply. The last node of a level moves up unchanged if it has no sibling.
func (c *claim) root() ([]byte, error) {
	if c.index >= c.count {
		return nil, fmt.Errorf("index %d is not among %d replies", c.index, c.count)
	}
	const leafTag, innerTag = 0, 1
	node := hash([]byte{leafTag}, c.client, u64(c.session), u64(c.number), hash(c.outcome))
	unused := c.siblings
	for index, last := c.index, c.count-1; last > 0; index, last = index/2, last/2 {
		switch {
		case index%2 == 0 && index == last:
			continue
		case len(unused) == 0:
			return nil, fmt.Errorf("%d siblings are too few", len(c.siblings))
		case index%2 == 0:
			node = hash([]byte{innerTag}, node, unused[0])
		default:
			node = hash([]byte{innerTag}, unused[0], node)
		}
		unused = unused[1:]
	}
	if len(unused) > 0 {
		return nil, fmt.Errorf("%d siblings are too many", len(c.siblings))
	}
	return node, nil
}

func answerOf(outcome []byte) ([]byte, error) {
	const answerTag, headerBytes = 0, 1 + 4
	if len(outcome) < headerBytes || outcome[0] != answerTag {
		return nil, ErrNoAnswer
	}
	answer := outcome[headerBytes:]
	if uint64(binary.LittleEndian.Uint32(outcome[1:])) != uint64(len(answer)) {
		return nil, ErrNoAnswer
	}
	return resultOf(answer)
}

// resultOf removes the mark of a result that would otherwise look like a refusal, or like a marked result.
func resultOf(answer []byte) ([]byte, error) {
	refusal, isRefusal := bytes.CutPrefix(answer, []byte("error: "))
	if !isRefusal {
		return bytes.TrimPrefix(answer, []byte("\xffresult\xff")), nil
	}
	reason, code, _ := bytes.Cut(refusal, []byte{0xff})
	return nil, client.Refusal(reason).WithCode(string(code))
}

func hash(parts ...[]byte) []byte {
	sum := sha256.Sum256(slices.Concat(parts...))
	return sum[:]
}

func u32(number uint32) []byte { return binary.LittleEndian.AppendUint32(nil, number) }
func u64(number uint64) []byte { return binary.LittleEndian.AppendUint64(nil, number) }
