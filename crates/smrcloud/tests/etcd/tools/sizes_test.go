package tools

import (
	"context"
	"flag"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdsuites/store"
)

var (
	deletedKeys = flag.Int("keys", 1_000_000, "keys of a huge deletion")
	liveLeases  = flag.Int("leases", 50_000, "leases that one client keeps alive")
)

func TestAHugeDeletionDisturbsNoOtherKey(t *testing.T) {
	s := store.Fresh(t, store.Options{})
	t.Run("range", func(t *testing.T) { deleteHuge(t, s, clientv3.NoLease) })
	t.Run("lease", func(t *testing.T) {
		lease, err := store.Client(t, s).Grant(store.Context(t), 3600)
		store.Check(t, err)
		deleteHuge(t, s, lease.ID)
	})
}

// deleteHuge revokes the lease of the keys, or deletes their range if they have none.
func deleteHuge(t *testing.T, s store.Store, lease clientv3.LeaseID) {
	keys, value := *deletedKeys, "v"
	if testing.Short() && lease == clientv3.NoLease {
		// This revision still exceeds the events that a gateway keeps.
		keys, value = 5000, text(4000)
	} else if testing.Short() {
		keys = 3000
	}
	client, prefix := store.Client(t, s), clientv3.WithPrefix()
	store.Fill(t, client, "doomed/", keys, value, clientv3.WithLease(lease))
	full := storedBytes(t, client)
	other, single := beginWatch(t, client, "other"), beginWatch(t, client, store.Numbered("doomed/", keys/2))
	whole := beginWatch(t, client, "doomed/", prefix)
	fragmented := beginWatch(t, client, "doomed/", prefix, clientv3.WithFragment(), clientv3.WithPrevKV())
	defer standBy(t, s)()

	before, start := get(t, client, "other").Header.Revision, time.Now()
	var err error
	if lease == clientv3.NoLease {
		_, err = client.Delete(store.Context(t), "doomed/", prefix)
	} else {
		_, err = client.Revoke(store.Context(t), lease)
	}
	store.Check(t, err)
	t.Log("deleted after", time.Since(start))
	revision := put(t, client, "other", "later")
	for _, watch := range []clientv3.WatchChan{other, beginWatch(t, client, "other", clientv3.WithRev(before))} {
		requireEqual(t, nextEvents(t, watch)[0].Kv.ModRevision, revision)
	}
	t.Log("later events on the same stream after", time.Since(start))
	late := beginWatch(t, client, "doomed/", prefix, clientv3.WithRev(before+1))
	// In etcd, this could end the late watcher.
	if store.UnderTest() != "etcd" {
		_, err = client.Compact(store.Context(t), revision)
		store.Check(t, err)
	}
	requireEqual(t, get(t, client, "doomed/", prefix, clientv3.WithCountOnly()).Count, 0)
	requireEqual(t, len(nextEvents(t, single)), 1)
	for _, watch := range []clientv3.WatchChan{whole, fragmented, late} {
		events := nextEvents(t, watch)
		requireEqual(t, len(events), keys)
		for n, event := range events {
			requireEqual(t, string(event.Kv.Key), store.Numbered("doomed/", n))
			requireEqual(t, event.PrevKv != nil, watch == fragmented)
		}
	}
	t.Log("all events after", time.Since(start))

	revision = put(t, client, "doomed/", "again")
	requireEqual(t, nextEvents(t, whole)[0].Kv.ModRevision, revision)
	_, err = client.Delete(store.Context(t), "doomed/")
	store.Check(t, err)
	_, err = client.Compact(store.Context(t), revision)
	store.Check(t, err)
	if !testing.Short() {
		store.Until(t, "the space is free", func() bool { return storedBytes(t, client) < full/10 })
	}
}

func TestManyLeasesStayAliveAndExpireTogether(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits for several times to live")
	}
	const ttl = 10
	s, leases := store.Fresh(t, store.Options{}), int64(*liveLeases)
	holder, client := store.Client(t, s), store.Client(t, s)
	defer standBy(t, s)()
	var renewed, lost atomic.Int64
	callForEach(t, *liveLeases, 200, func(ctx context.Context, n int) error {
		lease, err := holder.Grant(ctx, ttl)
		if err != nil {
			return err
		}
		responses, err := holder.KeepAlive(context.Background(), lease.ID)
		if err != nil {
			return err
		}
		go func() {
			for range responses {
				renewed.Add(1)
			}
			lost.Add(1)
		}()
		_, err = holder.Put(ctx, store.Numbered("held/", n), "v", clientv3.WithLease(lease.ID))
		return err
	})
	renewed.Store(0)
	start := time.Now()
	store.Until(t, "the leases have outlived three times to live", func() bool {
		requireEqual(t, lost.Load(), 0)
		return renewed.Load() >= leases && time.Since(start) > 3*ttl*time.Second
	})
	t.Log(renewed.Load(), "renewals in", time.Since(start))
	watch := beginWatch(t, client, "held/", clientv3.WithPrefix())
	requireEqual(t, get(t, client, "held/", clientv3.WithPrefix(), clientv3.WithCountOnly()).Count, leases)

	holder.Close()
	start = time.Now()
	for left := *liveLeases; left > 0; {
		left -= len(nextEvents(t, watch))
	}
	t.Log("all expired after", time.Since(start))
	requireEqual(t, get(t, client, "held/", clientv3.WithPrefix(), clientv3.WithCountOnly()).Count, 0)
}

// standBy runs a client that keeps renewing, writing and watching a key of its own. A failure fails the test.
func standBy(t *testing.T, s store.Store) (stop func()) {
	client := store.Client(t, s)
	lease := putWithLease(t, client, "bystander", 10*time.Second)
	watch, stopped := beginWatch(t, client, "bystander"), make(chan struct{})
	round := func(ctx context.Context) error {
		if _, err := client.KeepAliveOnce(ctx, lease); err != nil {
			return err
		}
		if _, err := client.Put(ctx, "bystander", "v", clientv3.WithLease(lease)); err != nil {
			return err
		}
		select {
		case response := <-watch:
			return response.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	var stops atomic.Bool
	go func() {
		defer close(stopped)
		var slowest time.Duration
		for isLast := false; !isLast && !t.Failed(); time.Sleep(50 * time.Millisecond) {
			isLast = stops.Load()
			start := time.Now()
			if err := round(store.Context(t)); err != nil {
				t.Error("the bystander has failed:", err)
			}
			slowest = max(slowest, time.Since(start))
		}
		t.Log("the slowest round of the bystander took", slowest)
	}()
	return func() {
		stops.Store(true)
		<-stopped
	}
}

func storedBytes(t *testing.T, client *clientv3.Client) int64 {
	status, err := client.Status(store.Context(t), client.Endpoints()[0])
	store.Check(t, err)
	return status.DbSizeInUse
}
