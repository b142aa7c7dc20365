package comparison

import (
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// lockOrElection uses one name with one lease, so no request waits. It avoids the lease 0, for which each
// store chooses another id.
func (c *comparison) lockOrElection() {
	name, lease := []byte(pick(c.generator, "", "lock", "lock/", "lock\xff")), c.lease()
	key := fmt.Appendf(nil, "%s/%x", name, lease)
	leader := func() *v3electionpb.LeaderKey {
		if c.oneIn(12) {
			return nil
		}
		return &v3electionpb.LeaderKey{
			Name: name, Key: pick(c.generator, key, key, key, c.key(), nil),
			Rev:   c.lookUp(key).GetCreateRevision() + sometimes(c.generator, 4, 1),
			Lease: pick(c.generator, lease, lease, c.lease()),
		}
	}
	// etcd leaves the key of a candidate that may write it, but may not read its queue.
	_, denied := c.reference.invoke(&pb.RangeRequest{Key: fmt.Appendf(nil, "%s/", name), RangeEnd: fmt.Appendf(nil, "%s0", name)})
	for range 8 {
		switch n := c.IntN(10); {
		case n < 2:
			c.send(&v3lockpb.LockRequest{Name: name, Lease: lease})
		case n < 4 && denied == nil:
			c.send(&v3electionpb.CampaignRequest{Name: name, Lease: lease, Value: c.value()})
		case n < 6:
			c.send(&v3electionpb.ProclaimRequest{Leader: leader(), Value: c.value()})
		case n < 8:
			c.send(&v3electionpb.LeaderRequest{Name: name})
		case n < 9:
			c.send(&v3electionpb.ResignRequest{Leader: leader()})
		default:
			c.send(&v3lockpb.UnlockRequest{Key: leader().GetKey()})
		}
	}
	defer c.become(c.become("root"))
	c.send(&pb.DeleteRangeRequest{Key: key, PrevKv: true})
}
