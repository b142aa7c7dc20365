// Package comparison sends the same random requests to a real etcd and to the store under test.
package comparison

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strconv"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/protobuf/proto"

	"etcdsuites/store"
)

const differencesMax = 10

type comparison struct {
	*generator
	t                  *testing.T
	seed               uint64
	sent, differences  int
	reference, subject *peer
	errors             map[string]int // how often the reference gave each error text
}

func TestRandomRequestsGetTheRepliesOfEtcd(t *testing.T) {
	requests, seed := 100_000, rand.Uint64()
	if testing.Short() {
		requests, seed = 2_000, 1
	}
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("ETCD_SEED"), fmt.Sprint(seed)), 10, 64)
	store.Check(t, err)
	t.Logf("ETCD_SEED=%d", seed)
	c := &comparison{t: t, seed: seed, errors: map[string]int{}}
	c.reference = connect(t, store.Etcd(t, store.Options{}))
	c.subject = connect(t, store.Fresh(t, store.Options{}))
	c.generator = &generator{Rand: rand.New(rand.NewPCG(seed, 0)), revision: 1, lookUp: c.reference.lookUp}

	for step := 0; c.sent < requests; step++ {
		switch {
		case step%5_000 == 500:
			c.largeData()
		case c.oneIn(150):
			c.watches(c.watch(), c.watch(), c.watch())
		case c.oneIn(300):
			c.jsonWatch()
		case c.oneIn(80):
			c.lockOrElection()
		default:
			c.send(c.request())
		}
	}
	c.requireEqualStates()
	c.requireCoverage()
	c.users(requests / 3)
}

// send compares the replies to one request. Every fifth request has the JSON form.
func (c *comparison) send(request proto.Message) {
	if c.oneIn(5) {
		c.sendBy((*peer).viaJSON, "JSON", request)
	} else {
		c.sendBy((*peer).viaGRPC, "gRPC", request)
	}
}

func (c *comparison) sendBy(transport func(*peer, proto.Message) object, form string, request proto.Message) {
	c.sent++
	want, got := normalize(request, transport(c.reference, request)), normalize(request, transport(c.subject, request))
	if text, failed := want["message"].(string); failed {
		c.errors[text]++
	} else if compaction, ok := request.(*pb.CompactionRequest); ok {
		c.compacted = compaction.Revision
	}
	if header, ok := want["header"].(object); ok {
		c.revision = max(c.revision, number(header["revision"]))
	}
	c.compare(fmt.Sprintf("%s %T %s", form, request, show(toObject(request))), want, got)
}

func (c *comparison) compare(request string, want, got any) {
	if reflect.DeepEqual(want, got) {
		return
	}
	c.t.Errorf("ETCD_SEED=%d, request %d: %s\n%s", c.seed, c.sent, request, contrast(want, got))
	if c.differences++; c.differences == differencesMax {
		c.t.FailNow()
	}
	c.requireEqualStates()
}

// requireEqualStates stops the test if the stores have diverged, since all later replies may then differ.
func (c *comparison) requireEqualStates() {
	defer c.become(c.become("root"))
	for _, request := range []proto.Message{&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}, &pb.LeaseLeasesRequest{}} {
		want, got := normalize(request, c.reference.viaGRPC(request)), normalize(request, c.subject.viaGRPC(request))
		if !reflect.DeepEqual(want, got) {
			c.t.Fatalf("ETCD_SEED=%d: the stores have diverged after request %d\n%s", c.seed, c.sent, contrast(want, got))
		}
	}
}

// requireCoverage fails if the generator misses an error of etcd, or makes mostly invalid requests.
func (c *comparison) requireCoverage() {
	for _, err := range []error{
		rpctypes.ErrEmptyKey, rpctypes.ErrKeyNotFound, rpctypes.ErrValueProvided, rpctypes.ErrLeaseProvided,
		rpctypes.ErrTooManyOps, rpctypes.ErrDuplicateKey, rpctypes.ErrInvalidSortOption, rpctypes.ErrCompacted,
		rpctypes.ErrFutureRev, rpctypes.ErrRequestTooLarge, rpctypes.ErrLeaseNotFound, rpctypes.ErrLeaseExist,
		rpctypes.ErrLeaseTTLTooLarge, concurrency.ErrElectionNoLeader, concurrency.ErrElectionNotLeader,
	} {
		if c.errors[err.Error()] == 0 {
			c.t.Errorf("no request made etcd answer %q", err)
		}
	}
	failed := 0
	for _, count := range c.errors {
		failed += count
	}
	c.t.Logf("etcd refused %d of %d requests, and reached revision %d: %v", failed, c.sent, c.revision, c.errors)
	if failed > c.sent/3 {
		c.t.Error("etcd refused more than a third of the requests")
	}
}

// contrast shows both replies, and the place of their first difference.
func contrast(want, got any) string {
	a, _ := json.Marshal(want)
	b, _ := json.Marshal(got)
	at := 0
	for at < min(len(a), len(b)) && a[at] == b[at] {
		at++
	}
	from := max(0, at-100)
	return fmt.Sprintf("etcd:  %s\nstore: %s\nfirst difference, at byte %d:\netcd:  %.200s\nstore: %.200s",
		show(want), show(got), at, a[from:], b[from:])
}

func show(value any) string {
	text, _ := json.Marshal(value)
	return fmt.Sprintf("%.3000s", text)
}
