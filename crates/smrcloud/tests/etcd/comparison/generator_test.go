package comparison

import (
	"bytes"
	"math"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// runSecondsMax exceeds the duration of any run. All leases last longer.
const runSecondsMax = 20_000

// generator makes requests over few keys, so that they interact. It depends only on the seed and on the
// reference, so a seed repeats a run.
type generator struct {
	*rand.Rand
	revision, compacted int64
	lookUp              func(key []byte) *mvccpb.KeyValue
	avoidsEmptyRanges   bool
}

func (g *generator) request() proto.Message {
	switch n := g.IntN(100); {
	case n < 25:
		return g.rangeRequest()
	case n < 50:
		return g.put()
	case n < 55:
		return g.deleteRange()
	case n < 84:
		return g.txn(2, !g.oneIn(5))
	case n < 85:
		return g.longTxn()
	case n < 87:
		return &pb.CompactionRequest{Revision: g.someRevision(), Physical: g.oneIn(4)}
	case n < 92:
		return &pb.LeaseGrantRequest{ID: g.lease(), TTL: pick[int64](g, 100_000, 200_000, 5_000_000, 9_000_000_001)}
	case n < 93:
		return &pb.LeaseRevokeRequest{ID: g.lease()}
	case n < 95:
		return &pb.LeaseKeepAliveRequest{ID: g.lease()}
	case n < 99:
		return &pb.LeaseTimeToLiveRequest{ID: g.lease(), Keys: !g.oneIn(3)}
	}
	return &pb.LeaseLeasesRequest{}
}

func (g *generator) rangeRequest() *pb.RangeRequest {
	r := &pb.RangeRequest{
		Limit:    sometimes(g, 3, pick[int64](g, 1, 1, 2, 3, 5, 10, -1, math.MaxInt64)),
		Revision: sometimes(g, 4, g.someRevision()),
		KeysOnly: g.oneIn(6), CountOnly: g.oneIn(10), Serializable: g.oneIn(6),
	}
	r.Key, r.RangeEnd = g.span()
	if g.oneIn(3) {
		r.SortOrder, r.SortTarget = pb.RangeRequest_SortOrder(g.enum(3)), pb.RangeRequest_SortTarget(g.enum(5))
	}
	for _, bound := range []*int64{&r.MinModRevision, &r.MaxModRevision, &r.MinCreateRevision, &r.MaxCreateRevision} {
		*bound = sometimes(g, 12, g.revision-g.Int64N(40))
	}
	return r
}

func (g *generator) put() *pb.PutRequest {
	r := &pb.PutRequest{Key: g.key(), PrevKv: g.oneIn(3), IgnoreValue: g.oneIn(20), IgnoreLease: g.oneIn(20)}
	if !r.IgnoreValue || g.oneIn(5) {
		r.Value = g.value()
	}
	r.Lease = sometimes(g, 4, g.lease())
	return r
}

func (g *generator) deleteRange() *pb.DeleteRangeRequest {
	r := &pb.DeleteRangeRequest{Key: g.key(), PrevKv: g.oneIn(2)}
	if g.oneIn(3) {
		r.Key, r.RangeEnd = g.span()
	}
	return r
}

func (g *generator) txn(depth int, withPuts bool) *pb.TxnRequest {
	r := &pb.TxnRequest{}
	for range g.IntN(3) {
		r.Compare = append(r.Compare, g.condition())
	}
	for _, branch := range []*[]*pb.RequestOp{&r.Success, &r.Failure} {
		for range g.IntN(4) {
			*branch = append(*branch, g.operation(depth, withPuts))
		}
	}
	return r
}

func (g *generator) operation(depth int, withPuts bool) *pb.RequestOp {
	switch n := g.IntN(300); {
	case n == 0:
		return &pb.RequestOp{}
	case n < 45 && depth > 0:
		return op(g.txn(depth-1, withPuts))
	case n < 150 && withPuts:
		return op(g.put())
	case n < 260:
		return op(g.rangeRequest())
	}
	r := g.deleteRange()
	if withPuts && bytes.Compare(r.RangeEnd, r.Key) <= 0 {
		// etcd's check for duplicate keys misreads open and inverted ranges, so puts beside them have no
		// defined result.
		r.RangeEnd = nil
	}
	return op(r)
}

// longTxn is near the limit of 128 operations, which a nested transaction shares with its parent.
func (g *generator) longTxn() *pb.TxnRequest {
	r := &pb.TxnRequest{}
	for range 126 + g.IntN(5) {
		r.Success = append(r.Success, op(&pb.RangeRequest{Key: []byte("a")}))
	}
	if g.oneIn(2) {
		return &pb.TxnRequest{Success: []*pb.RequestOp{op(r)}}
	}
	return r
}

// condition compares with values near the current ones, so that each result occurs.
func (g *generator) condition() *pb.Compare {
	c := &pb.Compare{Result: pb.Compare_CompareResult(g.enum(4)), Target: pb.Compare_CompareTarget(g.enum(5)), Key: g.key()}
	if g.oneIn(4) {
		c.Key, c.RangeEnd = g.span()
	}
	kv, offset, operand := g.lookUp(c.Key), pick[int64](g, -1, 0, 0, 1), c.Target
	if g.oneIn(20) {
		operand = pb.Compare_CompareTarget(g.IntN(6))
	}
	switch operand {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: kv.GetVersion() + offset}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: kv.GetCreateRevision() + offset}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: kv.GetModRevision() + offset}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: pick(g, kv.GetValue(), g.value())}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: pick(g, kv.GetLease(), g.lease())}
	}
	return c
}

func (g *generator) watch() *pb.WatchCreateRequest {
	r := &pb.WatchCreateRequest{
		StartRevision: pick(g, 0, g.revision+1, g.compacted, g.someRevision(), g.someRevision(), g.someRevision()),
		WatchId:       pick[int64](g, 0, 0, 1, 7), PrevKv: g.oneIn(2), Fragment: g.oneIn(4),
	}
	r.Key, r.RangeEnd = g.span()
	for g.oneIn(4) {
		r.Filters = append(r.Filters, pb.WatchCreateRequest_FilterType(g.enum(2)))
	}
	return r
}

// key makes keys that are prefixes of each other, also with the lowest and the highest byte.
func (g *generator) key() []byte {
	if g.oneIn(150) {
		return nil
	}
	return []byte(pick(g, "a", "b", "c", "d", "\xff") + pick(g, "", "", "\x00", "/", "/1", "/2", "/2/x", "\xff"))
}

func (g *generator) span() (key, end []byte) {
	key, end = g.key(), g.key()
	switch n := g.IntN(10); {
	case n < 2:
		return key, nil
	case n < 3:
		return []byte{0}, []byte{0}
	case n < 4:
		return key, []byte{0}
	case n < 6 && key != nil:
		return key[:1], []byte{key[0] + 1}
	case g.avoidsEmptyRanges && bytes.Equal(key, end):
		return key, nil
	case (n < 9 || g.avoidsEmptyRanges) && bytes.Compare(key, end) > 0:
		return end, key
	}
	return key, end
}

func (g *generator) value() []byte {
	return pick(g, nil, []byte("x"), []byte("y"), g.noise(1), g.noise(8), g.noise(g.IntN(300)))
}

func (g *generator) noise(size int) []byte {
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(g.Uint32())
	}
	return data
}

func (g *generator) lease() int64 { return pick[int64](g, 1, 2, 3, 256, 1<<53+1, math.MaxInt64, -5) }

// someRevision is mostly readable, and otherwise just beyond a bound or negative.
func (g *generator) someRevision() int64 {
	if g.oneIn(4) {
		return pick(g, g.compacted-1, g.compacted, g.revision, g.revision+1, g.revision+2, -1)
	}
	return g.compacted + g.Int64N(g.revision-g.compacted+1)
}

// enum is rarely unknown.
func (g *generator) enum(values int32) int32 {
	if g.oneIn(50) {
		return 9
	}
	return g.Int32N(values)
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func sometimes(g *generator, oneIn int, value int64) int64 {
	if g.oneIn(oneIn) {
		return value
	}
	return 0
}

func op(request proto.Message) *pb.RequestOp {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	case *pb.PutRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	case *pb.DeleteRangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: request.(*pb.TxnRequest)}}
}
