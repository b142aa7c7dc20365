package robustness

import (
	"fmt"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// history is all that the clients of a run sent and received.
type history struct {
	reports         []report.ClientReport
	observer        int // the client that watched all keys from the start
	lastRevision    int64
	uniqueRevisions bool
}

// persisted lists the writes in the order of their revisions. Without that list the validator silently skips
// watches and old revisions. etcd reads it from its log files. Here it comes from the replies, so that events
// are checked against another source. Only revoked leases and unanswered writes come from the observer.
func (h history) persisted() (requests []model.EtcdRequest, err error) {
	answered, observed := h.answeredWrites(), h.observedWrites()
	for revision := int64(2); revision <= h.lastRevision; revision++ {
		writes := answered[revision]
		if writes == nil {
			writes = observed[revision]
		}
		if writes == nil {
			return nil, fmt.Errorf("revision %d has neither a reply nor an event", revision)
		}
		requests = append(requests, model.EtcdRequest{Type: model.Txn, Txn: &model.TxnRequest{OperationsOnSuccess: writes}})
	}
	// The validator assumes that an unanswered compaction had no effect, unless it is in the list.
	for request, response := range h.operations {
		if request.Type == model.Compact && response.Error != "" {
			requests = append(requests, request)
		}
	}
	return requests, nil
}

func (h history) answeredWrites() map[int64][]model.EtcdOperation {
	writes := map[int64][]model.EtcdOperation{}
	for request, response := range h.operations {
		if response.Txn == nil {
			continue
		}
		branch := request.Txn.OperationsOnSuccess
		if response.Txn.Failure {
			branch = request.Txn.OperationsOnFailure
		}
		for i, op := range branch {
			if op.Type == model.PutOperation || op.Type == model.DeleteOperation && response.Txn.Results[i].Deleted > 0 {
				op.Put.LeaseID = 0 // The list has no grants.
				writes[response.Revision] = append(writes[response.Revision], op)
			}
		}
	}
	return writes
}

func (h history) observedWrites() map[int64][]model.EtcdOperation {
	writes := map[int64][]model.EtcdOperation{}
	for _, response := range h.observed().Responses {
		for _, event := range response.Events {
			writes[event.Revision] = append(writes[event.Revision], model.EtcdOperation{
				Type: event.Type, Put: model.PutOptions{Key: event.Key, Value: event.Value}, Delete: model.DeleteOptions{Key: event.Key},
			})
		}
	}
	return writes
}

func (h history) observed() model.WatchOperation {
	return h.reports[slices.IndexFunc(h.reports, func(r report.ClientReport) bool { return r.ClientID == h.observer })].Watch[0]
}

func (h history) operations(yield func(model.EtcdRequest, model.MaybeEtcdResponse) bool) {
	for _, client := range h.reports {
		for _, op := range client.KeyValue {
			if !yield(op.Input.(model.EtcdRequest), op.Output.(model.MaybeEtcdResponse)) {
				return
			}
		}
	}
}
