package main

import (
	"fmt"
	"strconv"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

func declareMemory(app *smrcloud.Application) {
	var total int64
	mutex := smrcloud.NewMutex(app, "total")
	app.Memory(func() ([]byte, error) {
		return fmt.Append(nil, total), nil
	}, func(snapshot []byte) (err error) {
		total, err = strconv.ParseInt(string(snapshot), 10, 64)
		return err
	})
	app.Command("add NUMBER", func(ctx *smrcloud.Context, args []string) (string, error) {
		guard := mutex.Lock(ctx)
		defer guard.Unlock()
		total += number(args[0])
		guard.NotifyAll()
		return fmt.Sprint(total), nil
	})
	app.Command("reach NUMBER", func(ctx *smrcloud.Context, args []string) (string, error) {
		guard := mutex.Lock(ctx)
		defer guard.Unlock()
		guard.WaitWhile(func() bool { return total < number(args[0]) })
		return fmt.Sprint(total), nil
	})
}
