// Package tools tests etcd's command line, Patroni's client, and the tasks of an operator.
package tools

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"etcdsuites/store"
)

type etcdctl struct {
	t                 *testing.T
	program, endpoint string
}

func TestEtcdctl(t *testing.T) {
	program, endpoint := store.Tool(t, "etcdctl/v3"), store.Fresh(t, store.Options{}).Endpoints()[0]
	run := func(name string, test func(etcdctl)) {
		t.Run(name, func(t *testing.T) { test(etcdctl{t, program, endpoint}) })
	}
	run("get returns the value of put", func(e etcdctl) {
		e.expect("OK\n", "put", "colour", "red")
		e.expect("colour\nred\n", "get", "colour")
	})
	run("txn takes the branch of its condition", func(e etcdctl) {
		for _, want := range []string{"SUCCESS\n\nOK\n", "FAILURE\n\nonce\ndone\n"} {
			txn := e.command("txn")
			txn.Stdin = strings.NewReader("version(\"once\") = \"0\"\n\nput once done\n\nget once\n\n")
			requireEqual(e.t, store.Run(e.t, txn), want)
		}
	})
	run("watch prints past and new events", func(e etcdctl) {
		e.run("put", "watched", "past")
		watch := e.start("watch", "watched", "--rev=1")
		watch.Await("past")
		e.run("put", "watched", "new")
		watch.Await("new")
		requireEqual(e.t, watch.Output(), "PUT\nwatched\npast\nPUT\nwatched\nnew\n")
	})
	run("a lease holds its key until it is revoked", func(e etcdctl) {
		id := strings.Fields(e.run("lease", "grant", "600"))[1]
		e.run("put", "leased", "yes", "--lease", id)
		e.expect("lease "+id+" keepalived with TTL(600)\n", "lease", "keep-alive", "--once", id)
		requireText(e.t, e.run("lease", "timetolive", "--keys", id), "attached keys([leased])")
		requireText(e.t, e.run("lease", "list"), id)
		e.run("lease", "revoke", id)
		e.expect("", "get", "leased")
	})
	run("lock has one holder at a time", func(e etcdctl) { e.takeTurns("lock", "door") })
	run("elect has one leader at a time", func(e etcdctl) { e.takeTurns("elect", "chair", "proposal") })
}

// takeTurns runs a command twice. Each process prints its key when its turn has come.
func (e etcdctl) takeTurns(words ...string) {
	prefix := words[1] + "/"
	first := e.start(words...)
	first.Await(prefix)
	second := e.start(words...)
	store.Until(e.t, "the second process waits", func() bool {
		return strings.Count(e.run("get", "--prefix", "--keys-only", prefix), prefix) == 2
	})
	requireEqual(e.t, second.Output(), "")
	store.Check(e.t, first.Signal(os.Interrupt))
	key := strings.TrimSpace(second.Await(prefix))
	requireEqual(e.t, strings.TrimSpace(e.run("get", "--prefix", "--keys-only", prefix)), key)
}

func (e etcdctl) expect(want string, words ...string) {
	e.t.Helper()
	requireEqual(e.t, e.run(words...), want)
}

func (e etcdctl) run(words ...string) string { return store.Run(e.t, e.command(words...)) }

func (e etcdctl) start(words ...string) *store.Process { return store.Start(e.t, e.command(words...)) }

func (e etcdctl) command(words ...string) *exec.Cmd {
	flags := []string{"--endpoints", e.endpoint, "--dial-timeout=30s", "--command-timeout=30s"}
	return exec.CommandContext(store.Context(e.t), e.program, append(flags, words...)...)
}

func requireEqual[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %#v, want %#v", got, want)
	}
}

func requireText(t *testing.T, text, part string) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Fatalf("%q lacks %q", text, part)
	}
}
