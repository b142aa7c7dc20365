package main

import (
	"fmt"
	"log"
	"maps"
	"slices"
	"sort"
	"strings"

	smrcloud "github.com/smrcloud/smrcloud/sdk/go"
)

func ordered(ctx *smrcloud.Context, m, other map[string]int, seen map[int]bool) error {
	var keys []string
	sum, best, found := 0, 0, false
	for key, count := range m {
		log.Print(key)
		if count < ctx.Now() {
			delete(m, key)
			continue
		}
		if count > best {
			best = count
		}
		keys = append(keys, key)
		other[key] = other[key] + count
		seen[count] = true
		sum += count
	}
	sort.Strings(keys)
	for count := range maps.Values(m) {
		if count == 0 {
			found = true
			break
		}
	}
	for _, count := range m {
		if count < 0 {
			return fmt.Errorf("a count is negative")
		}
	}
	counts := slices.Collect(maps.Values(m))
	slices.Sort(counts)
	keep(keys, sum, best, found, counts, slices.Sorted(maps.Keys(m)))
	return nil
}

func unordered[M ~map[string]int](ctx *smrcloud.Context, m M, ids map[string]string, names map[int]string) error {
	var keys []string
	var text strings.Builder
	sum, next, winner := 0.0, 0, ""
	for key := range m { // want order
		keys = append(keys, key)
	}
	keep(keys[0])
	sort.Strings(keys)
	for _, count := range m { // want order
		sum += 1 / float64(count)
	}
	for key := range m { // want order
		m[key] = next
		next++
	}
	for key := range m { // want order
		ids[key] = ctx.NewID()
	}
	for key, count := range m { // want order
		names[count] = key
	}
	for key, count := range m { // want order
		if count > next {
			next, winner = count, key
		}
	}
	for key := range m { // want order
		_, _ = text.WriteString(key)
	}
	for key := range m { // want order
		delete(m, key)
		break
	}
	for key, count := range m { // want order
		if count < 0 {
			return fmt.Errorf("%s is negative", key)
		}
	}
	keep(sum, winner, slices.Collect(maps.Keys(m))) // want maps.Keys
	return nil
}

type team struct {
	names []string
	size  int
}

func nested(_ *smrcloud.Context, m map[string][]int, teams map[int]*team, own map[string]*team) (sum int) {
	for _, counts := range m {
		for _, count := range counts {
			if count == 0 {
				break
			}
			sum += count
		}
	}
	for key, counts := range m {
		shared, single, fresh := teams[len(counts)], own[key], &team{}
		shared.size++
		single.names = append(single.names, key)
		fresh.names = []string{key}
	}
	for key, counts := range m { // want order
		shared := teams[len(counts)]
		shared.names = append(shared.names, key)
	}
	return sum
}
