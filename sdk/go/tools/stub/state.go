package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

func declareUnlocked(app *smrcloud.Application, items *smrcloud.Table[[]byte]) {
	app.ReadOnlyCommand("get KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		return show(items.Get(ctx, args[0])), nil
	})
	app.Command("put KEY VALUE", func(ctx *smrcloud.Context, args []string) (string, error) {
		items.Put(ctx, args[0], []byte(args[1]))
		return smrcloud.OK, nil
	})
	app.FreeingCommand("delete KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		items.Delete(ctx, args[0])
		return smrcloud.OK, nil
	})
	app.Command("fill KEY BYTES", func(ctx *smrcloud.Context, args []string) (string, error) {
		items.Put(ctx, args[0], bytes.Repeat([]byte("x"), int(number(args[1]))))
		return smrcloud.OK, nil
	})
	app.Command("size KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		value, found := items.Get(ctx, args[0])
		return show(fmt.Append(nil, len(value)), found), nil
	})
	app.Command("scan START [END] [LIMIT]", func(ctx *smrcloud.Context, args []string) (string, error) {
		options := []smrcloud.ScanOption{smrcloud.From(args[0])}
		if len(args) > 1 {
			options = append(options, smrcloud.Before(args[1]))
		}
		if len(args) > 2 {
			options = append(options, smrcloud.Limit(int(number(args[2]))))
		}
		var pairs []string
		for _, row := range items.Scan(ctx, options...) {
			pairs = append(pairs, row.Key+"="+string(row.Value))
		}
		return strings.Join(pairs, ","), nil
	})
}

func declareLocked(app *smrcloud.Application, items *smrcloud.Table[[]byte]) {
	others := smrcloud.NewBytesTable(app, "others")
	appendText := func(ctx *smrcloud.Context, args []string) (string, error) {
		entry := items.Lock(ctx, args[0])
		defer entry.Unlock()
		value, _ := entry.Get()
		entry.Set(append(value, args[1]...))
		return show(entry.Get()), nil
	}
	app.Command("append KEY TEXT", appendText)
	app.Command("pause KEY MS", func(ctx *smrcloud.Context, args []string) (string, error) {
		appendText(ctx, []string{args[0], "<"})
		time.Sleep(milliseconds(args[1]))
		appendText(ctx, []string{args[0], ">"})
		return smrcloud.OK, nil
	})
	app.Command("swap KEY OTHER", func(ctx *smrcloud.Context, args []string) (string, error) {
		entries, lock := items.LockEach(ctx, args...)
		defer lock.Unlock()
		first, hasFirst := entries[0].Get()
		second, hasSecond := entries[1].Get()
		setOrDelete(entries[0], second, hasSecond)
		setOrDelete(entries[1], first, hasFirst)
		return smrcloud.OK, nil
	})
	app.Command("through [KEY...]", func(ctx *smrcloud.Context, args []string) (string, error) {
		entries, lock := items.LockEach(ctx, args...)
		defer lock.Unlock()
		var seen []string
		for i, key := range args {
			items.Put(ctx, key, []byte(key))
			seen = append(seen, show(entries[i].Get()))
			items.Delete(ctx, key)
			seen = append(seen, show(entries[i].Get()))
		}
		return strings.Join(seen, ","), nil
	})
	app.Command("many LOCK [KEY...]", func(ctx *smrcloud.Context, args []string) (string, error) {
		switch args[0] {
		case "key":
			defer items.Lock(ctx, args[1]).Unlock()
		case "all":
			defer items.LockAll(ctx).Unlock()
		}
		values, found := items.GetMany(ctx, args[1:]...)
		if args[0] == "none" {
			items.LockAll(ctx).Unlock()
		}
		seen := make([]string, len(values))
		for i, value := range values {
			seen[i] = show(value, found[i])
		}
		return strings.Join(seen, ","), nil
	})
	app.Command("copy KEY", func(ctx *smrcloud.Context, args []string) (string, error) {
		entry := items.Lock(ctx, args[0])
		defer entry.Unlock()
		other := others.Lock(ctx, args[0])
		defer other.Unlock()
		earlier := show(other.Get())
		if value, found := entry.Get(); found {
			other.Set(value)
		}
		return earlier, nil
	})
	app.Command("spinlock KEY TIMES", func(ctx *smrcloud.Context, args []string) (string, error) {
		for range number(args[1]) {
			items.Lock(ctx, args[0]).Unlock()
		}
		return smrcloud.OK, nil
	})
	app.Command("clear", func(ctx *smrcloud.Context, _ []string) (string, error) {
		defer items.LockAll(ctx).Unlock()
		rows := items.Scan(ctx)
		for _, row := range rows {
			items.Delete(ctx, row.Key)
		}
		return fmt.Sprint(len(rows)), nil
	})
}

func declareWaits(app *smrcloud.Application, items *smrcloud.Table[[]byte]) {
	app.Command("give KEY VALUE", func(ctx *smrcloud.Context, args []string) (string, error) {
		entry := items.Lock(ctx, args[0])
		defer entry.Unlock()
		entry.Set([]byte(args[1]))
		entry.NotifyAll()
		return smrcloud.OK, nil
	})
	app.Command("take KEY [MS]", func(ctx *smrcloud.Context, args []string) (string, error) {
		entry := items.Lock(ctx, args[0])
		defer entry.Unlock()
		missing := func(_ []byte, found bool) bool { return !found }
		if len(args) == 1 {
			entry.WaitWhile(missing)
		} else if !entry.WaitWhileFor(milliseconds(args[1]), missing) {
			return "late", nil
		}
		value := show(entry.Get())
		entry.Delete()
		return value, nil
	})
}

func declareValues(app *smrcloud.Application) {
	documents := smrcloud.NewTable[any](app, "documents")
	note := smrcloud.NewCell[any](app, "note", "empty")
	visits := smrcloud.NewCounter(app, "visits")
	app.Command("store KEY JSON", func(ctx *smrcloud.Context, args []string) (string, error) {
		var document any
		if err := json.Unmarshal([]byte(args[1]), &document); err != nil {
			return "", err
		}
		documents.Put(ctx, args[0], document)
		return smrcloud.OK, nil
	})
	app.Command("field KEY NAME", func(ctx *smrcloud.Context, args []string) (string, error) {
		document, _ := documents.Get(ctx, args[0])
		object, _ := document.(map[string]any)
		text, found := object[args[1]].(string)
		return show([]byte(text), found), nil
	})
	app.Command("note TEXT", func(ctx *smrcloud.Context, args []string) (string, error) {
		entry := note.Lock(ctx)
		defer entry.Unlock()
		earlier := entry.Get()
		entry.Set(args[0])
		return fmt.Sprint(earlier), nil
	})
	app.Command("reset", func(ctx *smrcloud.Context, _ []string) (string, error) {
		entry := note.Lock(ctx)
		defer entry.Unlock()
		note.Set(ctx, nil)
		seen := []any{entry.Get(), note.Get(ctx)}
		entry.Delete()
		text, err := json.Marshal(append(seen, entry.Get(), note.Get(ctx)))
		return string(text), err
	})
	app.Command("count NUMBER", func(ctx *smrcloud.Context, args []string) (string, error) {
		if count, ok := visits.Add(ctx, number(args[0])); ok {
			return fmt.Sprint(count), nil
		}
		return "out of range", nil
	})
}

func setOrDelete(entry *smrcloud.Entry[[]byte], value []byte, found bool) {
	if found {
		entry.Set(value)
	} else {
		entry.Delete()
	}
}
