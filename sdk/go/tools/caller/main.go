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

func call(url, form string, deadline time.Duration, size int) (reply string) {
	gateway, err := client.New(url)
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	if value := strings.Repeat("x", size); form == "typed" {
		err = gateway.Invoke(ctx, "put", map[string]string{"value": value}, &reply)
	} else {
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
