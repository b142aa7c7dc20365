package stream

import (
	"math"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

const limitBytes = 1000

func sentBy(use func(*outbox)) (sent []*pb.FromApplication) {
	use(newOutbox(limitBytes, func(message *pb.FromApplication) { sent = append(sent, message) }))
	return sent
}

func reply(bytes int) *pb.Step {
	return &pb.Step{End: &pb.Step_Reply{Reply: make([]byte, bytes)}}
}

func TestStepsShareAMessageUpToItsLimit(t *testing.T) {
	got := sentBy(func(o *outbox) {
		for _, step := range []*pb.Step{reply(494), reply(494), reply(0)} {
			size, _ := o.measure(step)
			o.addStep(step, size)
		}
		o.flush()
	})
	if len(got) != 2 || proto.Size(got[0]) != limitBytes || len(got[1].Steps) != 1 {
		t.Errorf("got %v", got)
	}
}

func TestAStepThatFitsNoMessageBecomesAFailure(t *testing.T) {
	got := sentBy(func(o *outbox) { newDispatcher(Application{}, o).submit(reply(limitBytes), nil) })
	if !strings.Contains(got[0].Steps[0].GetFailure(), "at most 1000") {
		t.Errorf("got %v", got)
	}
}

func TestAStepThatFitsNoMessageRepeatsExactlyWhatItsPreviewsCouldCarry(t *testing.T) {
	unlock := &pb.Operation{Operation: &pb.Operation_Unlock{Unlock: &pb.Nothing{}}}
	write := func(bytes int) *pb.Operation {
		return &pb.Operation{Operation: &pb.Operation_Write{Write: &pb.Entry{Key: make([]byte, bytes)}}}
	}
	for bytes := range limitBytes {
		operations := []*pb.Operation{write(1), unlock, write(bytes), unlock, write(limitBytes)}
		got := sentBy(func(o *outbox) {
			o.addPreview(&pb.Step{Run: math.MaxUint64, Operations: operations[:2]})
			o.addPreview(&pb.Step{Run: math.MaxUint64, Operations: operations[:4]})
			newDispatcher(Application{}, o).submit(&pb.Step{Run: math.MaxUint64, Operations: operations}, nil)
		})
		preview, step := got[len(got)-2].Previews[0], got[len(got)-1].Steps[0]
		if step.GetFailure() == "" || !slices.Equal(step.Operations, preview.Operations) {
			t.Fatalf("%d bytes: the step %v follows the preview %v", bytes, step, preview)
		}
	}
}

func TestASnapshotThatFitsNoMessageBecomesAFailure(t *testing.T) {
	memory := Memory{Snapshot: func() ([]byte, error) { return make([]byte, limitBytes), nil }}
	request := &pb.FromHost{Memory: &pb.FromHost_Snapshot{Snapshot: &pb.Nothing{}}}
	got := sentBy(func(o *outbox) { memory.answer(request, o) })
	if !strings.Contains(got[0].Memory.GetFailure(), "at most 1000") {
		t.Errorf("got %v", got)
	}
}
