package stream

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// Run is one execution of a command.
type Run struct {
	Start *pb.Start

	id         uint64
	dispatcher *dispatcher
	inbox      worker
	operations []*pb.Operation
	aborted    bool
	// unlocked is the time of the first unlock among the operations, if there is one.
	unlocked time.Time
	// ended is atomic, because a context that outlives its handler is used from other goroutines.
	ended atomic.Bool
}

// Record collects an operation for the next step.
func (r *Run) Record(operation *pb.Operation) {
	r.RequireOpen()
	r.operations = append(r.operations, operation)
}

// Ask ends the step with an operation, and returns its result. If the run is aborted, Ask ends the goroutine.
// Unlike a panic, a handler cannot recover from that.
func (r *Run) Ask(operation *pb.Operation) *pb.Result {
	r.Record(operation)
	var result *pb.Result
	if r.submit(&pb.Step{}) {
		result = (<-r.inbox).GetResult()
	}
	if result == nil {
		r.aborted = true
		runtime.Goexit()
	}
	return result
}

// RequireOpen panics if the handler has ended.
func (r *Run) RequireOpen() {
	if r.ended.Load() {
		panic("smrcloud: a context or lock was used after its command ended; do not keep it")
	}
}

func (r *Run) execute() {
	var last *pb.Step
	attempt(func() (err error) {
		last, err = r.dispatcher.app.Execute(r)
		return err
	}, func(failed *failure) {
		r.ended.Store(true)
		if failed != nil {
			last = &pb.Step{End: &pb.Step_Failure{Failure: failed.text}, FailureType: failed.typeName}
		}
		r.submit(last)
	})
}

func (r *Run) submit(step *pb.Step) bool {
	r.noteWork()
	step.Run, step.Operations = r.id, r.operations
	r.operations = nil
	return !r.aborted && r.dispatcher.submit(step, r.inbox)
}
