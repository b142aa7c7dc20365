package stream

import (
	"runtime"
	"sync"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// dispatcher hands the turns of the host to workers. Workers are reused, since a new goroutine would grow its
// stack again for each command.
type dispatcher struct {
	app      Application
	outbox   *outbox
	previews previews
	// memoryWork runs beside the receiver, which must see the end of the stream also while a snapshot hangs.
	memoryWork sync.WaitGroup

	// A worker takes mu before each step, and the receiver before each turn. So the writes of a handler under
	// a lock of the host happen before the reads of the next holder, and before a snapshot.
	mu      sync.Mutex
	waiting map[uint64]worker
	idle    []worker
	// stepsDue counts the turns that are not answered yet.
	stepsDue int
}

// worker is the inbox of a goroutine. It has room for the one turn that a run can be due.
type worker chan *pb.Turn

func newDispatcher(app Application, outbox *outbox) *dispatcher {
	previews := newPreviews(app.Declaration)
	return &dispatcher{app: app, outbox: outbox, previews: previews, waiting: map[uint64]worker{}}
}

func (d *dispatcher) receive(next func() (*pb.FromHost, error)) {
	for {
		message, err := next()
		if err != nil {
			return
		}
		d.dispatch(message)
	}
}

func (d *dispatcher) dispatch(message *pb.FromHost) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if message.Memory != nil {
		d.memoryWork.Wait()
		d.memoryWork.Go(func() { d.app.Memory.answer(message, d.outbox) })
	}
	for _, turn := range message.Turns {
		d.memoryWork.Wait()
		if turn.GetAbort() == nil {
			d.stepsDue++
		}
		if turn.GetStart() != nil {
			d.freeWorker() <- turn
		} else if inbox, ok := d.waiting[turn.Run]; ok {
			delete(d.waiting, turn.Run)
			inbox <- turn
		}
	}
}

func (d *dispatcher) freeWorker() worker {
	if last := len(d.idle) - 1; last >= 0 {
		inbox := d.idle[last]
		d.idle = d.idle[:last]
		return inbox
	}
	inbox := make(worker, 1)
	go d.work(inbox)
	return inbox
}

// work ends only with a run that is aborted.
func (d *dispatcher) work(inbox worker) {
	for turn := range inbox {
		run := &Run{Start: turn.GetStart(), id: turn.Run, dispatcher: d, inbox: inbox}
		run.execute()
		d.mu.Lock()
		d.idle = append(d.idle, inbox)
		d.mu.Unlock()
	}
}

// submit sends a step. It replaces a step that is too large with a failure, and returns false then. The failure
// keeps all operations that a preview could have carried, since the hosts of some replicas may have performed
// them already.
func (d *dispatcher) submit(step *pb.Step, inbox worker) bool {
	size, err := d.outbox.measure(step)
	if err != nil {
		failure := &pb.Step_Failure{Failure: "the step " + err.Error()}
		d.submit(&pb.Step{Run: step.Run, Operations: d.outbox.previewable(step.Operations), End: failure}, inbox)
		return false
	}
	d.mu.Lock()
	if step.End == nil {
		d.waiting[step.Run] = inbox
	}
	d.stepsDue--
	othersFollow := d.stepsDue > 0
	d.mu.Unlock()
	if d.outbox.addStep(step, size) {
		if othersFollow {
			// Their steps can share the message.
			runtime.Gosched()
		}
		d.outbox.flush()
	}
	return true
}
