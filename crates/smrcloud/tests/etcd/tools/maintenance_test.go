package tools

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"etcdsuites/store"
)

func TestOtherCallsAnswerUnimplemented(t *testing.T) {
	if store.UnderTest() == "etcd" {
		t.Skip("etcd implements these calls")
	}
	s := store.Fresh(t, store.Options{})
	client, ctx := store.Client(t, s), store.Context(t)
	_, err := client.MemberPromote(ctx, 1)
	requireEqual(t, status.Code(err), codes.Unimplemented)
	// Kubernetes falls back to Range only after this code.
	stream, err := client.GetStream(ctx, "a")
	if err == nil {
		_, err = clientv3.GetStreamToGetResponse(stream)
	}
	requireEqual(t, status.Code(err), codes.Unimplemented)
}

func TestAFullStoreRecoversByDeleteAndCompact(t *testing.T) {
	const quotaBytes, valueBytes = 4 << 20, 100 << 10
	s := store.Fresh(t, store.Options{QuotaBytes: quotaBytes})
	client, ctx := store.Client(t, s), store.Context(t)
	var err error
	written := 0
	// The quota is judged at checkpoints, so the state may exceed it for a while.
	for ; err == nil && written < 50*quotaBytes; written += valueBytes {
		_, err = client.Put(ctx, fmt.Sprint("fill/", written), text(valueBytes))
	}
	requireEqual(t, err, rpctypes.ErrNoSpace)
	if written < quotaBytes/3 {
		t.Fatalf("the store is full after %d of %d bytes", written, quotaBytes)
	}
	requireEqual(t, get(t, client, "fill/0").Count, 1)
	store.Until(t, "the alarm shows", func() bool { return strings.Contains(health(t, s, "/health"), "ALARM NOSPACE") })
	full, err := client.Status(ctx, s.Endpoints()[0])
	store.Check(t, err)
	requireEqual(t, full.DbSizeQuota, quotaBytes)
	requireText(t, fmt.Sprint(full.Errors), "alarm:NOSPACE")

	deleted, err := client.Delete(ctx, "fill/", clientv3.WithPrefix())
	store.Check(t, err)
	_, err = client.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical())
	store.Check(t, err)
	// etcd's manual also asks for the next two steps, so scripts contain them.
	_, err = client.Defragment(ctx, s.Endpoints()[0])
	store.Check(t, err)
	_, err = client.AlarmDisarm(ctx, &clientv3.AlarmMember{})
	store.Check(t, err)
	store.Until(t, "the store has room again", func() bool {
		_, err = client.Put(ctx, "again", text(valueBytes))
		return !errors.Is(err, rpctypes.ErrNoSpace)
	})
	store.Check(t, err)
	store.Until(t, "the alarm ends", func() bool { return strings.Contains(health(t, s, "/health"), "true") })
}

func put(t *testing.T, client *clientv3.Client, key, value string, options ...clientv3.OpOption) (revision int64) {
	t.Helper()
	response, err := client.Put(store.Context(t), key, value, options...)
	store.Check(t, err)
	return response.Header.Revision
}

func get(t *testing.T, client *clientv3.Client, key string, options ...clientv3.OpOption) *clientv3.GetResponse {
	t.Helper()
	response, err := client.Get(store.Context(t), key, options...)
	store.Check(t, err)
	return response
}

// text is random, so that parts in a wrong order change it.
func text(size int) string {
	var text strings.Builder
	for text.Len() < size {
		text.WriteString(rand.Text())
	}
	return text.String()[:size]
}
