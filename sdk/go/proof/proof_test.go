package proof_test

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/smrcloud/smrcloud/sdk/go/client"
	"github.com/smrcloud/smrcloud/sdk/go/proof"
)

type vector struct {
	proof.Service
	Name    string
	Proof   json.RawMessage
	Reply   *string
	Refused bool
	Code    string `json:"refusal_code"`
}

func vectors(t *testing.T) (all []vector) {
	file, err := os.ReadFile("../../conformance/proofs.json")
	if err := errors.Join(err, json.Unmarshal(file, &all)); err != nil || len(all) == 0 {
		t.Fatalf("no proofs in the kit: %v", err)
	}
	return all
}

func TestEachProofOfTheKitGetsItsVerdict(t *testing.T) {
	for _, v := range vectors(t) {
		reply, err := proof.Verify(v.Proof, v.Service)
		refusal, isRefused := errors.AsType[client.Refusal](err)
		if isRefused != v.Refused || client.RefusalCode(err) != v.Code {
			t.Errorf("%s: got %v with the code %q", v.Name, err, client.RefusalCode(err))
		}
		if isRefused {
			reply, err = []byte("error: "+refusal), nil
		}
		if (err == nil) != (v.Reply != nil) || err == nil && hex.EncodeToString(reply) != *v.Reply {
			t.Errorf("%s: got %x, %v", v.Name, reply, err)
		}
	}
}

func TestAMalformedFieldMakesAProofInvalid(t *testing.T) {
	all := vectors(t)
	valid := all[slices.IndexFunc(all, func(v vector) bool { return v.Reply != nil })]
	for name := range strings.FieldsSeq("client outcome signature session number slot index count siblings") {
		for value := range strings.FieldsSeq(`null true -1 0.0 "0" [null] 18446744073709551616`) {
			var fields map[string]json.RawMessage
			if err := json.Unmarshal(valid.Proof, &fields); err != nil {
				t.Fatal(err)
			}
			fields[name] = json.RawMessage(value)
			document, _ := json.Marshal(fields)
			_, err := proof.Verify(document, valid.Service)
			if !errors.Is(err, proof.ErrInvalid) {
				t.Errorf("%s = %s: got %v", name, value, err)
			}
		}
	}
}
