package smrcloud

import (
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// host plays the other side of the stream, with messages in the text format of protobuf.
type host struct {
	pb.UnimplementedHostServer
	t        *testing.T
	server   *grpc.Server
	attached chan pb.Host_AttachServer
	stream   pb.Host_AttachServer
	steps    []*pb.Step
}

func listen(t *testing.T) (h *host, address string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	h = &host{t: t, server: grpc.NewServer(), attached: make(chan pb.Host_AttachServer)}
	pb.RegisterHostServer(h.server, h)
	go h.server.Serve(listener)
	t.Cleanup(h.server.Stop)
	return h, listener.Addr().String()
}

// serve declares the bodies as the commands 0, 1, ..., which reply "ok".
func serve(t *testing.T, app *Application, bodies ...func(*Context)) *host {
	for _, body := range bodies {
		app.Command("test", func(ctx *Context, _ []string) (string, error) {
			body(ctx)
			return OK, nil
		})
	}
	h, address := listen(t)
	go app.serve(t.Context(), address)
	h.accept()
	return h
}

func (h *host) Attach(stream pb.Host_AttachServer) error {
	h.attached <- stream
	<-stream.Context().Done()
	return nil
}

func (h *host) accept() {
	h.stream = <-h.attached
	if first := h.receive(); first.Declaration == nil {
		h.t.Fatalf("got %v, want a declaration", first)
	}
}

func (h *host) send(text string) {
	h.t.Helper()
	if err := h.stream.Send(parse(h.t, text, &pb.FromHost{})); err != nil {
		h.t.Fatal(err)
	}
}

func (h *host) receive() *pb.FromApplication {
	h.t.Helper()
	message, err := h.stream.Recv()
	if err != nil {
		h.t.Fatal(err)
	}
	return message
}

func (h *host) step() *pb.Step {
	for len(h.steps) == 0 {
		h.steps = h.receive().Steps
	}
	step := h.steps[0]
	h.steps = h.steps[1:]
	return step
}

func (h *host) turn(turn, wantStep string) {
	h.t.Helper()
	h.send("turns {" + turn + "}")
	if got, want := h.step(), parse(h.t, wantStep, &pb.Step{}); !proto.Equal(got, want) {
		h.t.Fatalf("got  %v\nwant %v", got, want)
	}
}

func (h *host) failingTurn(turn, want string) {
	h.t.Helper()
	h.send("turns {" + turn + "}")
	if got := h.step(); !strings.Contains(got.GetFailure(), want) {
		h.t.Fatalf("got %v, want a failure with %q", got, want)
	}
}

func parse[M proto.Message](t *testing.T, text string, message M) M {
	t.Helper()
	if err := prototext.Unmarshal([]byte(text), message); err != nil {
		t.Fatal(err)
	}
	return message
}
