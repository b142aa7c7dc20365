package comparison

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

// normalize removes all that may differ between two correct stores from a reply, in place.
func normalize(request proto.Message, reply object) object {
	removeIDs(reply)
	switch request := request.(type) {
	case *pb.RangeRequest:
		orderTies(request, reply)
	case *pb.TxnRequest:
		orderTiesInTxn(request, reply)
	case *pb.LeaseLeasesRequest:
		sortAsText(list(reply["leases"]))
	case *pb.LeaseTimeToLiveRequest:
		sortAsText(list(reply["keys"]))
		// The margin of pbft may raise the remaining time above the granted one.
		granted := number(reply["grantedTTL"])
		if used := granted - number(reply["TTL"]); granted > 0 && -10 <= used && used < runSecondsMax {
			reply["TTL"] = "almost the granted TTL"
		}
	}
	return reply
}

func removeIDs(value any) {
	for _, item := range list(value) {
		removeIDs(item)
	}
	fields, _ := value.(object)
	for _, id := range []string{"cluster_id", "member_id", "raft_term"} {
		delete(fields, id)
	}
	for _, field := range fields {
		removeIDs(field)
	}
}

// orderTies sorts entries with an equal sort target by key. If the limit cuts such a group, a store may
// return any of its members, so only their sort target remains.
func orderTies(request *pb.RangeRequest, reply object) {
	target := map[pb.RangeRequest_SortTarget]string{
		pb.RangeRequest_VERSION: "version", pb.RangeRequest_CREATE: "create_revision",
		pb.RangeRequest_MOD: "mod_revision", pb.RangeRequest_VALUE: "value",
	}[request.SortTarget]
	for kvs := list(reply["kvs"]); target != "" && len(kvs) > 0; {
		value := field(kvs[0], target)
		end := slices.IndexFunc(kvs, func(kv any) bool { return field(kv, target) != value })
		if end < 0 {
			end = len(kvs)
		}
		slices.SortFunc(kvs[:end], func(a, b any) int {
			return cmp.Compare(fmt.Sprint(field(a, "key")), fmt.Sprint(field(b, "key")))
		})
		if end == len(kvs) && reply["more"] == true {
			for i := range kvs {
				kvs[i] = object{target: value}
			}
		}
		kvs = kvs[end:]
	}
}

func orderTiesInTxn(request *pb.TxnRequest, reply object) {
	ops, responses := request.Failure, list(reply["responses"])
	if reply["succeeded"] == true {
		ops = request.Success
	}
	for i, op := range ops[:min(len(ops), len(responses))] {
		if inner, ok := field(responses[i], "response_range").(object); ok && op.GetRequestRange() != nil {
			orderTies(op.GetRequestRange(), inner)
		}
		if inner, ok := field(responses[i], "response_txn").(object); ok && op.GetRequestTxn() != nil {
			orderTiesInTxn(op.GetRequestTxn(), inner)
		}
	}
}

func sortAsText(items []any) {
	slices.SortFunc(items, func(a, b any) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
}

func field(value any, name string) any {
	fields, _ := value.(object)
	return fields[name]
}

func list(value any) []any {
	items, _ := value.([]any)
	return items
}

// number reads a 64-bit number, which is a string in JSON. Any other value counts as 0.
func number(value any) int64 {
	text, _ := value.(string)
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
