package tools

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdsuites/store"
)

func TestEachSurvivorAnswersSerializableReadsBesideStuckWrites(t *testing.T) {
	s := withStaleReads(t)
	client, pids, large := store.Client(t, s), s.Replicas(), text(600_000)
	put(t, client, "large", large)
	for i := range 12 {
		put(t, client, fmt.Sprintf("list/%02d", i), large[:100_000])
	}
	defer signal(t, pids, syscall.SIGCONT)
	for survivor := range pids {
		for _, value := range []string{"old", "new"} {
			put(t, client, "own", value)
			requireEqual(t, string(get(t, client, "own", clientv3.WithSerializable()).Kvs[0].Value), value)
		}
		store.AwaitEqualReplicas(s)
		signal(t, slices.Delete(slices.Clone(pids), survivor, survivor+1), syscall.SIGSTOP)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 100)
		for i := range cap(ended) {
			op := []clientv3.Op{clientv3.OpGet("own"), clientv3.OpPut("stuck", large[:10_000])}[i%2]
			go func() {
				_, err := client.Do(ctx, op)
				ended <- err
			}()
		}
		listed := get(t, client, "list/", clientv3.WithPrefix(), clientv3.WithSerializable())
		requireEqual(t, len(listed.Kvs), 12)
		requireEqual(t, string(get(t, client, "own", clientv3.WithSerializable()).Kvs[0].Value), "new")
		requireEqual(t, string(get(t, client, "large", clientv3.WithSerializable()).Kvs[0].Value), large)
		cancel()
		for range cap(ended) {
			if <-ended == nil {
				t.Fatal("a write or a linearizable read succeeded without a quorum")
			}
		}
		if testing.Short() {
			return
		}
		signal(t, pids, syscall.SIGCONT)
	}
}

func TestPermissionsHoldForSerializableReadsInALongOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("the outage takes ", 2*outage)
	}
	t.Parallel()
	s := withStaleReads(t)
	root, ctx, large := store.Client(t, s), store.Context(t), text(600_000)
	check := func(_ any, err error) { store.Check(t, err) }
	put(t, root, "mine/large", large)
	for _, name := range []string{"root", "reader"} {
		check(root.RoleAdd(ctx, name))
		check(root.UserAdd(ctx, name, "password"))
		check(root.UserGrantRole(ctx, name, name))
	}
	check(root.RoleGrantPermission(ctx, "reader", "mine/", "mine0", clientv3.PermissionType(clientv3.PermRead)))
	check(root.AuthEnable(ctx))
	config := store.Config(s)
	config.Username, config.Password = "reader", "password"
	reader, err := clientv3.New(config)
	store.Check(t, err)
	defer reader.Close()
	store.AwaitEqualReplicas(s)
	signal(t, s.Replicas()[:2], syscall.SIGKILL)
	for began := time.Now(); time.Since(began) < 2*outage; time.Sleep(time.Second) {
		listed := get(t, reader, "mine/", clientv3.WithPrefix(), clientv3.WithSerializable())
		requireEqual(t, string(listed.Kvs[0].Value), large)
		_, err = reader.Get(store.Context(t), "other", clientv3.WithSerializable())
		requireEqual(t, err, rpctypes.ErrPermissionDenied)
	}
}

func withStaleReads(t *testing.T) store.Store {
	if store.UnderTest() != "paxos" {
		t.Skip("pbft believes no single replica, and a client of etcd would have to choose the survivor")
	}
	return store.Fresh(t, store.Options{Unsupervised: true})
}
