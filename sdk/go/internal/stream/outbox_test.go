package stream

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

const limitBytes = 1000

func submitReplies(sizes ...int) []*pb.FromApplication {
	d := newDispatcher(Application{}, newOutbox(limitBytes))
	for _, size := range sizes {
		d.submit(&pb.Step{End: &pb.Step_Reply{Reply: make([]byte, size)}}, nil)
	}
	return d.outbox.take()
}

func TestStepsShareAMessageUpToItsLimit(t *testing.T) {
	got := submitReplies(494, 494, 0)
	if len(got) != 2 || proto.Size(got[0]) != limitBytes || len(got[1].Steps) != 1 {
		t.Errorf("got %v", got)
	}
}

func TestAStepThatFitsNoMessageBecomesAFailure(t *testing.T) {
	if got := submitReplies(limitBytes); !strings.Contains(got[0].Steps[0].GetFailure(), "at most 1000") {
		t.Errorf("got %v", got)
	}
}

func TestASnapshotThatFitsNoMessageBecomesAFailure(t *testing.T) {
	outbox := newOutbox(limitBytes)
	memory := Memory{Snapshot: func() ([]byte, error) { return make([]byte, limitBytes), nil }}
	memory.answer(&pb.FromHost{Memory: &pb.FromHost_Snapshot{Snapshot: &pb.Nothing{}}}, outbox)
	if got := outbox.take(); !strings.Contains(got[0].Memory.GetFailure(), "at most 1000") {
		t.Errorf("got %v", got)
	}
}
