package store

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Process is a child that runs no longer than its test.
type Process struct {
	*os.Process
	t      testing.TB
	log    string
	exited chan struct{}
}

// Start runs a command in the background. A failed test shows the end of its output.
func Start(t testing.TB, command *exec.Cmd) *Process {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "output"))
	Check(t, err)
	defer log.Close()
	command.Stdout, command.Stderr = log, log
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	Check(t, command.Start())
	p := &Process{command.Process, t, log.Name(), make(chan struct{})}
	go func() {
		command.Wait()
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.Stop()
		showAfterFailure(t, command.String(), p.log)
	})
	return p
}

// Stop kills the process and waits for its exit.
func (p *Process) Stop() {
	p.Kill()
	<-p.exited
}

// Output returns the standard output and error so far.
func (p *Process) Output() string {
	output, err := os.ReadFile(p.log)
	Check(p.t, err)
	return string(output)
}

// Await returns the first complete line of the output that contains the text.
func (p *Process) Await(text string) (found string) {
	p.t.Helper()
	Until(p.t, "a process prints "+text, func() bool {
		exited := false
		select {
		case <-p.exited:
			exited = true
		default:
		}
		for found = range strings.Lines(p.Output()) {
			if strings.Contains(found, text) && strings.HasSuffix(found, "\n") {
				return true
			}
		}
		if exited {
			p.t.Fatalf("process %d exited before it printed %s", p.Pid, text)
		}
		return false
	})
	return found
}

// Run returns the standard output of a command, which must succeed.
func Run(t testing.TB, command *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	command.Stderr = &stderr
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", command, err, output, &stderr)
	}
	return string(output)
}

// Tool returns the executable of a tool from go.mod. Go builds it once and keeps it in its cache.
func Tool(t testing.TB, path string) string {
	t.Helper()
	return strings.TrimSpace(Run(t, exec.Command("go", "tool", "-n", "go.etcd.io/etcd/"+path)))
}

func showAfterFailure(t testing.TB, title, file string) {
	if t.Failed() {
		log, _ := os.ReadFile(file)
		t.Logf("last output of %s:\n%s", title, log[max(0, len(log)-2000):])
	}
}
