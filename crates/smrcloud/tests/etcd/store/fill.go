package store

import (
	"fmt"
	"slices"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Numbered returns a key of Fill. The keys have the order of their numbers.
func Numbered(prefix string, number int) string { return fmt.Sprintf("%s%07d", prefix, number) }

// Fill puts so many keys. It nests transactions, since etcd allows one only 128 operations of its own.
func Fill(t testing.TB, client *clientv3.Client, prefix string, keys int, value string, options ...clientv3.OpOption) {
	t.Helper()
	step := 1 + 200_000/(100+len(value))
	for first := 0; first < keys; first += step {
		var puts, nested []clientv3.Op
		for n := first; n < min(first+step, keys); n++ {
			puts = append(puts, clientv3.OpPut(Numbered(prefix, n), value, options...))
		}
		for some := range slices.Chunk(puts, 100) {
			nested = append(nested, clientv3.OpTxn(nil, some, nil))
		}
		_, err := client.Txn(Context(t)).Then(nested...).Commit()
		Check(t, err)
	}
}
