// Package stream is the application's side of proto/smrcloud/v1/application.proto.
//
//	host -> dispatcher -> one worker for each open run -> outbox -> host
package stream

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

const (
	// maxMessageBytes is the limit of the protocol. A larger message would end the stream.
	maxMessageBytes = 1 << 30
	// windowBytes is fixed, because gRPC estimates a dynamic window with a ping after nearly each message.
	windowBytes = 16 << 20
)

// Application is the code that a stream serves.
type Application struct {
	Declaration *pb.Declaration
	// Execute is called from many goroutines at once. It returns a step with only the end of the run. An
	// error or a panic is the failure of the run.
	Execute func(*Run) (last *pb.Step, err error)
	Memory  Memory
}

// Serve returns nil when the stream or ctx ends, and an error if it cannot attach. It abandons open runs.
func Serve(ctx context.Context, address string, app Application) error {
	connection, err := connect(address)
	if err != nil {
		return err
	}
	defer connection.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	host, err := pb.NewHostClient(connection).Attach(ctx, grpc.MaxCallRecvMsgSize(maxMessageBytes))
	if err != nil {
		return err
	}
	err = host.Send(&pb.FromApplication{Declaration: app.Declaration})
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	outbox := newOutbox(maxMessageBytes, func(message *pb.FromApplication) {
		if host.Send(message) != nil {
			cancel()
		}
	})
	go func() {
		defer cancel()
		newDispatcher(app, outbox).receive(host.Recv)
	}()
	<-ctx.Done()
	return nil
}

// connect dials by itself, so that gRPC neither parses the path as a URL nor looks for a proxy.
func connect(address string) (*grpc.ClientConn, error) {
	network := "tcp"
	if path, ok := strings.CutPrefix(address, "unix:"); ok {
		network, address = "unix", path
	}
	return grpc.NewClient("passthrough:///localhost",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(windowBytes),
		grpc.WithStaticConnWindowSize(windowBytes),
	)
}
