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
		var url, form, token string
		var deadlineMs, size int
		if words, err := fmt.Sscan(lines.Text(), &url, &deadlineMs, &size, &form, &token); words < 3 {
			log.Fatal(err)
		}
		gateway, err := clientOf(url, token)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(call(gateway, form, time.Duration(deadlineMs)*time.Millisecond, size))
	}
}

var clients = map[string]*client.Client{}

func clientOf(url, token string) (gateway *client.Client, err error) {
	if clients[url] == nil {
		clients[url], err = client.New(url)
	}
	if err != nil || token == "" {
		return clients[url], err
	}
	return clients[url].WithToken(token)
}

func call(gateway *client.Client, form string, deadline time.Duration, size int) (reply string) {
	var err error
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
		if code := client.RefusalCode(err); code != "" {
			return fmt.Sprintf("refused: %s (%s)", refusal, code)
		}
		return "refused: " + string(refusal)
	}
	return reply
}
