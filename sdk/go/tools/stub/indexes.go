package main

import (
	"encoding/json"
	"time"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

type (
	Order struct {
		Customer string  `json:"customer"`
		Number   int64   `json:"number"`
		Code     *string `json:"code"`
	}
	Visit struct {
		At time.Time `json:"at"`
	}
	walking struct {
		Backwards bool `json:"backwards"`
		Limit     int  `json:"limit"`
	}
	prefixed struct {
		walking
		Prefix string `json:"prefix"`
	}
	orderBook struct {
		orders             *smrcloud.Table[Order]
		byCustomer, byCode *smrcloud.Index[Order]
	}
)

const noOrder = smrcloud.Refusal("no such order")

func newIndexes() *smrcloud.Application {
	app := smrcloud.New("stub")
	orders := smrcloud.NewTable[Order](app, "orders")
	book := orderBook{orders, orders.Index("by_customer", "customer", "number"), orders.UniqueIndex("by_code", "code")}
	book.declareWrites(app)
	book.declareLookUps(app)
	book.declareWalks(app)
	declareDocuments(app)
	declareVisits(app)
	declareParcels(app)
	smrcloud.NewStream[string](app, "log", smrcloud.StreamOptions{Readable: true, DropsUnacknowledged: true}).MaxAge(24 * time.Hour)
	return app
}

func (b orderBook) declareWrites(app *smrcloud.Application) {
	smrcloud.Handle(app, "order", func(ctx *smrcloud.Context, args struct {
		key
		Order
	}) (none, error) {
		b.orders.Put(ctx, args.Key, args.Order)
		return none{}, nil
	})
	app.Command("drop KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		b.orders.Delete(ctx, args[0])
		return smrcloud.OK, nil
	})
	app.Command("swap KEY OTHER", func(ctx *smrcloud.Context, args []string) (string, error) {
		both, found := b.orders.GetMany(ctx, args...)
		if !found[0] || !found[1] {
			return "", noOrder
		}
		both[0].Code, both[1].Code = both[1].Code, both[0].Code
		b.orders.Put(ctx, args[0], both[0])
		b.byCode.Get(ctx)
		b.orders.Put(ctx, args[1], both[1])
		return smrcloud.OK, nil
	})
	app.Command("move KEY CUSTOMER", func(ctx *smrcloud.Context, args []string) (string, error) {
		entry := b.orders.Lock(ctx, args[0])
		defer entry.Unlock()
		order, found := entry.Get()
		if !found {
			return "", noOrder
		}
		order.Customer = args[1]
		entry.Set(order)
		return showKeys(b.byCustomer.Get(ctx, args[1]))
	})
}

func (b orderBook) declareLookUps(app *smrcloud.Application) {
	app.ReadOnlyCommand("owner CODE", func(ctx *smrcloud.Context, args []string) (string, error) {
		row, found := b.byCode.Where(args[0]).First(ctx)
		return show([]byte(row.Key), found), nil
	})
	app.ReadOnlyCommand("exactly CUSTOMER NUMBER", func(ctx *smrcloud.Context, args []string) (string, error) {
		return showKeys(b.byCustomer.Get(ctx, args[0], number(args[1])))
	})
	smrcloud.Handle(app, "page", func(ctx *smrcloud.Context, args struct {
		Backwards bool    `json:"backwards"`
		Customer  string  `json:"customer"`
		Cursor    *string `json:"cursor"`
	}) (smrcloud.Page[Order], error) {
		return walking{args.Backwards, 1}.of(b.byCustomer.Where(args.Customer)).Page(ctx, args.Cursor), nil
	}).ReadOnly()
	smrcloud.Handle(app, "rows", func(ctx *smrcloud.Context, args struct {
		Cursor *string `json:"cursor"`
	}) (smrcloud.Page[Order], error) {
		return b.orders.Page(ctx, args.Cursor, smrcloud.Limit(1)), nil
	}).ReadOnly()
}

func (b orderBook) declareWalks(app *smrcloud.Application) {
	smrcloud.Handle(app, "between", func(ctx *smrcloud.Context, args struct {
		walking
		Customer string `json:"customer"`
		Start    *int64 `json:"start"`
		End      *int64 `json:"end"`
	}) ([][]string, error) {
		return walk(ctx, args.of(b.byCustomer.Where(args.Customer).From(args.Start).Before(args.End)).Page), nil
	}).ReadOnly()
	smrcloud.Handle(app, "names", func(ctx *smrcloud.Context, args prefixed) ([][]string, error) {
		return walk(ctx, args.of(b.byCustomer.Where().Prefix(args.Prefix)).Page), nil
	}).ReadOnly()
	smrcloud.Handle(app, "keys", func(ctx *smrcloud.Context, args prefixed) ([][]string, error) {
		options := []smrcloud.ScanOption{smrcloud.Prefix(args.Prefix), smrcloud.Limit(args.Limit)}
		if args.Backwards {
			options = append(options, smrcloud.Backward())
		}
		return walk(ctx, func(ctx *smrcloud.Context, cursor *string) smrcloud.Page[Order] {
			return b.orders.Page(ctx, cursor, options...)
		}), nil
	}).ReadOnly()
}

func declareDocuments(app *smrcloud.Application) {
	documents := smrcloud.NewTable[json.RawMessage](app, "documents")
	byValue := documents.Index("by_value", "in.a/b")
	app.Command("store KEY JSON", func(ctx *smrcloud.Context, args []string) (string, error) {
		documents.Put(ctx, args[0], json.RawMessage(args[1]))
		return smrcloud.OK, nil
	})
	app.ReadOnlyCommand("values [START] [END]", func(ctx *smrcloud.Context, args []string) (string, error) {
		args = append(args, "null", "null")
		query := byValue.Where().From(json.RawMessage(args[0])).Before(json.RawMessage(args[1]))
		return showKeys(query.Page(ctx, nil).Rows)
	})
	app.ReadOnlyCommand("equal JSON", func(ctx *smrcloud.Context, args []string) (string, error) {
		return showKeys(byValue.Get(ctx, json.RawMessage(args[0])))
	})
}

func declareVisits(app *smrcloud.Application) {
	visits := smrcloud.NewTable[Visit](app, "visits")
	byTime := visits.Index("by_time", "at")
	smrcloud.Handle(app, "visit", func(ctx *smrcloud.Context, args struct {
		key
		Visit
	}) (none, error) {
		visits.Put(ctx, args.Key, args.Visit)
		return none{}, nil
	})
	smrcloud.Handle(app, "during", func(ctx *smrcloud.Context, args struct {
		Start time.Time `json:"start"`
		End   time.Time `json:"end"`
	}) ([]string, error) {
		return matchedKeys(byTime.Where().From(args.Start).Before(args.End).Page(ctx, nil).Rows), nil
	}).ReadOnly()
}

func (w walking) of(query smrcloud.Query[Order]) smrcloud.Query[Order] {
	if w.Backwards {
		query = query.Backward()
	}
	return query.Limit(w.Limit)
}

func walk(ctx *smrcloud.Context, query func(*smrcloud.Context, *string) smrcloud.Page[Order]) (pages [][]string) {
	for page := query(ctx, nil); ; page = query(ctx, page.Cursor) {
		pages = append(pages, matchedKeys(page.Rows))
		if page.Cursor == nil {
			return pages
		}
	}
}

func matchedKeys[V any](rows []smrcloud.Match[V]) []string {
	keys := make([]string, len(rows))
	for i, row := range rows {
		keys[i] = row.Key
	}
	return keys
}

func showKeys[V any](rows []smrcloud.Match[V]) (string, error) {
	encoded, err := json.Marshal(matchedKeys(rows))
	return string(encoded), err
}
