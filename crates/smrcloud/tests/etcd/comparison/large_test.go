package comparison

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// largeData writes, reads, watches and deletes several MiB, in a few large values and in many small ones.
func (c *comparison) largeData() {
	const largest = 1400 << 10
	from, to, start := []byte("large/"), []byte("large0"), c.revision+1
	key := func(i int) []byte { return fmt.Appendf(nil, "large/%03d", i) }
	value := func() []byte { return c.noise(100<<10 + c.IntN(largest-100<<10)) }
	all := &pb.RangeRequest{Key: from, RangeEnd: to}

	first := c.noise(largest)
	c.send(&pb.PutRequest{Key: key(0), Value: first})
	c.send(&pb.PutRequest{Key: key(1), Value: value()})
	c.send(&pb.PutRequest{Key: key(1), Value: value(), PrevKv: true})
	c.send(&pb.PutRequest{Key: key(1), IgnoreValue: true, PrevKv: true})
	c.send(&pb.PutRequest{Key: append(key(2), c.noise(32<<10-len(key(2)))...), Value: value()})
	for batch := range 2 {
		many := &pb.TxnRequest{}
		for i := range 128 {
			many.Success = append(many.Success, op(&pb.PutRequest{Key: key(10 + 2*i + batch), Value: c.noise(c.IntN(10_000))}))
		}
		c.send(many)
	}
	c.send(&pb.PutRequest{Key: key(3), Value: c.noise(1600 << 10)})
	c.send(&pb.TxnRequest{Failure: []*pb.RequestOp{
		op(&pb.PutRequest{Key: key(3), Value: first}), op(&pb.PutRequest{Key: key(4), Value: first[:200<<10]}),
	}})

	c.send(all)
	c.send(&pb.RangeRequest{Key: from, RangeEnd: to, Revision: start + 2})
	for _, target := range []pb.RangeRequest_SortTarget{pb.RangeRequest_KEY, pb.RangeRequest_MOD, pb.RangeRequest_VALUE} {
		c.send(&pb.RangeRequest{Key: from, RangeEnd: to, Limit: 200, SortTarget: target, SortOrder: pb.RangeRequest_SortOrder(1 + c.IntN(2))})
	}
	// The second range must show the put, and the first one must not.
	c.send(&pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key(0), Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: first}}},
		Success: []*pb.RequestOp{op(all), op(&pb.PutRequest{Key: key(0), Value: []byte("small"), PrevKv: true}), op(all)},
	})
	c.send(&pb.DeleteRangeRequest{Key: from, RangeEnd: to, PrevKv: true})
	c.watches(
		&pb.WatchCreateRequest{Key: from, RangeEnd: to, StartRevision: start, PrevKv: true},
		&pb.WatchCreateRequest{Key: from, RangeEnd: to, StartRevision: start, PrevKv: true, Fragment: true},
	)
	c.send(&pb.CompactionRequest{Revision: c.revision})
}
