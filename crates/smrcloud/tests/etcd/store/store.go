// Package store starts a fresh store for a test, and removes it when the test ends.
package store

import (
	"cmp"
	"context"
	"os"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// Timeout limits each wait. Only a failing test takes this long.
const Timeout = 90 * time.Second

// Store is a running store with etcd's API. A method that fails stops the test that started the store.
type Store interface {
	// Endpoints returns the URLs for clients. They stay valid across all other methods.
	Endpoints() []string
	// Pids returns the processes of all replicas and of the gateway.
	Pids() []int
	// Replicas returns the processes that hold the data.
	Replicas() []int
	// KillPrimary kills the primary, and returns when a new process has taken its place.
	KillPrimary()
	// Restart starts the replicas after the test has killed all of them.
	Restart()
	// Backup saves the state. The returned function erases the store and restores that state.
	Backup() (restore func())
	// Import copies the etcd at this URL into the store, which must be fresh.
	Import(url string)
}

// Options holds the deviations from a plain store.
type Options struct {
	// Replicated gives etcd three members instead of one. SMRCloud is always replicated.
	Replicated bool
	// Unsupervised leaves killed and stopped replicas alone. An etcd never has a supervisor.
	Unsupervised bool
	// QuotaBytes limits the size of the state, unless it is 0.
	QuotaBytes int
	// TLS makes the store serve only TLS.
	TLS *TLS
	// Lie is the value of --misbehave for the primary. It needs pbft and a test build of SMRCloud.
	// Such a store offers only Endpoints.
	Lie string
}

// TLS names PEM files. With ClientCA, each client needs a certificate from that authority.
type TLS struct{ Cert, Key, ClientCA string }

// UnderTest returns "paxos", "pbft" or "etcd".
func UnderTest() string { return cmp.Or(os.Getenv("ETCD_UNDER_TEST"), "paxos") }

// Fresh starts an empty store of the kind under test.
func Fresh(t testing.TB, options Options) Store {
	t.Helper()
	switch UnderTest() {
	case "etcd":
		return Etcd(t, options)
	case "paxos", "pbft":
		return startSMRCloud(t, options)
	}
	t.Fatalf("ETCD_UNDER_TEST is %q; set it to paxos, pbft or etcd", UnderTest())
	return nil
}

// Config configures a client for large messages and without a log.
func Config(s Store) clientv3.Config {
	return clientv3.Config{Endpoints: s.Endpoints(), MaxCallSendMsgSize: 64 << 20, Logger: zap.NewNop()}
}

// Client connects etcd's own client, until the test ends.
func Client(t testing.TB, s Store) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(Config(s))
	Check(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// Context expires after Timeout. Without a deadline, etcd's client waits for a dead store forever.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	t.Cleanup(cancel)
	return ctx
}

// Check stops the test at an error.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Until waits for a condition, and stops the test after Timeout.
func Until(t testing.TB, description string, condition func() bool) {
	t.Helper()
	for start := time.Now(); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Since(start) > Timeout {
			t.Fatalf("waited %v in vain until %s", Timeout, description)
		}
	}
}
