package stream

import (
	"bytes"
	"fmt"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// Memory saves and replaces the state of an application that keeps it itself.
type Memory struct {
	Snapshot func() ([]byte, error)
	Restore  func([]byte) error
}

func (m Memory) answer(request *pb.FromHost, outbox *outbox) {
	answer := &pb.Memory{}
	attempt(func() error {
		if request.GetSnapshot() == nil {
			answer.Outcome = &pb.Memory_Restored{Restored: &pb.Nothing{}}
			return m.Restore(request.GetRestore())
		}
		snapshot, err := m.Snapshot()
		if err != nil {
			return err
		}
		// The application may return the very bytes that its next command changes.
		answer.Outcome = &pb.Memory_Snapshot{Snapshot: bytes.Clone(snapshot)}
		if _, err := outbox.measure(answer); err != nil {
			return fmt.Errorf("the snapshot %w", err)
		}
		return nil
	}, func(failed *failure) {
		if failed != nil {
			answer.Outcome = &pb.Memory_Failure{Failure: failed.text}
		}
		outbox.addMemory(answer)
		outbox.flush()
	})
}
