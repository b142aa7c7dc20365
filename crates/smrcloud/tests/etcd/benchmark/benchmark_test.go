// Package benchmark runs etcd's own benchmark against three members of etcd and the store under test, in turn.
package benchmark

import (
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdsuites/store"
)

var (
	rounds   = flag.Int("rounds", 5, "rounds of each workload and store")
	requests = flag.Int("requests", 50_000, "requests in a round of put or range; watch has a hundredth of them")
	objects  = flag.Int("objects", 20_000, "values of 5 kB in a whole list")
)

// A sample has one number for each of the units.
var units = [...]string{"requests/s", "median ms", "p99 ms", "server CPU µs/request"}

type sample [len(units)]float64

func BenchmarkPut(b *testing.B) {
	compareByTool(b, *requests, "put --clients=256 --conns=16 --key-size=16 --val-size=256 --key-space-size=100000 --total=")
}

func BenchmarkRange(b *testing.B) {
	compareByTool(b, *requests, "range key --clients=256 --conns=16 --consistency=l --total=")
}

// The tool measures from the reply of a put to its event, and counts an earlier event as 0. A request is a
// put with its 100 events.
func BenchmarkWatchLatency(b *testing.B) {
	compareByTool(b, *requests/100, "watch-latency --streams=10 --watchers-per-stream=10 --put-rate=100 --put-total=")
}

// A request is a whole list, as Kubernetes reads it at its start.
func BenchmarkList(b *testing.B) { compareLists(b, "first") }

// The gateway keeps a list that is repeated. A hundredth of the values change before each, which counts too.
func BenchmarkRelist(b *testing.B) { compareLists(b, "repeated") }

func compareLists(b *testing.B, kind string) {
	const lists = 10
	value := make([]byte, 5000)
	rand.Read(value)
	compare(b, fmt.Sprintf("%s list of %d values of 5 kB", kind, *objects), func(b *testing.B, s store.Store) sample {
		client, pids := store.Client(b, s), s.Pids()
		store.Fill(b, client, "/pods/", *objects, string(value))
		end := "/pods0"
		list := func() (ms float64) {
			if kind == "first" {
				end += "0"
			} else {
				store.Fill(b, client, "/pods/", *objects/100, string(value))
			}
			start := time.Now()
			response, err := client.Get(store.Context(b), "/pods/", clientv3.WithRange(end))
			store.Check(b, err)
			if len(response.Kvs) != *objects {
				b.Fatalf("the list has %d keys", len(response.Kvs))
			}
			return 1e3 * time.Since(start).Seconds()
		}
		// Each member of etcd gets its first list, and the work that the writes have left finishes.
		for range 3 {
			list()
		}
		before, start := processorSeconds(b, pids), time.Now()
		var ms []float64
		for range lists {
			ms = append(ms, list())
		}
		slices.Sort(ms)
		used := processorSeconds(b, pids) - before
		return sample{lists / time.Since(start).Seconds(), ms[lists/2], ms[lists-1], 1e6 * used / lists}
	})
}

func compareByTool(b *testing.B, total int, workload string) {
	tool := store.Tool(b, "v3/tools/benchmark")
	compare(b, fmt.Sprint(workload, total), func(b *testing.B, s store.Store) sample { return runTool(b, s, tool, total, workload) })
}

// compare gives each round fresh stores, of which only one runs at a time.
func compare(b *testing.B, title string, measure func(*testing.B, store.Store) sample) {
	var samples [2][]sample
	for round := range *rounds {
		for turn := range 2 {
			side := (round + turn) % 2
			b.Run([]string{"reference", store.UnderTest()}[side], func(b *testing.B) {
				start := []func(testing.TB, store.Options) store.Store{store.Etcd, store.Fresh}[side]
				s := start(b, store.Options{Replicated: true, Unsupervised: true})
				result := measure(b, s)
				samples[side] = append(samples[side], result)
				b.ReportMetric(0, "ns/op")
				for i, unit := range units {
					b.ReportMetric(result[i], strings.ReplaceAll(unit, " ", "-"))
				}
			})
		}
	}
	if b.Failed() {
		return
	}
	fmt.Printf("\n%s\n%-24s %12s %12s %8s\n", title, fmt.Sprint("median of ", *rounds), "reference", store.UnderTest(), "ratio")
	for i, unit := range units {
		reference, subject := median(samples[0], i), median(samples[1], i)
		fmt.Printf("%-24s %12.2f %12.2f %8.2f\n", unit, reference, subject, subject/reference)
	}
}

func runTool(b *testing.B, s store.Store, tool string, total int, workload string) sample {
	_, err := store.Client(b, s).Put(store.Context(b), "key", strings.Repeat("v", 256))
	store.Check(b, err)
	words := append(strings.Fields(fmt.Sprint(workload, total)), "--precise", "--endpoints", strings.Join(s.Endpoints(), ","))
	pids := s.Pids()
	before := processorSeconds(b, pids)
	output := store.Run(b, exec.Command(tool, words...))
	used := processorSeconds(b, pids) - before
	if strings.Contains(output, "Error distribution") {
		b.Fatalf("requests failed:\n%s", output)
	}
	// watch-latency prints a summary of the puts, and then one of the events.
	first := func(label, text string) float64 {
		match := regexp.MustCompile(label + `\s+([0-9.e+-]+)`).FindStringSubmatch(text)
		if match == nil {
			b.Fatalf("the output lacks %q:\n%s", label, output)
		}
		return parse(b, match[1])
	}
	last := output[max(0, strings.LastIndex(output, "Summary:")):]
	return sample{first("Requests/sec:", output), 1e3 * first("50% in", last), 1e3 * first("99% in", last), 1e6 * used / float64(total)}
}

// processorSeconds adds utime and stime of proc_pid_stat(5), which count hundredths of a second.
func processorSeconds(b *testing.B, pids []int) (seconds float64) {
	for _, pid := range pids {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		store.Check(b, err)
		fields := strings.Fields(string(stat[strings.LastIndex(string(stat), ")")+1:]))
		seconds += (parse(b, fields[11]) + parse(b, fields[12])) / 100
	}
	return seconds
}

func parse(b *testing.B, text string) float64 {
	number, err := strconv.ParseFloat(text, 64)
	store.Check(b, err)
	return number
}

func median(samples []sample, unit int) float64 {
	var values []float64
	for _, s := range samples {
		values = append(values, s[unit])
	}
	slices.Sort(values)
	return (values[(len(values)-1)/2] + values[len(values)/2]) / 2
}
