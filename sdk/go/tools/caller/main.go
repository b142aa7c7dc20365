// Command caller is the caller that sdk/conformance/README.md specifies.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/client"
)

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var url, form string
		var deadlineMs, size int
		if words, err := fmt.Sscan(lines.Text(), &url, &deadlineMs, &size, &form); words < 3 {
			log.Fatal(err)
		}
		fmt.Println(call(url, form, time.Duration(deadlineMs)*time.Millisecond, size))
	}
}

var clients = map[string]*client.Client{}

func call(url, form string, deadline time.Duration, size int) (reply string) {
	var err error
	if clients[url] == nil {
		if clients[url], err = client.New(url); err != nil {
			log.Fatal(err)
		}
	}
	gateway := clients[url]
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	switch value := strings.Repeat("x", size); form {
	case "typed":
		err = gateway.Invoke(ctx, "put", map[string]string{"value": value}, &reply)
	case "keyed":
		var answer *client.Reply
		request := client.Request{Words: []string{"put", value}, IdempotencyKey: "own"}
		if answer, err = gateway.Do(ctx, request); err == nil {
			reply = string(answer.Bytes)
		}
	default:
		reply, err = gateway.Call(ctx, "put", value)
	}
	if failure, ok := errors.AsType[*client.Error](err); ok {
		return string(failure.Code)
	}
	if refusal, ok := errors.AsType[client.Refusal](err); ok {
		return "refused: " + string(refusal)
	}
	return reply
}
