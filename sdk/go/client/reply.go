package client

import (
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
	// Refused is true if Bytes begins with "error: ".
	Refused bool `json:"refused"`
	// Proof is the document for [github.com/smrcloud/smrcloud/sdk/go/proof.Verify], if the request asked.
	Proof json.RawMessage `json:"proof"`
}

func readReply(response *http.Response) (*Reply, *Error) {
	var body struct {
		Reply
		Code     Code   `json:"code"`
		Sentence string `json:"error"`
	}
	err := json.NewDecoder(io.LimitReader(response.Body, maxResponseBytes)).Decode(&body)
	if err == nil {
		if response.StatusCode == http.StatusOK && body.Bytes != nil {
			return &body.Reply, nil
		}
		if response.StatusCode != http.StatusOK && body.Code != "" {
			return nil, &Error{Code: body.Code, Err: errors.New(body.Sentence)}
		}
		err = errors.New("it has neither a reply nor a code")
	}
	err = fmt.Errorf("the command may have run: cannot read the response %q: %w", response.Status, err)
	return nil, &Error{Code: Unknown, Err: err}
}

// retryAfter is 0 unless the header is a number of seconds. ParseUint saturates, so it cannot overflow.
func retryAfter(response *http.Response) time.Duration {
	seconds, _ := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 32)
	return time.Duration(seconds) * time.Second
}
