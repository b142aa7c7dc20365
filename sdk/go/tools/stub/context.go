package main

import (
	"fmt"
	"slices"
	"strings"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

func declareContext(app *smrcloud.Application) {
	app.ReadOnlyCommand("echo [WORD...]", func(_ *smrcloud.Context, args []string) (string, error) {
		return strings.Join(args, ","), nil
	})
	app.Command("after MS WORD...", func(ctx *smrcloud.Context, args []string) (string, error) {
		ctx.After(milliseconds(args[0]), args[1:]...)
		return smrcloud.OK, nil
	})
	app.Command("spawn WORD...", func(ctx *smrcloud.Context, args []string) (string, error) {
		ctx.Spawn(args...)
		return smrcloud.OK, nil
	})
	app.Command("context", func(ctx *smrcloud.Context, _ []string) (string, error) {
		return fmt.Sprintf("%d %d %x", ctx.Now().UnixMilli(), ctx.Decided().UnixMilli(), ctx.Caller()), nil
	})
	app.Command("random", func(ctx *smrcloud.Context, _ []string) (string, error) {
		return fmt.Sprintf("%x %d %d %s",
			ctx.RandomBytes(5), ctx.RandomBelow(1000), int(ctx.RandomFraction()*1e6), ctx.NewID()), nil
	})
	app.Command("below BOUND TIMES", func(ctx *smrcloud.Context, args []string) (string, error) {
		var last uint64
		for range number(args[1]) {
			last = ctx.RandomBelow(uint64(number(args[0])))
		}
		return fmt.Sprint(last), nil
	})
	app.Command("refuse TEXT [CODE]", func(_ *smrcloud.Context, args []string) (string, error) {
		if len(args) > 1 {
			return "", smrcloud.Refusal(args[0]).WithCode(args[1])
		}
		return "", smrcloud.Refusal(args[0])
	})
	app.Fallback(func(_ *smrcloud.Context, command []byte) ([]byte, error) {
		slices.Reverse(command)
		return command, nil
	})
}
