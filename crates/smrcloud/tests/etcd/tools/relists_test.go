package tools

import (
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdsuites/store"
)

// The gateway keeps no list that has a limit, so that one is the model.
func TestARepeatedListHasEachChange(t *testing.T) {
	client, prefix := store.Client(t, store.Fresh(t, store.Options{})), clientv3.WithPrefix()
	key := func(n int) string { return store.Numbered("list/", n) }
	store.Fill(t, client, "list/", 220, text(20_000))
	first := put(t, client, "other", "v")
	isSame := func(a, b *mvccpb.KeyValue) bool {
		return a.ModRevision == b.ModRevision && slices.Equal(a.Key, b.Key) && slices.Equal(a.Value, b.Value)
	}
	compare := func(revision int64, ops ...clientv3.Op) {
		t.Helper()
		for _, op := range ops {
			_, err := client.Do(store.Context(t), op)
			store.Check(t, err)
		}
		list := get(t, client, "list/", prefix, clientv3.WithRev(revision))
		model := get(t, client, "list/", prefix, clientv3.WithRev(revision), clientv3.WithLimit(9999))
		requireEqual(t, slices.EqualFunc(list.Kvs, model.Kvs, isSame), true)
		requireEqual(t, list.Count, model.Count)
	}
	compare(0)
	compare(0)
	compare(first+2, clientv3.OpPut(key(50), "a"), clientv3.OpDelete(key(51)), clientv3.OpPut(key(50), "b"))
	compare(0, clientv3.OpPut(key(51), text(300_000)), clientv3.OpPut("other", "w"), clientv3.OpDelete(key(52)))
	compare(first)
	store.Fill(t, client, "list/x", 1100, "v")
	compare(0)
	compare(0, clientv3.OpDelete("list/x", prefix))
}
