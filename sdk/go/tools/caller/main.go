// Command caller is the caller that sdk/conformance/README.md specifies.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/client"
)

func main() {
	var url string
	var deadlineMs, size int
	for {
		if _, err := fmt.Scan(&url, &deadlineMs, &size); err != nil {
			return
		}
		fmt.Println(call(url, time.Duration(deadlineMs)*time.Millisecond, size))
	}
}

func call(url string, deadline time.Duration, size int) string {
	gateway, err := client.New(url)
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	reply, err := gateway.Call(ctx, "put", strings.Repeat("x", size))
	if failure, ok := errors.AsType[*client.Error](err); ok {
		return string(failure.Code)
	}
	return reply
}
