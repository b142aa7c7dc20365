package tools

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdsuites/store"
)

// contest is one lock or election.
type contest struct {
	v3lockpb.LockClient
	v3electionpb.ElectionClient
	t      *testing.T
	ctx    context.Context
	client *clientv3.Client
	name   []byte
}

func TestLocksAndElections(t *testing.T) {
	client := store.Client(t, store.Fresh(t, store.Options{}))
	locks, elections := v3lockpb.NewLockClient(client.ActiveConnection()), v3electionpb.NewElectionClient(client.ActiveConnection())
	run := func(name string, test func(*testing.T, contest)) {
		t.Run(name, func(t *testing.T) { test(t, contest{locks, elections, t, store.Context(t), client, []byte(name)}) })
	}
	run("waiters follow a mutex of Go in order", func(t *testing.T, c contest) {
		waiters := 500
		if testing.Short() {
			waiters = 20
		}
		session, err := concurrency.NewSession(client)
		store.Check(t, err)
		defer session.Close()
		mutex := concurrency.NewMutex(session, string(c.name))
		store.Check(t, mutex.Lock(c.ctx))
		won := make(chan string, waiters)
		for range waiters {
			lease := c.grant()
			go func() {
				lock, err := c.Lock(c.ctx, &v3lockpb.LockRequest{Name: c.name, Lease: lease})
				won <- fmt.Sprint(string(lock.GetKey()), err)
			}()
		}
		c.awaitKeys(1 + waiters)
		queue := get(t, client, c.prefix(), clientv3.WithPrefix(), clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend))
		for i, next := range queue.Kvs[1:] {
			requireEqual(t, len(won), 0)
			_, err := c.Unlock(c.ctx, &v3lockpb.UnlockRequest{Key: queue.Kvs[i].Key})
			store.Check(t, err)
			requireEqual(t, <-won, fmt.Sprint(string(next.Key), nil))
		}
	})
	run("a cancelled waiter leaves the queue", func(t *testing.T, c contest) {
		holder := c.grant()
		store.Check(t, <-c.lock(c.ctx, holder))
		ctx, cancel := context.WithCancel(c.ctx)
		defer cancel()
		c.lock(ctx, c.grant())
		go c.Campaign(ctx, &v3electionpb.CampaignRequest{Name: c.name, Lease: c.grant()})
		go http.DefaultClient.Do(c.request(ctx, "/v3/lock/lock"))
		c.awaitKeys(4)
		last := c.lock(c.ctx, c.grant())
		c.awaitKeys(5)
		cancel()
		c.awaitKeys(2)
		store.Check(t, <-c.lock(c.ctx, holder))
		requireEqual(t, len(last), 0)
		c.revoke(holder)
		store.Check(t, <-last)
	})
	run("a waiter follows a large deletion of the keys before it", func(t *testing.T, c contest) {
		holder := c.grant()
		store.Fill(t, client, c.prefix(), 1500, "", clientv3.WithLease(clientv3.LeaseID(holder)))
		result := c.lock(c.ctx, c.grant())
		c.awaitKeys(1501)
		requireEqual(t, len(result), 0)
		c.revoke(holder)
		store.Check(t, <-result)
	})
	run("a waiter whose lease has ended gets no lock", func(t *testing.T, c contest) {
		holder, waiter := c.grant(), c.grant()
		store.Check(t, <-c.lock(c.ctx, holder))
		result := c.lock(c.ctx, waiter)
		c.awaitKeys(2)
		c.revoke(waiter)
		c.revoke(holder)
		c.requireUnknown(<-result, "mutex: session is expired")
		c.requireUnknown(<-c.lock(c.ctx, waiter), "etcdserver: requested lease not found")
	})
	run("a waiter whose lease has ended does not lead", func(t *testing.T, c contest) {
		if store.UnderTest() == "etcd" {
			t.Skip("etcd lets it lead")
		}
		leader, waiter, next := c.grant(), c.grant(), c.grant()
		store.Check(t, <-c.campaign(leader))
		lost := c.campaign(waiter)
		c.awaitKeys(2)
		won := c.campaign(next)
		c.awaitKeys(3)
		c.revoke(waiter)
		c.revoke(leader)
		c.requireUnknown(<-lost, "mutex: session is expired")
		store.Check(t, <-won)
	})
	run("the lease 0 is a new one of a minute", func(t *testing.T, c contest) {
		store.Check(t, <-c.lock(c.ctx, 0))
		kv := get(t, client, c.prefix(), clientv3.WithPrefix()).Kvs[0]
		requireEqual(t, string(kv.Key), fmt.Sprintf("%s/%x", c.name, kv.Lease))
		lease, err := client.TimeToLive(c.ctx, clientv3.LeaseID(kv.Lease))
		store.Check(t, err)
		requireEqual(t, lease.GrantedTTL, 60)
	})
	run("an observer sees each value of each leader", func(t *testing.T, c contest) {
		observer, err := c.Observe(c.ctx, &v3electionpb.LeaderRequest{Name: c.name})
		store.Check(t, err)
		expect := func(value string) {
			t.Helper()
			seen, err := observer.Recv()
			store.Check(t, err)
			requireEqual(t, string(seen.Kv.Value), value)
		}
		_, err = c.Leader(c.ctx, &v3electionpb.LeaderRequest{Name: c.name})
		c.requireUnknown(err, "election: no leader")
		first, err := c.Campaign(c.ctx, &v3electionpb.CampaignRequest{Name: c.name, Lease: c.grant(), Value: []byte("first")})
		store.Check(t, err)
		expect("first")
		second, large := make(chan error, 1), text(200<<10)
		go func() {
			_, err := c.Campaign(c.ctx, &v3electionpb.CampaignRequest{Name: c.name, Value: []byte(large)})
			second <- err
		}()
		c.awaitKeys(2)
		for _, value := range []string{"a", "b"} {
			_, err = c.Proclaim(c.ctx, &v3electionpb.ProclaimRequest{Leader: first.Leader, Value: []byte(value)})
			store.Check(t, err)
		}
		requireEqual(t, len(second), 0)
		_, err = c.Resign(c.ctx, &v3electionpb.ResignRequest{Leader: first.Leader})
		store.Check(t, err)
		store.Check(t, <-second)
		expect("a")
		expect("b")
		expect(large)
		_, err = c.Proclaim(c.ctx, &v3electionpb.ProclaimRequest{Leader: first.Leader})
		c.requireUnknown(err, "election: not leader")
	})
	run("v3beta has the JSON form", func(t *testing.T, c contest) {
		requireText(t, c.post("/v3beta/election/campaign"), `"leader"`)
		requireText(t, c.post("/v3beta/election/observe"), `"create_revision"`)
		requireText(t, c.post("/v3beta/cluster/member/list"), `"peerURLs"`)
	})
}

func (c contest) prefix() string { return string(c.name) + "/" }

func (c contest) grant() int64 {
	lease, err := c.client.Grant(c.ctx, 600)
	store.Check(c.t, err)
	return int64(lease.ID)
}

func (c contest) revoke(lease int64) {
	_, err := c.client.Revoke(c.ctx, clientv3.LeaseID(lease))
	store.Check(c.t, err)
}

func (c contest) lock(ctx context.Context, lease int64) chan error {
	result := make(chan error, 1)
	go func() {
		_, err := c.Lock(ctx, &v3lockpb.LockRequest{Name: c.name, Lease: lease})
		result <- err
	}()
	return result
}

func (c contest) campaign(lease int64) chan error {
	result := make(chan error, 1)
	go func() {
		_, err := c.Campaign(c.ctx, &v3electionpb.CampaignRequest{Name: c.name, Lease: lease})
		result <- err
	}()
	return result
}

func (c contest) awaitKeys(count int) {
	c.t.Helper()
	store.Until(c.t, fmt.Sprint("the queue has ", count, " keys"), func() bool {
		return get(c.t, c.client, c.prefix(), clientv3.WithPrefix(), clientv3.WithCountOnly()).Count == int64(count)
	})
}

func (c contest) request(ctx context.Context, path string) *http.Request {
	body, err := json.Marshal(map[string]any{"name": c.name, "lease": fmt.Sprint(c.grant())})
	store.Check(c.t, err)
	request, err := http.NewRequestWithContext(ctx, "POST", c.client.Endpoints()[0]+path, strings.NewReader(string(body)))
	store.Check(c.t, err)
	return request
}

// post returns the first object of the response.
func (c contest) post(path string) string {
	response, err := http.DefaultClient.Do(c.request(c.ctx, path))
	store.Check(c.t, err)
	defer response.Body.Close()
	var first json.RawMessage
	store.Check(c.t, json.NewDecoder(response.Body).Decode(&first))
	return string(first)
}

func (c contest) requireUnknown(err error, text string) {
	c.t.Helper()
	requireEqual(c.t, fmt.Sprint(err), status.Error(codes.Unknown, text).Error())
}
