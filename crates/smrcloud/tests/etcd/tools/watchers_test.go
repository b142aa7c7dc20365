package tools

import (
	"context"
	"io"
	"sync"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdsuites/store"
)

func TestWatchersShareLargeValues(t *testing.T) {
	s := store.Fresh(t, store.Options{})
	var watches []clientv3.WatchChan
	for range 3 {
		client := store.Client(t, s)
		for range 10 {
			watches = append(watches, beginWatch(t, client, "config", clientv3.WithPrevKV()))
		}
	}
	client, previous := store.Client(t, s), ""
	for _, value := range []string{text(600_000), text(140_000)} {
		put(t, client, "config", value)
		for _, watch := range watches {
			event := nextEvents(t, watch)[0]
			requireEqual(t, string(event.Kv.Value) == value, true)
			requireEqual(t, previous == "" || string(event.PrevKv.Value) == previous, true)
		}
		previous = value
	}
}

func TestWatchersLearnOfALostQuorum(t *testing.T) {
	if store.UnderTest() == "etcd" {
		t.Skip("a stopped etcd has no gateway that could answer")
	}
	t.Parallel()
	s := store.Fresh(t, store.Options{Unsupervised: true})
	watch, pids := beginWatch(t, store.Client(t, s), "key"), s.Replicas()
	defer signal(t, pids, syscall.SIGCONT)
	signal(t, pids, syscall.SIGSTOP)
	requireEqual(t, nextOfWatch(t, watch).Err(), rpctypes.ErrNoLeader)
}

func TestOneStreamRenewsManyLeases(t *testing.T) {
	const ttl, repeats = 600, 3
	leases := 50_000
	if testing.Short() {
		leases = 2000
	}
	client := store.Client(t, store.Fresh(t, store.Options{}))
	service := pb.NewLeaseClient(client.ActiveConnection())
	callForEach(t, leases, 200, func(ctx context.Context, n int) error {
		_, err := service.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: int64(1 + n), TTL: ttl})
		return err
	})
	stream, err := service.LeaseKeepAlive(store.Context(t))
	store.Check(t, err)
	go func() {
		// Recv reports the failure of a Send.
		for n := range repeats * leases {
			stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(1 + n%leases)})
		}
		stream.CloseSend()
	}()
	answers := map[int64]int{}
	for n := range repeats * leases {
		response, err := stream.Recv()
		store.Check(t, err)
		requireEqual(t, response.TTL, ttl)
		answers[response.ID]++
		if n%leases == 0 {
			_, err = client.KeepAliveOnce(store.Context(t), 1)
			store.Check(t, err)
			put(t, client, "beside", "renewals")
		}
	}
	_, err = stream.Recv()
	requireEqual(t, err, io.EOF)
	for _, count := range answers {
		requireEqual(t, count, repeats)
	}
}

func beginWatch(t *testing.T, client *clientv3.Client, key string, options ...clientv3.OpOption) clientv3.WatchChan {
	watch := client.Watch(clientv3.WithRequireLeader(t.Context()), key, append(options, clientv3.WithCreatedNotify())...)
	nextEvents(t, watch)
	return watch
}

func nextEvents(t *testing.T, watch clientv3.WatchChan) []*clientv3.Event {
	t.Helper()
	response := nextOfWatch(t, watch)
	store.Check(t, response.Err())
	return response.Events
}

func nextOfWatch(t *testing.T, watch clientv3.WatchChan) *clientv3.WatchResponse {
	t.Helper()
	select {
	case response, isOpen := <-watch:
		requireEqual(t, isOpen, true)
		return &response
	case <-store.Context(t).Done():
		t.Fatal("the watcher has received no response")
		return nil
	}
}

func callForEach(t *testing.T, count, callers int, call func(context.Context, int) error) {
	var group sync.WaitGroup
	for first := range callers {
		group.Go(func() {
			for n := first; n < count && !t.Failed(); n += callers {
				if err := call(store.Context(t), n); err != nil {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
	if t.Failed() {
		t.FailNow()
	}
}
