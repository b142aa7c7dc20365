package tools

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdsuites/store"
)

const (
	leaseTTL = 10 * time.Second
	outage   = 30 * time.Second
)

func TestALeaseOutlivesStoppedReplicas(t *testing.T) {
	if store.UnderTest() == "etcd" {
		t.Skip("etcd renews leases only after an election, so a leader that continues revokes them")
	}
	outlive(t, func(s store.Store) {
		pids := s.Replicas()
		defer signal(t, pids, syscall.SIGCONT)
		signal(t, pids, syscall.SIGSTOP)
		time.Sleep(outage)
	})
}

func TestALeaseOutlivesKilledReplicas(t *testing.T) {
	outlive(t, func(s store.Store) {
		signal(t, s.Replicas(), syscall.SIGKILL)
		time.Sleep(outage)
		s.Restart()
	})
}

// outlive requires that two leases survive the outage. One is then renewed once, and both must expire.
func outlive(t *testing.T, interrupt func(store.Store)) {
	if testing.Short() {
		t.Skip("the outage takes ", outage)
	}
	t.Parallel()
	s := store.Fresh(t, store.Options{Replicated: true, Unsupervised: true})
	client := store.Client(t, s)
	renewed := putWithLease(t, client, "lease/renewed", leaseTTL)
	putWithLease(t, client, "lease/abandoned", leaseTTL)
	interrupt(s)

	// After such an outage, the previous client waits longer than the TTL before it connects again.
	client = store.Client(t, s)
	count := func() int64 {
		var response *clientv3.GetResponse
		store.Until(t, "the store answers", func() bool {
			response, _ = client.Get(store.Context(t), "lease/", clientv3.WithPrefix())
			return response != nil
		})
		return response.Count
	}
	requireEqual(t, count(), 2)
	renewal := time.Now()
	_, err := client.KeepAliveOnce(store.Context(t), renewed)
	store.Check(t, err)
	store.Until(t, "both leases expire", func() bool { return count() == 0 })
	if lasted := time.Since(renewal); lasted < leaseTTL {
		t.Fatalf("a lease of %v expired %v after its renewal", leaseTTL, lasted)
	}
}

func putWithLease(t *testing.T, client *clientv3.Client, key string, ttl time.Duration) clientv3.LeaseID {
	lease, err := client.Grant(store.Context(t), int64(ttl.Seconds()))
	store.Check(t, err)
	put(t, client, key, "leased", clientv3.WithLease(lease.ID))
	return lease.ID
}

// signal waits for the effect of SIGSTOP. On a busy machine, the other threads still vote until one has taken it.
func signal(t *testing.T, pids []int, signal syscall.Signal) {
	for _, pid := range pids {
		store.Check(t, syscall.Kill(pid, signal))
		if signal == syscall.SIGSTOP {
			store.Until(t, "the process has stopped", func() bool {
				status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
				store.Check(t, err)
				return strings.Contains(string(status), "\nState:\tT")
			})
		}
	}
}
