package tools

import (
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdsuites/store"
)

func TestARestoreRaisesTheRevisionAndCancelsWatches(t *testing.T) {
	s := store.Fresh(t, store.Options{})
	client := store.Client(t, s)
	saved := put(t, client, "key", "saved")
	restore := s.Backup()
	watch := client.Watch(store.Context(t), "key", clientv3.WithRev(saved+1))
	lost := put(t, client, "key", "lost")
	requireEqual(t, len((<-watch).Events), 1)
	restore()

	cancellation := <-watch
	requireEqual(t, cancellation.Err(), rpctypes.ErrCompacted)
	restored := get(t, client, "key")
	requireEqual(t, restored.Count, 1)
	requireEqual(t, string(restored.Kvs[0].Value), "saved")
	if revision := restored.Header.Revision; revision < lost+1_000_000 {
		t.Fatalf("the restore went from revision %d only to %d", lost, revision)
	}
	_, err := client.Get(store.Context(t), "key", clientv3.WithRev(saved))
	requireEqual(t, err, rpctypes.ErrCompacted)
	requireEqual(t, put(t, client, "key", "new"), restored.Header.Revision+1)
}
