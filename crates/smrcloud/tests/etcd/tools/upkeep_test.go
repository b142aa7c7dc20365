package tools

import (
	"errors"
	"fmt"
	"io"
	"math/rand"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"etcdsuites/store"
)

func TestUpkeep(t *testing.T) {
	if store.UnderTest() == "etcd" {
		t.Skip("it compares with etcd, and needs gateways")
	}
	s, etcd := store.Fresh(t, store.Options{Unsupervised: true}), store.Etcd(t, store.Options{})
	// etcdctl divides by the size, also by that of an empty store.
	empty, err := store.Client(t, s).Status(store.Context(t), s.Endpoints()[0])
	store.Check(t, err)
	requireEqual(t, empty.DbSize > 0, true)
	for _, test := range []struct {
		name string
		run  func(*testing.T, store.Store) []string
	}{{"hashes", hashesOfAHistory}, {"alarms", effectsOfAlarms}} {
		t.Run(test.name, func(t *testing.T) {
			if testing.Short() && test.name == "alarms" {
				t.Skip("unit tests cover their effects")
			}
			got := test.run(t, s)
			for i, want := range test.run(t, etcd) {
				requireEqual(t, got[i], want)
			}
		})
	}
	t.Run("members", func(t *testing.T) { gatewaysAreMembers(t, s) })
	if !testing.Short() {
		t.Run("automatic compaction", func(t *testing.T) { aGatewayCompacts(t, s) })
		t.Run("outages", func(t *testing.T) { membersInOutages(t, s) })
	}
}

func hashesOfAHistory(t *testing.T, s store.Store) (lines []string) {
	client, ctx, random := store.Client(t, s), store.Context(t), rand.New(rand.NewSource(1))
	hash := func(revision int64) {
		response, err := client.HashKV(ctx, s.Endpoints()[0], revision)
		if err != nil {
			response = &clientv3.HashKVResponse{}
		}
		lines = append(lines, fmt.Sprint(revision, err, response.Hash, response.CompactRevision, response.HashRevision))
	}
	hash(0)
	for step := range 40 {
		key := fmt.Sprint(random.Intn(9))
		ops := []clientv3.Op{clientv3.OpPut(key+"b", strings.Repeat(key, 1<<random.Intn(19))), clientv3.OpPut(key+"a", "")}
		if step == 31 {
			key = ""
		}
		if step%4 == 3 {
			ops = []clientv3.Op{clientv3.OpDelete(key, clientv3.WithPrefix())}
		}
		response, err := client.Txn(ctx).Then(ops...).Commit()
		store.Check(t, err)
		if step%7 == 6 {
			_, err = client.Compact(ctx, response.Header.Revision-2, clientv3.WithCompactPhysical())
			store.Check(t, err)
			hash(response.Header.Revision - 1)
		}
		if step%4 == 3 {
			hash(0)
		}
	}
	for _, revision := range []int64{-1, 1, 1000} {
		hash(revision)
	}
	return lines
}

func effectsOfAlarms(t *testing.T, s store.Store) (lines []string) {
	client, ctx := store.Client(t, s), store.Context(t)
	maintenance := pb.NewMaintenanceClient(client.ActiveConnection())
	for _, kind := range []pb.AlarmType{pb.AlarmType_NONE, pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
		for _, action := range []pb.AlarmRequest_AlarmAction{pb.AlarmRequest_ACTIVATE, pb.AlarmRequest_GET, pb.AlarmRequest_DEACTIVATE, pb.AlarmRequest_DEACTIVATE} {
			note := func(_, result any) { lines = append(lines, fmt.Sprint(len(lines), kind, action, result)) }
			response, err := maintenance.Alarm(ctx, &pb.AlarmRequest{Action: action, MemberID: 7, Alarm: kind})
			store.Check(t, err)
			note(nil, response.Alarms)
			note(client.Put(ctx, "a", ""))
			note(client.Get(ctx, "a"))
			note(client.Delete(ctx, "a"))
			note(client.Txn(ctx).Else(clientv3.OpPut("a", "")).Commit())
			note(client.Grant(ctx, 600))
			note(client.Revoke(ctx, 1))
			note(client.Compact(ctx, 1))
			note(nil, health(t, s, "/health"))
			note(nil, health(t, s, "/health?exclude=NOSPACE"))
			note(nil, health(t, s, "/readyz") == "ok")
		}
	}
	return lines
}

func gatewaysAreMembers(t *testing.T, s store.Store) {
	store.AddGateway(s, "--unlisted")
	second, url := store.AddGateway(s)
	members := awaitMembers(t, s, url)
	for _, member := range members {
		status, err := store.Client(t, s).Status(store.Context(t), member.ClientURLs[0])
		store.Check(t, err)
		requireEqual(t, status.Header.MemberId, member.ID)
		requireEqual(t, status.Leader, members[0].ID)
		requireEqual(t, status.DbSizeQuota, 2<<30)
	}
	store.Check(t, second.Signal(syscall.SIGTERM))
	store.Until(t, "the gateway exits", func() bool { return second.Signal(syscall.Signal(0)) != nil })
	list, err := store.Client(t, s).MemberList(store.Context(t))
	store.Check(t, err)
	requireEqual(t, len(list.Members), 1)
}

func aGatewayCompacts(t *testing.T, s store.Store) {
	store.AddGateway(s, "--unlisted", "--auto-compaction-retention", "1s")
	client := store.Client(t, s)
	old, began := put(t, client, "a", "old"), time.Now()
	put(t, client, "a", "new")
	store.Until(t, "the old value is compacted", func() bool {
		_, err := client.Get(store.Context(t), "a", clientv3.WithRev(old))
		return errors.Is(err, rpctypes.ErrCompacted)
	})
	requireEqual(t, time.Since(began) >= time.Second, true)
}

func membersInOutages(t *testing.T, s store.Store) {
	const url = "http://localhost:1"
	second, _ := store.AddGateway(s, "--advertise-client-urls", url)
	awaitMembers(t, s, url)
	second.Stop()
	pids := s.Replicas()
	defer signal(t, pids, syscall.SIGCONT)
	signal(t, pids, syscall.SIGSTOP)
	awaitMembers(t, s, url)
	requireText(t, health(t, s, "/health?serializable=true"), "false")
	signal(t, pids, syscall.SIGCONT)
	awaitMembers(t, s)
}

// awaitMembers waits until the first gateway lists itself and these others.
func awaitMembers(t *testing.T, s store.Store, others ...string) (members []*pb.Member) {
	client, urls := store.Client(t, s), append(s.Endpoints(), others...)
	store.Until(t, fmt.Sprint("the members are ", urls), func() bool {
		list, err := client.MemberList(store.Context(t))
		store.Check(t, err)
		members = list.Members
		return slices.EqualFunc(members, urls, func(member *pb.Member, url string) bool { return member.ClientURLs[0] == url })
	})
	return members
}

func health(t *testing.T, s store.Store, path string) string {
	response, err := http.Get(s.Endpoints()[0] + path)
	store.Check(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	store.Check(t, err)
	return strings.TrimSpace(string(body))
}
