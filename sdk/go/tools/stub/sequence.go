package main

import (
	"fmt"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

func newSequence() *smrcloud.Application {
	app := smrcloud.New("stub")
	ids := smrcloud.NewSequence(app, "ids")
	draw := func(ctx *smrcloud.Context, _ []string) (string, error) { return fmt.Sprint(ids.Next(ctx)), nil }
	app.Command("draw", draw)
	app.ReadOnlyCommand("peek", draw)
	app.Command("waste", func(ctx *smrcloud.Context, _ []string) (string, error) {
		return "", smrcloud.Refusal(fmt.Sprint(ids.Next(ctx)))
	})
	return app
}
