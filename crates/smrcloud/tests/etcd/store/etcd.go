package store

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

type etcd struct {
	t         testing.TB
	program   string
	flags     []string // for all members
	members   []*member
	endpoints []string
}

type member struct {
	*Process
	dir      string
	identity []string // the flags that both etcd and a restore need
	listen   []string
}

// Etcd starts a real etcd of the release in go.mod.
func Etcd(t testing.TB, options Options) Store {
	t.Helper()
	e := stoppedEtcd(t, options)
	e.Restart()
	return e
}

// EtcdFrom starts a real etcd with the content of a snapshot.
func EtcdFrom(t testing.TB, file string) Store {
	t.Helper()
	e := stoppedEtcd(t, Options{})
	Run(t, exec.Command(Tool(t, "etcdutl/v3"), append([]string{"snapshot", "restore", file}, e.members[0].identity...)...))
	e.Restart()
	return e
}

func stoppedEtcd(t testing.TB, options Options) *etcd {
	t.Helper()
	e := &etcd{t: t, program: Tool(t, "server/v3")}
	e.flags = []string{fmt.Sprint("--quota-backend-bytes=", options.QuotaBytes)}
	scheme, size := "http://", 3
	if !options.Replicated {
		// No test kills a machine, so a single member may save the time. The benchmark uses three.
		size, e.flags = 1, append(e.flags, "--unsafe-no-fsync")
	}
	if tls := options.TLS; tls != nil {
		scheme, e.flags = "https://", append(e.flags, "--cert-file", tls.Cert, "--key-file", tls.Key)
		if tls.ClientCA != "" {
			e.flags = append(e.flags, "--client-cert-auth", "--trusted-ca-file", tls.ClientCA)
		}
	}
	addresses := freeAddresses(t, 2*size)
	var cluster []string
	for i := range size {
		cluster = append(cluster, fmt.Sprintf("%d=http://%s", i, addresses[i]))
	}
	for i := range size {
		peer, client, dir := "http://"+addresses[i], scheme+addresses[size+i], filepath.Join(t.TempDir(), "data")
		e.endpoints = append(e.endpoints, client)
		e.members = append(e.members, &member{
			dir: dir,
			identity: []string{"--name", fmt.Sprint(i), "--data-dir", dir,
				"--initial-cluster", strings.Join(cluster, ","), "--initial-advertise-peer-urls", peer},
			listen: []string{"--listen-peer-urls", peer, "--listen-client-urls", client, "--advertise-client-urls", client},
		})
	}
	return e
}

// freeAddresses takes ports from the kernel. A member must know all its URLs before it listens.
func freeAddresses(t testing.TB, count int) (addresses []string) {
	for range count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		Check(t, err)
		defer listener.Close()
		addresses = append(addresses, listener.Addr().String())
	}
	return addresses
}

func (e *etcd) Endpoints() []string { return e.endpoints }

func (e *etcd) Pids() []int { return e.Replicas() }

func (e *etcd) Replicas() (pids []int) {
	for _, m := range e.members {
		pids = append(pids, m.Pid)
	}
	return pids
}

func (e *etcd) KillPrimary() {
	client := Client(e.t, e)
	Until(e.t, "etcd has a leader", func() bool {
		for i, endpoint := range e.endpoints {
			if status, err := client.Status(Context(e.t), endpoint); err == nil && status.Leader == status.Header.MemberId {
				e.restart(e.members[i])
				return true
			}
		}
		return false
	})
}

func (e *etcd) Restart() { e.restart(e.members...) }

func (e *etcd) Backup() func() {
	file := e.snapshot(e.endpoints[0])
	return func() { e.restore(file, 1_000_000_000) }
}

// Import has the effect of `smrcloud import`, by a snapshot.
func (e *etcd) Import(url string) { e.restore(e.snapshot(url), 1) }

func (e *etcd) restart(members ...*member) {
	for _, m := range members {
		if m.Process != nil {
			m.Stop()
		}
		m.Process = Start(e.t, exec.Command(e.program, slices.Concat(e.flags, m.identity, m.listen)...))
	}
	for _, m := range members {
		m.Await("serving client traffic")
	}
}

func (e *etcd) snapshot(url string) string {
	file := filepath.Join(e.t.TempDir(), "snapshot")
	Run(e.t, exec.Command(Tool(e.t, "etcdctl/v3"), "--endpoints", url, "snapshot", "save", file))
	return file
}

func (e *etcd) restore(file string, bump int) {
	words := []string{"snapshot", "restore", file, "--mark-compacted", fmt.Sprint("--bump-revision=", bump)}
	for _, m := range e.members {
		m.Stop()
		Check(e.t, os.RemoveAll(m.dir))
		Run(e.t, exec.Command(Tool(e.t, "etcdutl/v3"), slices.Concat(words, m.identity)...))
	}
	e.Restart()
}
