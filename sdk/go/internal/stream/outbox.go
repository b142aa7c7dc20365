package stream

import (
	"fmt"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// failureBytesMax bounds the parts of a step beside its operations, if it fails because of its size.
const failureBytesMax = 128

// outbox packs all steps that are ready into as few messages as the limit allows. Adding never blocks: the
// queue holds at most one step and its previews for each open run. It has no goroutine, since each hand-over
// wakes a thread.
type outbox struct {
	limitBytes int

	sending sync.Mutex
	send    func(*pb.FromApplication)

	mu       sync.Mutex
	messages []*pb.FromApplication
	// roomBytes is left in the last of the messages.
	roomBytes int
}

func newOutbox(limitBytes int, send func(*pb.FromApplication)) *outbox {
	return &outbox{limitBytes: limitBytes, send: send}
}

// measure returns the bytes that a part adds to a message, or an error if it fits into none.
func (o *outbox) measure(part proto.Message) (int, error) {
	size := fieldBytes(part)
	if size > o.limitBytes {
		return 0, fmt.Errorf("has %d bytes; a message to the host has at most %d", size, o.limitBytes)
	}
	return size, nil
}

// previewable returns the operations up to the last unlock that fits into a message beside a failure.
func (o *outbox) previewable(operations []*pb.Operation) []*pb.Operation {
	count, size := 0, failureBytesMax
	for index, operation := range operations {
		if size += fieldBytes(operation); size > o.limitBytes {
			break
		}
		if operation.GetUnlock() != nil {
			count = index + 1
		}
	}
	return operations[:count]
}

func fieldBytes(part proto.Message) int {
	const tagBytes = 1
	return tagBytes + protowire.SizeBytes(proto.Size(part))
}

// addStep reports whether the step began a message. The caller must flush then.
func (o *outbox) addStep(step *pb.Step, size int) (began bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	began = size > o.roomBytes
	if began {
		o.begin(&pb.FromApplication{}, o.limitBytes)
	}
	last := o.messages[len(o.messages)-1]
	last.Steps = append(last.Steps, step)
	o.roomBytes -= size
	return began
}

func (o *outbox) addMemory(answer *pb.Memory) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.begin(&pb.FromApplication{Memory: answer}, 0)
}

// addPreview drops a preview that the failure of its step could not repeat.
func (o *outbox) addPreview(preview *pb.Step) {
	if len(o.previewable(preview.Operations)) < len(preview.Operations) {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.begin(&pb.FromApplication{Previews: []*pb.Step{preview}}, 0)
}

func (o *outbox) flush() {
	o.sending.Lock()
	defer o.sending.Unlock()
	for _, message := range o.take() {
		o.send(message)
	}
}

func (o *outbox) begin(message *pb.FromApplication, roomBytes int) {
	o.messages, o.roomBytes = append(o.messages, message), roomBytes
}

func (o *outbox) take() []*pb.FromApplication {
	o.mu.Lock()
	defer o.mu.Unlock()
	messages := o.messages
	o.messages, o.roomBytes = nil, 0
	return messages
}
