package tools

import (
	"cmp"
	"os"
	"os/exec"
	"strings"
	"testing"

	"etcdsuites/store"
)

func TestPatroniTakesKeepsAndLosesItsLeaderKey(t *testing.T) {
	if testing.Short() {
		t.Skip("it needs Patroni, and waits for a lease")
	}
	address := strings.TrimPrefix(store.Fresh(t, store.Options{}).Endpoints()[0], "http://")
	python := cmp.Or(os.Getenv("PATRONI_PYTHON"), "python3")
	store.Run(t, exec.CommandContext(store.Context(t), python, "patroni_leader.py", address))
}
