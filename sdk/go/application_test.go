package smrcloud

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

func TestAMistakeFailsOnlyItsCommand(t *testing.T) {
	var app *Application
	var table *Table[any]
	for want, mistake := range map[string]func(*Context){
		"no JSON form":          func(ctx *Context) { table.Put(ctx, "k", math.NaN()) },
		"is not UTF-8":          func(ctx *Context) { table.Put(ctx, "k", []any{"\\\xff"}) },
		`key "\xff"`:            func(ctx *Context) { table.Get(ctx, "\xff") },
		`word "\xff"`:           func(ctx *Context) { ctx.Spawn("\xff") },
		"delay -1s is negative": func(ctx *Context) { ctx.After(-time.Second, "a") },
		"limit -1":              func(ctx *Context) { table.Scan(ctx, Limit(-1)) },
		"at least 1":            func(ctx *Context) { ctx.RandomBelow(0) },
		"panic: \ufffd":         func(*Context) { panic("\xff") },
		"called runtime.Goexit": func(*Context) { runtime.Goexit() },
		"before Run":            func(*Context) { NewMutex(app, "late") },
	} {
		app = NewNonAtomic("test")
		table = NewTable[any](app, "table")
		h := serve(t, app, mistake, func(*Context) {})
		h.failingTurn(`start {}`, want)
		h.turn(`run: 1 start {command: 1}`, `run: 1 text: "ok"`)
	}
}

func TestOnlyARefusalReachesTheCaller(t *testing.T) {
	for err, want := range map[error]string{
		fmt.Errorf("private: %w", Refusal("no")): `reply: "error: no"`,
		errors.New("broken"):                     `failure: "broken" failure_type: "error"`,
		errors.New(""):                           `failure: "" failure_type: "error"`,
		fmt.Errorf("%w", syscall.EPIPE):          `failure: "broken pipe" failure_type: "Errno"`,
	} {
		app := NewNonAtomic("test")
		app.Fallback(func(*Context, []byte) ([]byte, error) { return []byte("dropped"), err })
		serve(t, app).turn(`start {raw: ""}`, want)
	}
}

func TestAnAbortUnwindsAHandlerThatRecoversAndSendsNothing(t *testing.T) {
	app := NewNonAtomic("test")
	counter, unwound := NewCounter(app, "counter"), make(chan struct{})
	h := serve(t, app, func(ctx *Context) {
		defer close(unwound)
		defer counter.Add(ctx, 2)
		func() {
			defer func() { recover() }()
			counter.Add(ctx, 1)
		}()
		t.Error("the handler continued")
	}, func(*Context) {})
	h.turn(`start {}`, `operations {count: 1}`)
	h.send(`turns {abort {}}`)
	<-unwound
	h.turn(`run: 1 start {command: 1}`, `run: 1 text: "ok"`)
}

func TestAHandlerThatHasWorkedAfterAnUnlockSendsTheNextOneAtOnce(t *testing.T) {
	app := NewNonAtomic("test")
	mutex := NewMutex(app, "mutex")
	h := serve(t, app, func(ctx *Context) {
		mutex.Lock(ctx).Unlock()
		time.Sleep(2 * time.Millisecond)
	})
	const preview, step = `previews {operations {unlock {}}}`, `steps {operations {unlock {}} text: "ok"}`
	for _, messages := range [][]string{{step}, {preview, step}} {
		h.turn(`start {}`, `operations {lock {keys: ""}}`)
		h.send(`turns {result {entries {}}}`)
		for _, want := range messages {
			if got := h.receive(); !proto.Equal(got, parse(t, want, &pb.FromApplication{})) {
				t.Fatalf("got %v, want %s", got, want)
			}
		}
	}
}

func TestRunsThatWaitDoNotHoldUpOthers(t *testing.T) {
	const runs = 1500
	app := NewNonAtomic("test")
	mutex, total := NewMutex(app, "mutex"), 0
	app.Memory(func() ([]byte, error) { return fmt.Append(nil, total), nil }, nil)
	h := serve(t, app, func(ctx *Context) {
		defer mutex.Lock(ctx).Unlock()
		total++
	})
	for run := range runs {
		h.send(fmt.Sprintf(`turns {run: %d start {}}`, run))
	}
	for range runs {
		h.step()
	}
	for run := runs - 1; run >= 0; run-- {
		id := fmt.Sprint("run: ", run)
		h.turn(id+` result {entries {}}`, id+` operations {unlock {}} text: "ok"`)
	}
	h.send(`snapshot {}`)
	if got := h.receive(); string(got.Memory.GetSnapshot()) != fmt.Sprint(runs) {
		t.Errorf("got %v", got)
	}
}

func TestAFailedSnapshotOrRestoreIsReported(t *testing.T) {
	app := NewNonAtomic("test")
	app.Memory(func() ([]byte, error) { panic("cannot save") }, func([]byte) error { return os.ErrInvalid })
	h := serve(t, app)
	for request, want := range map[string]string{`snapshot {}`: "cannot save", `restore: ""`: "invalid"} {
		h.send(request)
		if got := h.receive(); !strings.Contains(got.Memory.GetFailure(), want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

func TestRunReturnsWhileACommandHangs(t *testing.T) {
	for name, end := range map[string]func(*host, *os.Process){
		"lost host": func(h *host, _ *os.Process) { h.server.Stop() },
		"SIGTERM":   func(_ *host, process *os.Process) { process.Signal(syscall.SIGTERM) },
	} {
		h, address := listen(t)
		process, output := startProcess(t, address)
		h.accept()
		h.send(`turns {start {raw: ""}}`)
		h.turn(`run: 1 start {}`, `run: 1 text: "ok"`)
		end(h, process.Process)
		if err := process.Wait(); err != nil || output.String() != "cleaned up\n" {
			t.Errorf("%s: got %q, %v", name, output, err)
		}
	}
}

func TestAProcessWithoutAHostSaysWhyItEnds(t *testing.T) {
	for _, c := range []struct {
		address, want string
		code          int
	}{{"", "smrcloud try", 2}, {"unix:" + t.TempDir() + "/none", "cannot attach", 1}} {
		process, output := startProcess(t, c.address)
		err := process.Wait()
		if process.ProcessState.ExitCode() != c.code || !strings.Contains(output.String(), c.want) {
			t.Errorf("%q: got %q, %v", c.address, output, err)
		}
	}
}

const asApplication = "application"

// TestMain lets the test program serve as the application of startProcess.
func TestMain(m *testing.M) {
	if len(os.Args) != 2 || os.Args[1] != asApplication {
		os.Exit(m.Run())
	}
	app := NewNonAtomic("test")
	app.Command("ping", func(*Context, []string) (string, error) { return OK, nil })
	app.Fallback(func(*Context, []byte) ([]byte, error) { select {} })
	app.Run()
	fmt.Println("cleaned up")
}

func startProcess(t *testing.T, address string) (*exec.Cmd, *strings.Builder) {
	process, output := exec.CommandContext(t.Context(), os.Args[0], asApplication), &strings.Builder{}
	process.Env = append(os.Environ(), "SMRCLOUD_HOST="+address, "SMRCLOUD_RULES="+strings.Join(rules, ","))
	process.Stdout, process.Stderr = output, output
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	return process, output
}

func TestAHostWithoutAllRulesIsRefused(t *testing.T) {
	process := exec.CommandContext(t.Context(), os.Args[0], asApplication)
	process.Env = append(os.Environ(), "SMRCLOUD_HOST=unix:unused", "SMRCLOUD_RULES=deterministic,keep-fields")
	output, err := process.CombinedOutput()
	if err == nil || !strings.Contains(string(output), "release the program with the current smrcloud") {
		t.Errorf("got %v and %s", err, output)
	}
}
