package client

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
)

// maxResponseBytes holds a reply of 512 KiB as escaped text, in base64 and in its proof.
const maxResponseBytes = 8 << 20

// Reply is the answer of the application.
type Reply struct {
	Bytes []byte `json:"reply_base64"`
	// Refused is true for a refusal. Bytes has "error: " and the reason then, but a result may begin alike.
	Refused bool `json:"refused"`
	// RefusalCode is the application's own code of a refusal, if it gave one.
	RefusalCode string `json:"refusal_code"`
	// Proof is the document for [github.com/smrcloud/smrcloud/sdk/go/proof.Verify], if the request asked.
	Proof json.RawMessage `json:"proof"`
}

func readReply(response *http.Response, call call) (*Reply, *Error) {
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes))
	if response.StatusCode != http.StatusOK {
		if failure := failureIn(body); failure != nil {
			return nil, failure
		}
		err = cmp.Or(err, errors.New("it has no code"))
	} else if err == nil {
		var reply *Reply
		if reply, err = call.decode(body); err == nil {
			return reply, nil
		}
	}
	err = fmt.Errorf("the command may have run: cannot read the response %q: %w", response.Status, err)
	return nil, &Error{Code: Unknown, Err: err}
}

// failureIn returns nil unless the body is an error of a gateway.
func failureIn(body []byte) *Error {
	var failure struct {
		Code        Code   `json:"code"`
		Sentence    string `json:"error"`
		RefusalCode string `json:"refusal_code"`
	}
	if json.Unmarshal(body, &failure) != nil || failure.Code == "" {
		return nil
	}
	if failure.Code == refused {
		return &Error{Code: refused, Err: Refusal(failure.Sentence).WithCode(failure.RefusalCode)}
	}
	return &Error{Code: failure.Code, Err: errors.New(failure.Sentence)}
}

// retryAfter is 0 unless the header is a number of seconds. ParseUint saturates, so it cannot overflow.
func retryAfter(response *http.Response) time.Duration {
	seconds, _ := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 32)
	return time.Duration(seconds) * time.Second
}
