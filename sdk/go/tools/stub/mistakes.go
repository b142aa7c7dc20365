package main

import (
	"os"
	"strconv"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

func declareMistakes(app *smrcloud.Application, items *smrcloud.Table[[]byte]) {
	app.Command("relock KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		defer items.Lock(ctx, args[0]).Unlock()
		defer items.Lock(ctx, args[0]).Unlock()
		return smrcloud.OK, nil
	})
	app.Command("fail KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		entry := items.Lock(ctx, args[0])
		defer entry.Unlock()
		entry.Set([]byte("before"))
		panic("the stub fails on purpose")
	})
	app.ReadOnlyCommand("cheat KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		items.Put(ctx, args[0], []byte("x"))
		return smrcloud.OK, nil
	})
	app.Command("pid", func(_ *smrcloud.Context, _ []string) (string, error) {
		return strconv.Itoa(os.Getpid()), nil
	})
	app.Command("exit", func(_ *smrcloud.Context, _ []string) (string, error) {
		os.Exit(3)
		return smrcloud.OK, nil
	})
	app.Command("spin", func(_ *smrcloud.Context, _ []string) (string, error) {
		//lint:ignore SA5002 The host must cope with a command that computes for ever.
		for {
		}
	})
}
