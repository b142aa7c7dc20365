package tools

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"etcdsuites/store"
)

func TestASnapshotMovesHistoryLeasesAndUsersToEtcdAndBack(t *testing.T) {
	s := storeThatImports(t)
	source, ctx := store.Client(t, s), store.Context(t)
	putRows(t, source, "many/", 1300, 10)
	put(t, source, "\x00large\xff", text(300<<10))
	lease := putWithLease(t, source, "hour", time.Hour)
	put(t, source, "changed", "compacted")
	compacted := put(t, source, "changed", "kept")
	succeeds(t)(source.Compact(ctx, compacted))
	put(t, source, "changed", "last")
	succeeds(t)(source.Delete(ctx, "many/", clientv3.WithRange("many/9")))
	succeeds(t)(source.RoleAdd(ctx, "reader"))
	succeeds(t)(source.RoleGrantPermission(ctx, "reader", "c", "d", clientv3.PermissionType(clientv3.PermRead)))
	succeeds(t)(source.UserAdd(ctx, "ann", "secret"))
	succeeds(t)(source.UserGrantRole(ctx, "ann", "reader"))
	succeeds(t)(source.UserAdd(ctx, "root", "secret"))
	succeeds(t)(source.UserGrantRole(ctx, "root", "root"))

	file, revision := saveSnapshot(t, s)
	etcd := store.EtcdFrom(t, file)
	restored := store.Client(t, etcd)
	requireEqual(t, revision, compacted+2)
	requireEqual(t, get(t, restored, "hour").Header.Revision, revision)
	for at := compacted; at <= revision; at++ {
		requireSameKeys(t, restored, source, at)
	}
	_, err := restored.Get(ctx, "changed", clientv3.WithRev(compacted-1))
	requireEqual(t, err, rpctypes.ErrCompacted)
	requireEqual(t, describeLease(t, restored, lease), describeLease(t, source, lease))
	succeeds(t)(restored.AuthEnable(ctx))

	file, _ = saveSnapshot(t, etcd, "--user", "root:secret")
	back := store.Fresh(t, store.Options{})
	whole, err := os.ReadFile(file)
	store.Check(t, err)
	changed := slices.Concat(whole[:20_000], []byte{^whole[20_000]}, whole[20_001:])
	for want, bytes := range map[string][]byte{"incomplete": whole[:16384], "damaged": changed, "bbolt": whole[1:]} {
		store.Check(t, os.WriteFile(file+".bad", bytes, 0o600))
		requireText(t, refusedImport(t, back, "--from-snapshot", file+".bad"), want)
	}
	store.Run(t, store.ImportCommand(back, "--from-snapshot", file))
	requireSameKeys(t, clientWithSecret(t, back, "root"), source, 0)
	requireEqual(t, describeLease(t, clientWithSecret(t, back, "root"), lease), describeLease(t, source, lease))
	for _, moved := range []store.Store{etcd, back} {
		ann := clientWithSecret(t, moved, "ann")
		requireEqual(t, get(t, ann, "changed").Count, 1)
		_, err = ann.Get(ctx, "hour")
		requireEqual(t, err, rpctypes.ErrPermissionDenied)
		_, err = ann.SnapshotWithVersion(ctx)
		requireEqual(t, rpctypes.Error(err), rpctypes.ErrPermissionDenied)
	}
	_, skipped := saveSnapshot(t, back, "--user", "root:secret")
	requireEqual(t, skipped, revision+1)
}

func TestASnapshotIsOfOneRevisionAmidWritesDeletionsAndCompactions(t *testing.T) {
	if testing.Short() {
		t.Skip("takes half a minute")
	}
	s := store.Fresh(t, store.Options{})
	source := store.Client(t, s)
	putRows(t, source, "still/", 10_000, 5000)
	file := filepath.Join(t.TempDir(), "snapshot")
	save := exec.Command(store.Tool(t, "etcdctl/v3"), "--endpoints", s.Endpoints()[0], "snapshot", "save", file)
	// A round has 10 revisions that put 128 keys each, and one that deletes them all.
	first, saved := get(t, source, "still/0").Header.Revision, make(chan error, 1)
	for round := 0; len(saved) == 0; round++ {
		if round == 2 {
			go func() { saved <- save.Run() }()
		}
		putRows(t, source, "busy/", 1280, 10)
		deleted, err := source.Delete(store.Context(t), "busy/", clientv3.WithPrefix())
		store.Check(t, err)
		succeeds(t)(source.Compact(store.Context(t), deleted.Header.Revision-3))
	}
	store.Check(t, <-saved)

	restored := store.Client(t, store.EtcdFrom(t, file))
	last := get(t, restored, "still/0").Header.Revision
	for at := last - 3; at <= last; at++ {
		all := get(t, restored, "", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithRev(at))
		requireEqual(t, all.Count, 10_000+(at-first)%11*128)
	}
	// etcd can change the trees of the file.
	deleted, err := restored.Delete(store.Context(t), "still/", clientv3.WithPrefix())
	store.Check(t, err)
	succeeds(t)(restored.Compact(store.Context(t), deleted.Header.Revision, clientv3.WithCompactPhysical()))
}

func TestAKilledImportContinuesWithItsOwnSourceOnly(t *testing.T) {
	if testing.Short() {
		t.Skip("takes a minute")
	}
	etcd, other := store.Etcd(t, store.Options{}), store.Etcd(t, store.Options{})
	source := store.Client(t, etcd)
	putRows(t, source, "key/", 10_000, 5000)
	const leases = 10_000
	for range leases {
		succeeds(t)(source.Grant(store.Context(t), 3600))
	}
	file, revision := saveSnapshot(t, etcd)
	otherFile, _ := saveSnapshot(t, other)
	for flag, own := range map[string]string{"--from-etcd": etcd.Endpoints()[0], "--from-snapshot": file} {
		t.Run(flag, func(t *testing.T) {
			s := storeThatImports(t)
			killed := store.Start(t, store.ImportCommand(s, flag, own))
			store.Until(t, "the import has sent more than a page", func() bool { return writtenBytes(t, killed.Pid) > 25<<20 })
			killed.Stop()
			target := store.Client(t, s)
			_, err := target.Get(store.Context(t), "key/0")
			requireText(t, fmt.Sprint(err), "import")
			requireText(t, refusedImport(t, s, "--from-snapshot", otherFile), "another source")
			requireText(t, refusedImport(t, s, "--from-etcd", other.Endpoints()[0]), "another source")

			// The second run stands for one after a kill at the very end.
			for run := range 2 {
				var done map[string]int64
				store.Check(t, json.Unmarshal([]byte(store.Run(t, store.ImportCommand(s, flag, own))), &done))
				if earlier := done["earlier_keys"]; earlier == 0 || (earlier == done["keys"]) != (run == 1) {
					t.Fatalf("run %d has not continued the import: %v", run, done)
				}
				requireEqual(t, done["leases"], leases)
			}
			requireSameKeys(t, target, source, 0)

			back, _ := saveSnapshot(t, s)
			restored := store.Client(t, store.EtcdFrom(t, back))
			requireSameKeys(t, restored, source, 0)
			requireEqual(t, put(t, restored, "next", ""), revision+2)
			listed, err := restored.Leases(store.Context(t))
			store.Check(t, err)
			requireEqual(t, len(listed.Leases), leases)
		})
	}
}

func storeThatImports(t *testing.T) store.Store {
	if store.UnderTest() == "etcd" {
		t.Skip("tests `smrcloud import`")
	}
	return store.Fresh(t, store.Options{})
}

// saveSnapshot also has etcdutl check the structure of the file.
func saveSnapshot(t *testing.T, s store.Store, flags ...string) (file string, revision int64) {
	file = filepath.Join(t.TempDir(), "snapshot")
	store.Run(t, exec.Command(store.Tool(t, "etcdctl/v3"), append(flags, "--endpoints", s.Endpoints()[0], "snapshot", "save", file)...))
	var status struct{ Revision int64 }
	output := store.Run(t, exec.Command(store.Tool(t, "etcdutl/v3"), "snapshot", "status", "-w", "json", file))
	store.Check(t, json.Unmarshal([]byte(output), &status))
	return file, status.Revision
}

func refusedImport(t *testing.T, s store.Store, flags ...string) string {
	output, err := store.ImportCommand(s, flags...).CombinedOutput()
	if err == nil {
		t.Fatalf("the import %v has succeeded: %s", flags, output)
	}
	return string(output)
}

// putRows takes one revision for 128 keys.
func putRows(t *testing.T, client *clientv3.Client, prefix string, count, bytes int) {
	for from := 0; from < count; from += 128 {
		var puts []clientv3.Op
		for i := from; i < min(count, from+128); i++ {
			puts = append(puts, clientv3.OpPut(fmt.Sprint(prefix, i), text(bytes)))
		}
		succeeds(t)(client.Txn(store.Context(t)).Then(puts...).Commit())
	}
}

func requireSameKeys(t *testing.T, copied, source *clientv3.Client, revision int64) {
	t.Helper()
	options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithRev(revision)}
	got, want := get(t, copied, "", options...).Kvs, get(t, source, "", options...).Kvs
	requireEqual(t, len(got), len(want))
	for i, kv := range want {
		if !proto.Equal(got[i], kv) {
			t.Fatalf("at revision %d: got %.300s, want %.300s", revision, got[i], kv)
		}
	}
}

func clientWithSecret(t *testing.T, s store.Store, user string) *clientv3.Client {
	config := store.Config(s)
	config.Username, config.Password = user, "secret"
	client, err := clientv3.New(config)
	store.Check(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

func writtenBytes(t *testing.T, pid int) (written int) {
	counts, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	store.Check(t, err)
	succeeds(t)(fmt.Sscanf(string(counts), "rchar: %d\nwchar: %d", new(int), &written))
	return written
}

func succeeds(t *testing.T) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		store.Check(t, err)
	}
}
