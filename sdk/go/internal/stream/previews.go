package stream

import (
	"sync/atomic"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

const (
	// workMin is the least time between an unlock and its step that counts as work.
	workMin = time.Millisecond
	// previewSteps is the number of steps without such work after which a handler sends no more previews.
	previewSteps = 32
)

// previews learns which handlers work after an unlock. Only their unlocks are sent at once. Most steps follow
// their unlock directly, and a message or a timer for each unlock would slow them down.
type previews struct {
	// credits has an entry for each command, and a last one for the fallback. It is empty for an atomic
	// application, whose runs keep their locks, and for one with a memory, whose previews the host ignores.
	credits []atomic.Int32
}

func newPreviews(declared *pb.Declaration) previews {
	if declared.GetAtomic() || declared.GetOwnMemory() {
		return previews{}
	}
	return previews{make([]atomic.Int32, len(declared.GetCommands())+1)}
}

// creditOf returns the number of steps for which a handler still sends previews, or nil if it never does.
func (p previews) creditOf(start *pb.Start) *atomic.Int32 {
	if len(p.credits) == 0 || start.GetBatch() != nil {
		return nil
	}
	if _, isRaw := start.Handler.(*pb.Start_Raw); isRaw {
		return &p.credits[len(p.credits)-1]
	}
	return &p.credits[start.GetCommand()]
}

// Unlocked sends the collected operations as a preview, if work is likely to follow.
func (r *Run) Unlocked() {
	credit := r.dispatcher.previews.creditOf(r.Start)
	if credit == nil || r.aborted {
		return
	}
	if credit.Load() > 0 {
		r.dispatcher.outbox.addPreview(&pb.Step{Run: r.id, Operations: r.operations})
		r.dispatcher.outbox.flush()
	}
	if r.unlocked.IsZero() {
		r.unlocked = time.Now()
	}
}

// noteWork updates the credit at the end of a step.
func (r *Run) noteWork() {
	if r.unlocked.IsZero() {
		return
	}
	credit := r.dispatcher.previews.creditOf(r.Start)
	if time.Since(r.unlocked) >= workMin {
		credit.Store(previewSteps)
	} else if credit.Load() > 0 {
		credit.Add(-1)
	}
	r.unlocked = time.Time{}
}
