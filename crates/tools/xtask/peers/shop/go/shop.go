// The shop on SMRCloud.
package main

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

type Item struct {
	Price int `json:"price"`
	Stock int `json:"stock"`
}

type Basket struct {
	Customer int   `json:"customer"`
	Items    []int `json:"items"`
}

type Order struct {
	Basket
	Total int `json:"total"`
}

type Deposit struct {
	Customer int `json:"customer"`
	Cents    int `json:"cents"`
}

type Page struct {
	Number int `json:"page"`
}

const noItem = smrcloud.Refusal("an item does not exist")

var (
	app          = smrcloud.NewAtomic("shop")
	balances     = smrcloud.NewTable[int](app, "balances")
	stock        = smrcloud.NewTable[Item](app, "stock")
	orders       = smrcloud.NewTable[Order](app, "orders")
	numbers      = smrcloud.NewCounter(app, "numbers")
	quickNumbers = smrcloud.NewSequence(app, "quick_numbers")
)

func main() {
	smrcloud.Handle(app, "fill", fill)
	smrcloud.Handle(app, "deposit", deposit)
	smrcloud.Handle(app, "order", order)
	smrcloud.Handle(app, "quick_order", quickOrder)
	smrcloud.Handle(app, "browse", browse).ReadOnly()
	app.Run()
}

func fill(ctx *smrcloud.Context, page Page) (struct{}, error) {
	for offset := range 100 {
		stock.Put(ctx, key(page.Number*100+offset), Item{Price: offset%50 + 1, Stock: 1e9})
	}
	return struct{}{}, nil
}

func deposit(ctx *smrcloud.Context, deposit Deposit) (int, error) {
	return credit(ctx, deposit.Customer, deposit.Cents), nil
}

func order(ctx *smrcloud.Context, basket Basket) (int64, error) {
	total := 0
	for _, item := range slices.Sorted(slices.Values(basket.Items)) {
		entry, found := stock.Get(ctx, key(item))
		if !found {
			return 0, noItem
		}
		total += take(ctx, key(item), entry, 1)
	}
	credit(ctx, basket.Customer, -total)
	number, _ := numbers.Add(ctx, 1)
	orders.Put(ctx, fmt.Sprint(number), Order{basket, total})
	return number, nil
}

func quickOrder(ctx *smrcloud.Context, basket Basket) (int64, error) {
	counts, total := map[string]int{}, 0
	for _, item := range basket.Items {
		counts[key(item)]++
	}
	keys := slices.Sorted(maps.Keys(counts))
	entries, found := stock.GetMany(ctx, keys...)
	if slices.Contains(found, false) {
		return 0, noItem
	}
	for index, key := range keys {
		total += take(ctx, key, entries[index], counts[key])
	}
	credit(ctx, basket.Customer, -total)
	number := quickNumbers.Next(ctx)
	orders.Put(ctx, fmt.Sprint("q", number), Order{basket, total})
	return number, nil
}

func browse(ctx *smrcloud.Context, page Page) ([]Item, error) {
	var items []Item
	for _, row := range stock.Scan(ctx, smrcloud.Prefix(fmt.Sprintf("%09d", page.Number))) {
		items = append(items, row.Value)
	}
	return items, nil
}

func key(item int) string {
	return fmt.Sprintf("%010d", item)
}

// take lowers the stock of an item, and returns the cost.
func take(ctx *smrcloud.Context, key string, entry Item, count int) int {
	entry.Stock -= count
	stock.Put(ctx, key, entry)
	return entry.Price * count
}

func credit(ctx *smrcloud.Context, customer, cents int) int {
	balance, _ := balances.Get(ctx, strconv.Itoa(customer))
	balances.Put(ctx, strconv.Itoa(customer), balance+cents)
	return balance + cents
}
