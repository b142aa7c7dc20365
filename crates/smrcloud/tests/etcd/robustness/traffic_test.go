package robustness

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"etcdsuites/store"
)

// revisionsPerPhase is the number of revisions before the fault, and again after it.
const revisionsPerPhase = 400

func init() {
	// An unoptimised build on a busy machine often misses etcd's 200 ms.
	traffic.RequestTimeout, traffic.WatchTimeout = time.Second, time.Second
}

// record runs writers, watchers and compactions, and injects the fault halfway.
func record(t *testing.T, s store.Store, kind traffic.Traffic, fault func()) history {
	ctx, cancel := context.WithTimeout(t.Context(), 5*store.Timeout)
	defer cancel()
	endpoints, clients := s.Endpoints(), client.NewSet(identity.NewIDProvider(), time.Now())
	defer clients.Close()
	connect := func() *client.RecordingClient {
		c, err := clients.NewClient(endpoints)
		store.Check(t, err)
		return c
	}
	// The validator needs a read at revision 1.
	writer := connect()
	_, err := writer.Get(store.Context(t), "key")
	store.Check(t, err)

	var observed atomic.Int64
	observer := connect()
	events := observer.Watch(ctx, "", 2, true, true, true)
	go func() {
		for response := range events {
			for _, event := range response.Events {
				observed.Store(event.Kv.ModRevision)
			}
		}
	}()
	reach := func(revision int64) {
		store.Until(t, "the observer gets further events", func() bool { return observed.Load() >= revision })
	}

	var running sync.WaitGroup
	finish, stop := context.WithCancel(ctx)
	defer stop()
	profile, keys, objects := &traffic.KeyValueMedium, traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	limiter := rate.NewLimiter(rate.Limit(profile.MaximalQPS), profile.BurstableQPS)
	store.Check(t, traffic.SimulateKeyValueTraffic(ctx, &running, profile, endpoints, clients, kind, traffic.RunTrafficLoopParam{
		QPSLimiter: limiter, KeyStore: keys, Storage: objects, Finish: finish.Done(),
		IDs: clients.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
	}))
	store.Check(t, traffic.SimulateWatchTraffic(ctx, &running, &traffic.WatchDefault, endpoints, clients, kind, traffic.RunWatchLoopParam{
		QPSLimiter: limiter, KeyStore: keys, Storage: objects, Finish: finish.Done(),
		Config: traffic.WatchDefault, Logger: zap.NewNop(),
	}))
	compactor := connect()
	running.Go(func() { compactBehind(finish, compactor, &observed) })

	reach(revisionsPerPhase)
	fault()
	reach(observed.Load() + revisionsPerPhase)
	stop()
	running.Wait()
	last, err := writer.Put(store.Context(t), "last", "write")
	store.Check(t, err)
	reach(last.Header.Revision)
	return history{clients.Reports(), observer.ID, last.Header.Revision, kind.ExpectUniqueRevision()}
}

// compactBehind replaces etcd's loop of compactions, which may overtake the observer and so cancel it.
func compactBehind(finish context.Context, c *client.RecordingClient, observed *atomic.Int64) {
	for finish.Err() == nil {
		revision := observed.Load()
		<-time.After(traffic.CompactionDefault.Period)
		if revision > 0 && revision < observed.Load() {
			ctx, cancel := context.WithTimeout(context.Background(), traffic.RequestTimeout)
			c.Compact(ctx, revision)
			cancel()
		}
	}
}
