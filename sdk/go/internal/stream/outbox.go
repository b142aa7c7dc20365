package stream

import (
	"context"
	"fmt"
	"runtime"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// outbox packs all steps that are ready into as few messages as the limit allows. Adding never blocks: the
// queue holds at most one step for each open run.
type outbox struct {
	limitBytes int
	filled     chan struct{}

	mu       sync.Mutex
	messages []*pb.FromApplication
	// roomBytes is left in the last of the messages.
	roomBytes int
}

func newOutbox(limitBytes int) *outbox {
	return &outbox{limitBytes: limitBytes, filled: make(chan struct{}, 1)}
}

// measure returns the bytes that a part adds to a message, or an error if it fits into none.
func (o *outbox) measure(part proto.Message) (int, error) {
	const tagBytes = 1
	size := tagBytes + protowire.SizeBytes(proto.Size(part))
	if size > o.limitBytes {
		return 0, fmt.Errorf("has %d bytes; a message to the host has at most %d", size, o.limitBytes)
	}
	return size, nil
}

func (o *outbox) addStep(step *pb.Step, size int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if size > o.roomBytes {
		o.begin(&pb.FromApplication{}, o.limitBytes)
	}
	last := o.messages[len(o.messages)-1]
	last.Steps = append(last.Steps, step)
	o.roomBytes -= size
}

func (o *outbox) addMemory(answer *pb.Memory) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.begin(&pb.FromApplication{Memory: answer}, 0)
}

// drain sends messages until ctx ends or sending fails.
func (o *outbox) drain(ctx context.Context, send func(*pb.FromApplication) error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-o.filled:
		}
		// The first worker of a batch wakes this goroutine ahead of the others. Let them add their steps.
		runtime.Gosched()
		for _, message := range o.take() {
			if send(message) != nil {
				return
			}
		}
	}
}

func (o *outbox) begin(message *pb.FromApplication, roomBytes int) {
	o.messages, o.roomBytes = append(o.messages, message), roomBytes
	select {
	case o.filled <- struct{}{}:
	default:
	}
}

func (o *outbox) take() []*pb.FromApplication {
	o.mu.Lock()
	defer o.mu.Unlock()
	messages := o.messages
	o.messages, o.roomBytes = nil, 0
	return messages
}
