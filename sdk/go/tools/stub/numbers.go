package main

import (
	"encoding/json"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

func declareNumbers(app *smrcloud.Application) {
	floats := smrcloud.NewTable[[]float64](app, "floats")
	amounts := smrcloud.NewTable[map[string][]json.Number](app, "amounts")
	app.Command("store KEY JSON", func(ctx *smrcloud.Context, args []string) (string, error) {
		var list []float64
		if err := json.Unmarshal([]byte(args[1]), &list); err != nil {
			return "", err
		}
		floats.Put(ctx, args[0], list)
		return smrcloud.OK, nil
	})
	app.Command("rewrite KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		list, _ := floats.Get(ctx, args[0])
		floats.Put(ctx, args[0], list)
		return smrcloud.OK, nil
	})
	app.Command("keep KEY NUMBER", func(ctx *smrcloud.Context, args []string) (string, error) {
		amounts.Put(ctx, args[0], map[string][]json.Number{"amount": {json.Number(args[1])}})
		return smrcloud.OK, nil
	})
	app.Command("amount KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		if value, found := amounts.Get(ctx, args[0]); found {
			return value["amount"][0].String(), nil
		}
		return show(nil, false), nil
	})
}
