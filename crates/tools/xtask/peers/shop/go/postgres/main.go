// The shop on PostgreSQL, with net/http and pgx.
package main

import (
	"context"
	"encoding/json"
	"log"
	"net"
	"net/http"
	"os"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	credit = "update balances set cents = cents + $2 where id = $1 returning cents"
	take   = "update stock set stock = stock - 1 where id = $1 returning price"
	insert = "insert into orders values (default, $1, $2, $3) returning id"
	list   = "select price, stock from stock where id >= $1 order by id limit 10"
)

type Item struct {
	Price int `json:"price"`
	Stock int `json:"stock"`
}

type Basket struct {
	Customer int
	Items    []int
}

type shop struct{ pool *pgxpool.Pool }

func main() {
	pool, err := pgxpool.New(context.Background(), os.Getenv("DATABASE_URL")+"?pool_max_conns=16")
	if err != nil {
		log.Fatal(err)
	}
	handle("deposit", shop{pool}.deposit)
	handle("order", shop{pool}.order)
	handle("browse", shop{pool}.browse)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	log.Printf("http://%s", listener.Addr())
	log.Fatal(http.Serve(listener, nil))
}

func (s shop) deposit(ctx context.Context, deposit struct{ Customer, Cents int }) (balance int, err error) {
	err = s.pool.QueryRow(ctx, credit, deposit.Customer, deposit.Cents).Scan(&balance)
	return balance, err
}

func (s shop) order(ctx context.Context, basket Basket) (number int, err error) {
	err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		var price, total int
		for _, item := range slices.Sorted(slices.Values(basket.Items)) {
			if err := tx.QueryRow(ctx, take, item).Scan(&price); err != nil {
				return err
			}
			total += price
		}
		if _, err := tx.Exec(ctx, credit, basket.Customer, -total); err != nil {
			return err
		}
		return tx.QueryRow(ctx, insert, basket.Customer, basket.Items, total).Scan(&number)
	})
	return number, err
}

func (s shop) browse(ctx context.Context, wanted struct{ Page int }) ([]Item, error) {
	rows, err := s.pool.Query(ctx, list, wanted.Page*10)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, pgx.RowToStructByPos[Item])
}

func handle[In, Out any](verb string, handler func(context.Context, In) (Out, error)) {
	http.HandleFunc("POST /v1/commands/"+verb, func(w http.ResponseWriter, r *http.Request) {
		var in In
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		// A cancelled query closes its connection, so the end of each round would empty the pool.
		out, err := handler(context.WithoutCancel(r.Context()), in)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(out)
	})
}
