package smrcloud

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

var refusalCode = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)

// Refusal is an error for the caller, which gets this text as the reason.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// WithCode adds a code of the program's own, by which clients distinguish refusals. It panics unless the
// code has 1 to 64 ASCII letters, digits, "_", "-" and ".".
func (r Refusal) WithCode(code string) error {
	if !refusalCode.MatchString(code) {
		panic(fmt.Sprintf("smrcloud: a code has 1 to 64 ASCII letters, digits, `_`, `-` and `.`, not %q", code))
	}
	return codedRefusal{r, code}
}

type codedRefusal struct {
	Refusal
	code string
}

func (c codedRefusal) Unwrap() error { return c.Refusal }

func orRefusal(last *pb.Step, err error) (*pb.Step, error) {
	refusal, ok := errors.AsType[Refusal](err)
	if !ok {
		return last, err
	}
	// In the signed answer, a byte that is not UTF-8 would begin a code.
	last = &pb.Step{End: &pb.Step_Reply{Reply: []byte("error: " + strings.ToValidUTF8(string(refusal), "\uFFFD"))}}
	if coded, ok := errors.AsType[codedRefusal](err); ok {
		last.RefusalCode = &coded.code
	}
	return last, nil
}
