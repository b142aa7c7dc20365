package main

import (
	secret "crypto/rand"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"time"

	"app/store"
	"example.com/library"
	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

var started = time.Now() // want ctx.Now

type row struct{ At time.Time }

type dice struct{}

func (dice) Next() int { return rand.IntN(6) } // want ctx.RandomBelow

func main() {
	app := new(smrcloud.Application)
	rows := store.New(dice{}, time.Now)             // want ctx.Now
	token := func() string { return secret.Text() } // want secret
	app.Command(func(ctx *smrcloud.Context) any { return []any{rows.Add(ctx), token(), started} })
	app.Memory(func() any { return os.Getpid() }, nil) // want argument
	go retry(func() { keep(row{At: time.Now()}) })
}

func mistakes(_ *smrcloud.Context, a, b chan int) {
	keep(store.Stamp[int]()) // want time.Now at app/store/store.go:26
	keep(library.Token())    // want library.Token, which uses rand.Reader
	go keep()                // want goroutine
	select {                 // want select
	case <-a:
	case <-b:
	}
	now := time.Now() // want ctx.Now
	log.Print(now)
	keep(now)
	id := make([]byte, 8)
	if _, err := secret.Read(id); err != nil { // want secret
		log.Print(err)
	}
	keep(time.Now()) //smrvet:ignore only this line
	keep(time.Now()) // want ctx.Now
}

func harmless(_ *smrcloud.Context, given row) {
	start := time.Now()
	defer func() { note(time.Since(start)) }()
	if took := time.Since(start); took > time.Second {
		fmt.Fprintln(os.Stderr, took)
	}
	retry(library.Parallel)
	keep(given.At.After(time.Unix(0, 0)), rand.New(rand.NewPCG(1, 2)).IntN(6))
	//smrvet:ignore the next line
	keep(time.Now())
}

func note(took time.Duration) { log.Print(time.Now(), took) }
func retry(work func())       { work() }
func keep(...any)             {}

type job struct{ now func() time.Time }

var jobs = []*job{{time.Now}} // want ctx.Now

func indirect(*smrcloud.Context) { keep(jobs[0].now(), dice.Next(dice{})) }
