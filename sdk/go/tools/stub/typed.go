package main

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

type (
	none = struct{}

	Seat struct {
		Row   int64  `json:"row"`
		Label string `json:"label"`
	}
	key struct {
		Key string `json:"key"`
	}
	placing struct {
		key
		Seat Seat `json:"seat"`
	}
	labelling struct {
		key
		Text *string `json:"text"`
	}
	mixture struct {
		Text   string  `json:"text"`
		Number float64 `json:"number"`
		Flag   bool    `json:"flag"`
		Limit  *int64  `json:"limit"`
	}
	timer struct {
		Name  string   `json:"name"`
		Due   int64    `json:"due"`
		Words []string `json:"words"`
	}
	// StubFailure is the value with which the command "fail" panics.
	StubFailure struct{}
)

func newTyped() *smrcloud.Application {
	app := smrcloud.New("stub")
	seats := smrcloud.NewTable[Seat](app, "seats")
	declareArguments(app)
	declareSeats(app, seats)
	declareTimers(app)
	declareScans(app, seats)
	smrcloud.Handle(app, "fail", func(*smrcloud.Context, none) (none, error) { panic(StubFailure{}) })
	return app
}

func declareArguments(app *smrcloud.Application) {
	smrcloud.Handle(app, "triple", func(_ *smrcloud.Context, args struct {
		Count int64 `json:"count"`
	}) (int64, error) {
		return 3 * args.Count, nil
	}).ReadOnly().Describe("Multiplies by three.")
	smrcloud.Handle(app, "mix", func(_ *smrcloud.Context, args mixture) (mixture, error) {
		if args.Limit == nil {
			args.Limit = new(int64(7))
		}
		return args, nil
	})
	smrcloud.Handle(app, "sum [NUMBER...]", func(_ *smrcloud.Context, args struct {
		Numbers []int64 `json:"number"`
	}) (sum int64, _ error) {
		for _, number := range args.Numbers {
			sum += number
		}
		return sum, nil
	})
	smrcloud.Handle(app, "rows", func(_ *smrcloud.Context, args struct {
		Seats []Seat `json:"seats"`
	}) (rows []int64, _ error) {
		for _, seat := range args.Seats {
			rows = append(rows, seat.Row)
		}
		return rows, nil
	})
	smrcloud.Handle(app, "exact", func(_ *smrcloud.Context, args struct {
		Amount json.Number `json:"amount,string"`
	}) (Decimal, error) {
		return Decimal{string(args.Amount)}, nil
	})
	smrcloud.Handle(app, "repeat", func(_ *smrcloud.Context, args struct {
		Text  string `json:"text"`
		Times int    `json:"times"`
	}) (string, error) {
		return strings.Repeat(args.Text, args.Times), nil
	})
}

func declareSeats(app *smrcloud.Application, seats *smrcloud.Table[Seat]) {
	keep := func(ctx *smrcloud.Context, args placing) (none, error) {
		seats.Put(ctx, args.Key, args.Seat)
		return none{}, nil
	}
	smrcloud.Handle(app, "keep", keep)
	smrcloud.Handle(app, "seat", func(ctx *smrcloud.Context, args key) (Seat, error) {
		seat, found := seats.Get(ctx, args.Key)
		if !found {
			return seat, smrcloud.Refusal("no such seat")
		}
		return seat, nil
	}).ReadOnly()
	smrcloud.Handle(app, "place", keep).Private()
	smrcloud.Handle(app, "soon", func(ctx *smrcloud.Context, args placing) (none, error) {
		ctx.SpawnValues("place", args.Key, args.Seat)
		return none{}, nil
	})
	smrcloud.Handle(app, "label", func(ctx *smrcloud.Context, args labelling) (none, error) {
		seats.Put(ctx, args.Key, Seat{Label: *cmp.Or(args.Text, new("nothing"))})
		return none{}, nil
	}).Private()
	smrcloud.Handle(app, "relay", func(ctx *smrcloud.Context, args labelling) (none, error) {
		ctx.SpawnValues("label", args.Key, args.Text)
		ctx.SetTimer(args.Key, time.Millisecond, "label", args.Key+"-timed", args.Text)
		return none{}, nil
	})
}

func declareTimers(app *smrcloud.Application) {
	smrcloud.Handle(app, "timer", func(ctx *smrcloud.Context, args struct {
		Name string `json:"name"`
		Ms   int64  `json:"ms"`
		placing
	}) (none, error) {
		delay := time.Duration(args.Ms) * time.Millisecond
		ctx.SetTimer(args.Name, delay, "place", args.Key, args.Seat)
		return none{}, nil
	})
	smrcloud.Handle(app, "cancel", func(ctx *smrcloud.Context, args struct {
		Name string `json:"name"`
	}) (bool, error) {
		return ctx.CancelTimer(args.Name), nil
	})
	smrcloud.Handle(app, "timers", func(ctx *smrcloud.Context, args struct {
		Prefix string `json:"prefix"`
		Limit  *int   `json:"limit"`
	}) (timers []timer, _ error) {
		limit := -1
		if args.Limit != nil {
			limit = *args.Limit
		}
		for _, found := range ctx.Timers(args.Prefix, limit) {
			timers = append(timers, timer{found.Name, found.Due.UnixMilli(), found.Words})
		}
		return timers, nil
	})
}

func declareScans(app *smrcloud.Application, seats *smrcloud.Table[Seat]) {
	scan := func(ctx *smrcloud.Context, options ...smrcloud.ScanOption) (keys []string, _ error) {
		for _, row := range seats.Scan(ctx, options...) {
			keys = append(keys, row.Key)
		}
		return keys, nil
	}
	smrcloud.Handle(app, "keys", func(ctx *smrcloud.Context, args struct {
		Prefix    string `json:"prefix"`
		Backwards bool   `json:"backwards"`
		Limit     *int   `json:"limit"`
	}) ([]string, error) {
		options := []smrcloud.ScanOption{smrcloud.Prefix(args.Prefix)}
		if args.Backwards {
			options = append(options, smrcloud.Backward())
		}
		if args.Limit != nil {
			options = append(options, smrcloud.Limit(*args.Limit))
		}
		return scan(ctx, options...)
	}).ReadOnly()
	smrcloud.Handle(app, "back", func(ctx *smrcloud.Context, args struct {
		Start string `json:"start"`
		End   string `json:"end"`
	}) ([]string, error) {
		return scan(ctx, smrcloud.From(args.Start), smrcloud.Before(args.End), smrcloud.Backward())
	}).ReadOnly()
}
