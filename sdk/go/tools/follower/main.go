// Command follower is the follower that sdk/conformance/README.md specifies.
package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/client"
)

func main() {
	verdicts, stop := make(chan error), func() {}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch verb, rest, _ := strings.Cut(lines.Text(), " "); verb {
		case "subscribe":
			finish(subscribe(strings.Fields(rest)))
		case "consume":
			ctx, cancel := context.WithCancel(context.Background())
			stop = cancel
			go func() { finish(consume(ctx, strings.Fields(rest), verdicts)) }()
		case "stop":
			stop()
		case "ok":
			verdicts <- nil
		case "fail":
			verdicts <- errors.New("on purpose")
		case "aside":
			verdicts <- client.SetAside(rest)
		}
	}
}

func subscribe(args []string) error {
	options := client.SubscribeOptions{Timeout: time.Duration(must(strconv.Atoi(args[1]))) * time.Millisecond}
	if args[2] != "-" {
		options.From = args[2]
	}
	gateway := must(client.New(args[0]))
	if len(args) > 4 {
		gateway = must(gateway.WithToken(args[4]))
	}
	subscription, err := gateway.Subscribe(context.Background(), "events", options)
	if err != nil {
		return err
	}
	left := must(strconv.Atoi(args[3]))
	for event, err := range subscription.Events() {
		if err != nil {
			return err
		}
		show(event)
		if left--; left == 0 {
			break
		}
	}
	return nil
}

func consume(ctx context.Context, args []string, verdicts <-chan error) error {
	consumer := client.Consumer{
		Stream:   "events",
		Name:     "mail",
		Attempts: must(strconv.Atoi(args[1])),
		Logger:   slog.New(slog.DiscardHandler),
	}
	gateway := must(client.New(args[0]))
	return gateway.Consume(ctx, consumer, func(_ context.Context, event client.Event) error {
		show(event)
		return <-verdicts
	})
}

func show(event client.Event) {
	var text []byte
	if !event.Gap {
		var value any
		if err := event.Decode(&value); err != nil {
			log.Fatal(err)
		}
		text = must(json.Marshal(value))
	}
	fmt.Println(event.Number, event.Cursor, event.Key, event.Time.UnixMilli(), cmp.Or(string(text), "gap"))
}

func finish(err error) {
	if failure, ok := errors.AsType[*client.Error](err); ok {
		fmt.Println("failed", failure.Code)
	} else {
		fmt.Println("end")
	}
}

func must[V any](value V, err error) V {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
