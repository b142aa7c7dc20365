package smrcloud

import "github.com/smrcloud/smrcloud/sdk/go/internal/pb"

// Sequence gives out the numbers from 1 on, each at most once. Unlike with a [Counter], commands do not wait
// for each other, and a number stays used if its command is refused, fails or starts again.
type Sequence struct{ counter Counter }

// NewSequence declares a sequence. It continues a counter that had its name.
func NewSequence(app *Application, name string) *Sequence {
	declared := &pb.Container{Name: name, Kind: pb.Container_COUNTER, HasGaps: new(true)}
	return &Sequence{Counter{app.addContainer(declared)}}
}

// Next draws a number. It counts as a write, and panics after 2^53 - 1.
func (s *Sequence) Next(ctx *Context) int64 {
	number, ok := s.counter.Add(ctx, 1)
	if !ok {
		panic("smrcloud: a sequence has no number above 2^53 - 1")
	}
	return number
}
