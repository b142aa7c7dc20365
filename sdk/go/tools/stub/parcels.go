package main

import (
	"cmp"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

type (
	// Decimal stands for the type of a library.
	Decimal struct{ digits string }
	Parcel  struct {
		Weight int64    `json:"weight,omitempty"`
		Price  *Decimal `json:"price"`
		Label  []byte   `json:"label"`
	}
)

func (d Decimal) MarshalText() ([]byte, error) { return []byte(cmp.Or(d.digits, "0")), nil }

func (d *Decimal) UnmarshalText(text []byte) error {
	d.digits = string(text)
	return nil
}

func declareParcels(app *smrcloud.Application) {
	parcels := smrcloud.NewTable[Parcel](app, "parcels")
	byWeight, byLabel := parcels.Index("by_weight", "weight", "price"), parcels.Index("by_label", "label")
	smrcloud.Handle(app, "parcel", func(ctx *smrcloud.Context, args struct {
		key
		Weight int64    `json:"weight"`
		Label  []byte   `json:"label"`
		Price  *Decimal `json:"price"`
	}) (none, error) {
		parcels.Put(ctx, args.Key, Parcel{args.Weight, args.Price, args.Label})
		return none{}, nil
	})
	app.Command("forward KEY OTHER", func(ctx *smrcloud.Context, args []string) (string, error) {
		parcel, _ := parcels.Get(ctx, args[0])
		ctx.SpawnValues("parcel", args[1], parcel.Weight, parcel.Label, parcel.Price)
		return smrcloud.OK, nil
	})
	smrcloud.Handle(app, "label", func(ctx *smrcloud.Context, args key) ([]byte, error) {
		parcel, _ := parcels.Get(ctx, args.Key)
		return parcel.Label, nil
	}).ReadOnly()
	smrcloud.Handle(app, "price", func(ctx *smrcloud.Context, args key) (*Decimal, error) {
		parcel, _ := parcels.Get(ctx, args.Key)
		return parcel.Price, nil
	}).ReadOnly()
	smrcloud.Handle(app, "weighing", func(ctx *smrcloud.Context, args struct{ Weight int64 }) ([][]string, error) {
		all, unpriced := byWeight.Get(ctx, args.Weight), byWeight.Get(ctx, args.Weight, nil)
		priced := byWeight.Where(args.Weight).From(nil).Page(ctx, nil).Rows
		return [][]string{matchedKeys(all), matchedKeys(unpriced), matchedKeys(priced)}, nil
	}).ReadOnly()
	smrcloud.Handle(app, "labelled", func(ctx *smrcloud.Context, args struct {
		Label []byte `json:"label"`
	}) ([]string, error) {
		return matchedKeys(byLabel.Get(ctx, args.Label)), nil
	}).ReadOnly()
}
