package tools

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"etcdsuites/store"
)

func TestWritesPassAConnectionWithTooManyUnfinishedRequests(t *testing.T) {
	if testing.Short() || store.UnderTest() == "etcd" {
		t.Skip("it sends 100 MB to a gateway")
	}
	s := store.Fresh(t, store.Options{})
	client, flooder, ctx := store.Client(t, s), dialPlain(t, s, grpc.EmptyDialOption{}), store.Context(t)
	for _, size := range []int{1_000_000, 15_000} {
		request, ended := &pb.PutRequest{Key: []byte("flood"), Value: make([]byte, size)}, make(chan error, 1<<15)
		for len(ended) == 0 {
			stream, err := flooder.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, "/etcdserverpb.KV/Put")
			store.Check(t, err)
			// RecvMsg reports a failure.
			_ = stream.SendMsg(request)
			go func() { ended <- stream.RecvMsg(&pb.PutResponse{}) }()
		}
		requireText(t, (<-ended).Error(), "too many requests")
		put(t, client, "other", text(size))
	}
}
