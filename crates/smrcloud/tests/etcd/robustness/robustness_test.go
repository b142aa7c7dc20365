// Package robustness runs etcd's own traffic during faults, and judges it with etcd's own validator.
package robustness

import (
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"etcdsuites/store"
)

var traffics = map[string]traffic.Traffic{"etcd": traffic.EtcdPutDeleteLease, "kubernetes": traffic.Kubernetes}

func TestGuaranteesHoldWhenThePrimaryIsKilled(t *testing.T) {
	for name, kind := range traffics {
		t.Run(name, func(t *testing.T) {
			s := store.Fresh(t, store.Options{Replicated: true})
			requireValid(t, record(t, s, kind, s.KillPrimary))
		})
	}
}

func TestGuaranteesHoldWithALyingReplica(t *testing.T) {
	if store.UnderTest() != "pbft" {
		t.Skip("only pbft tolerates lies")
	}
	for _, lie := range []string{"wrong-outcomes", "forge-replies", "equivocate"} {
		for name, kind := range traffics {
			t.Run(lie+"/"+name, func(t *testing.T) {
				requireValid(t, record(t, store.Fresh(t, store.Options{Lie: lie}), kind, func() {}))
			})
		}
	}
}

func TestALostEventFailsTheValidation(t *testing.T) {
	h := record(t, store.Fresh(t, store.Options{}), traffic.EtcdPut, func() {})
	requireValid(t, h)
	// The observer loses the event, although the list of persisted requests is partly made from its events.
	answered, responses := h.answeredWrites(), h.observed().Responses
	responses = responses[len(responses)/2:]
	victim := &responses[slices.IndexFunc(responses, func(response model.WatchResponse) bool {
		return len(response.Events) > 0 && answered[response.Events[0].Revision] != nil
	})]
	victim.Events = victim.Events[1:]
	if result := judge(t, h, zap.NewNop()).Watch; result.Status != validate.Failure || !strings.Contains(result.Message, "Reliable") {
		t.Fatalf("the validation of watches ended with %q, not with a broken guarantee Reliable", result)
	}
}

func requireValid(t *testing.T, h history) {
	result := judge(t, h, zaptest.NewLogger(t))
	// A check that did not run has neither an error nor the status Success.
	for name, check := range map[string]validate.Result{
		"assumptions": result.Assumptions, "linearization": result.Linearization.Result,
		"watch": result.Watch, "serializable": result.Serializable,
	} {
		if check.Status != validate.Success {
			t.Errorf("the check %s ended with %q", name, check)
		}
	}
	stats := traffic.CalculateStats(h.reports, 0, time.Hour)
	t.Logf("%d requests were answered, and %d failed", stats.Successes, stats.Failures)
	if stats.Successes < stats.Failures {
		t.Error("fewer than half of the requests were answered")
	}
}

func judge(t *testing.T, h history, log *zap.Logger) validate.RobustnessResult {
	persisted, err := h.persisted()
	store.Check(t, err)
	config := validate.Config{ExpectRevisionUnique: h.uniqueRevisions}
	return validate.ValidateAndReturnVisualize(log, config, h.reports, persisted, 5*time.Minute)
}
