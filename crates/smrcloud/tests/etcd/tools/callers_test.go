package tools

import (
	"os"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"etcdsuites/store"
)

func TestSmallRequestsAndListsPassACallerThatDoesNotRead(t *testing.T) {
	objects, value := 20_000, text(5000)
	if testing.Short() {
		objects = 2000
	}
	s := store.Fresh(t, store.Options{})
	client := store.Client(t, s)
	store.Fill(t, client, "/pods/", objects, value)

	// The unread lists exceed the share of their connection, and the budget for requests.
	stalled := dialPlain(t, s, grpc.WithStaticStreamWindowSize(1<<16))
	for unread := 0; unread < 128<<20; unread += objects * len(value) {
		stream, err := stalled.NewStream(store.Context(t), &grpc.StreamDesc{}, "/etcdserverpb.KV/Range")
		store.Check(t, err)
		store.Check(t, stream.SendMsg(&pb.RangeRequest{Key: []byte("/pods/"), RangeEnd: []byte("/pods0")}))
		_, err = stream.Header()
		store.Check(t, err)
	}

	type result struct {
		clientv3.OpResponse
		err error
	}
	ctx, list := store.Context(t), clientv3.OpGet("/pods/", clientv3.WithPrefix())
	inTxn, results := clientv3.OpTxn(nil, []clientv3.Op{list}, nil), make(chan result, 6)
	withPut := clientv3.OpTxn(nil, []clientv3.Op{list, clientv3.OpPut("other", "")}, nil)
	for _, op := range []clientv3.Op{list, list, list, list, inTxn, withPut} {
		go func() {
			response, err := client.Do(ctx, op)
			results <- result{response, err}
		}()
	}
	lease, err := client.Grant(ctx, 100)
	store.Check(t, err)
	events := client.Watch(ctx, "small", clientv3.WithRev(1))
	store.Until(t, "all lists have ended", func() bool {
		_, err := client.KeepAliveOnce(ctx, lease.ID)
		store.Check(t, err)
		revision := put(t, client, "small", "x")
		requireEqual(t, get(t, client, "small").Kvs[0].ModRevision, revision)
		requireEqual(t, len((<-events).Events), 1)
		return len(results) == cap(results)
	})
	for range cap(results) {
		ended := <-results
		store.Check(t, ended.err)
		listed := (*pb.RangeResponse)(ended.Get())
		if listed == nil {
			listed = ended.Txn().Responses[0].GetResponseRange()
		}
		requireEqual(t, len(listed.Kvs), objects)
		for i, kv := range listed.Kvs {
			requireEqual(t, string(kv.Key), store.Numbered("/pods/", i))
			requireEqual(t, string(kv.Value), value)
		}
	}
}

func TestAFloodOfRenewalsUnderAHostNameIsAnswered(t *testing.T) {
	renewals := 200_000
	if testing.Short() {
		renewals = 5000
	}
	leases := pb.NewLeaseClient(dialPlain(t, store.Fresh(t, store.Options{}), grpc.WithAuthority("etcd.test:2379")))
	// This id gives the smallest frames.
	_, err := leases.LeaseGrant(store.Context(t), &pb.LeaseGrantRequest{ID: 1, TTL: 100})
	store.Check(t, err)
	stream, err := leases.LeaseKeepAlive(store.Context(t))
	store.Check(t, err)
	go func() {
		for range renewals {
			// Recv reports a failure.
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: 1})
		}
	}()
	for range renewals {
		renewed, err := stream.Recv()
		store.Check(t, err)
		requireEqual(t, renewed.TTL, 100)
	}
}

func TestChangedCertificatesAreReloaded(t *testing.T) {
	first, second := issue(t, nil), issue(t, nil)
	server, renewed, member, newcomer := issue(t, first), issue(t, second), issue(t, first), issue(t, second)
	files := store.TLS{Cert: server.certFile, Key: server.keyFile, ClientCA: first.certFile}
	s := store.Fresh(t, store.Options{TLS: &files})
	store.Check(t, os.Rename(renewed.certFile, files.Cert))
	store.Check(t, os.Rename(renewed.keyFile, files.Key))
	store.Until(t, "the store has the new certificate", func() bool { return try(t, s, second, member).GRPC })
	if store.UnderTest() == "etcd" {
		return // It reads its authorities once, and fails with a broken file.
	}

	store.Check(t, os.Rename(second.certFile, files.ClientCA))
	store.Until(t, "the store has the new authority", func() bool { return try(t, s, second, newcomer).GRPC })
	requireEqual(t, try(t, s, second, member), admission{})

	store.Check(t, os.WriteFile(files.ClientCA, []byte("broken"), 0o600))
	store.Gateway(s).Await("keeps its previous certificate: " + files.ClientCA)
	requireEqual(t, try(t, s, second, newcomer), admission{GRPC: true, JSON: true})
	requireEqual(t, try(t, s, second, member), admission{})
}

func dialPlain(t *testing.T, s store.Store, options ...grpc.DialOption) *grpc.ClientConn {
	address := strings.TrimPrefix(s.Endpoints()[0], "http://")
	conn, err := grpc.NewClient(address, append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	store.Check(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}
