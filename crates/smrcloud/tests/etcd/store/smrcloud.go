package store

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

const name = "store"

type smrcloud struct {
	t       testing.TB
	options Options
	home    string
	gateway *Process
	url     string
}

// replica is an entry of `smrcloud status --json`.
type replica struct {
	ID, Pid, Slot  int
	State, Address string
	Primary        bool
}

func startSMRCloud(t testing.TB, options Options) Store {
	t.Helper()
	if !filepath.IsAbs(os.Getenv("SMRCLOUD")) {
		t.Fatal("set SMRCLOUD to the absolute path of the smrcloud command")
	}
	s := &smrcloud{t: t, options: options, home: t.TempDir()}
	// The mode of a temporary directory follows the umask.
	if err := os.Chmod(s.home, 0o700); err != nil {
		t.Fatal(err)
	}
	s.eraseAfterTest()
	s.up(s.write("store.toml", s.description()))
	if options.Lie != "" {
		s.corruptPrimary()
	}
	s.gateway, s.url = s.startGateway()
	return s
}

// Gateway returns that process of a store that is no etcd.
func Gateway(s Store) *Process { return s.(*smrcloud).gateway }

// AwaitEqualReplicas returns when all replicas of a store that is no etcd have executed the same slot.
func AwaitEqualReplicas(s Store) {
	Until(s.(*smrcloud).t, "no replica lags", func() bool {
		all := s.(*smrcloud).status()
		return !slices.ContainsFunc(all, func(r replica) bool { return r.State != "ready" || r.Slot != all[0].Slot })
	})
}

// AddGateway starts a further one, and also returns its URL.
func AddGateway(s Store, flags ...string) (*Process, string) {
	return s.(*smrcloud).startGateway(flags...)
}

func (s *smrcloud) Endpoints() []string { return []string{s.url} }

func (s *smrcloud) Pids() []int { return append(s.Replicas(), s.gateway.Pid) }

func (s *smrcloud) Replicas() (pids []int) {
	for _, r := range s.status() {
		if r.Pid <= 0 || r.State == "down" {
			s.t.Fatalf("replica %d has no process; its state is %q", r.ID, r.State)
		}
		pids = append(pids, r.Pid)
	}
	return pids
}

func (s *smrcloud) KillPrimary() {
	killed := s.primary()
	Check(s.t, syscall.Kill(killed.Pid, syscall.SIGKILL))
	s.await("the supervisor restarts the primary", func(r replica) bool { return r.ID == killed.ID && r.Pid != killed.Pid })
}

func (s *smrcloud) Restart() { s.up(name) }

// Backup includes the keys, so that the running gateway accepts the restored service.
func (s *smrcloud) Backup() func() {
	file, passphrase := filepath.Join(s.home, "backup"), s.write("passphrase", "the passphrase of a test\n")
	s.run("backup", name, file, "--with-keys", "--passphrase-file", passphrase)
	return func() {
		s.run("down", name, "--erase")
		s.run("restore", file, "--passphrase-file", passphrase)
	}
}

func (s *smrcloud) Import(url string) { s.run("import", name, "--from-etcd", url) }

// ImportCommand returns `smrcloud import --json` for a store that is no etcd.
func ImportCommand(s Store, flags ...string) *exec.Cmd {
	return s.(*smrcloud).command(append([]string{"import", name, "--json"}, flags...)...)
}

func (s *smrcloud) description() string {
	against := map[string]string{"paxos": "crash", "pbft": "byzantine"}[UnderTest()]
	text := fmt.Sprintf(`name = %q
application.builtin = "etcd"
wish = { faults = 1, against = %q, durability = "disk" }
protocol.name = %q
`, name, against, UnderTest())
	if s.options.QuotaBytes != 0 {
		text += fmt.Sprintf("settings.state_bytes_max = %d\n", s.options.QuotaBytes)
	}
	return text
}

func (s *smrcloud) up(service string) {
	words := []string{"up", service, "--detach"}
	if s.options.Unsupervised || s.options.Lie != "" {
		words = append(words, "--no-supervisor")
	}
	s.run(words...)
}

// eraseAfterTest leaves the erasure to a shell that waits for the end of its input. The detached service
// then also stops if the test process is killed or times out.
func (s *smrcloud) eraseAfterTest() {
	eraser := exec.Command("sh", "-c", `read -r _; exec "$SMRCLOUD" down "$0" --erase`, name)
	eraser.Env = s.command().Env
	eraser.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := eraser.StdinPipe()
	Check(s.t, err)
	Check(s.t, eraser.Start())
	s.t.Cleanup(func() {
		logs, _ := filepath.Glob(filepath.Join(s.home, "services", name, "replicas/*/replica.log"))
		for _, log := range logs {
			showAfterFailure(s.t, log, log)
		}
		input.Close()
		if err := eraser.Wait(); err != nil {
			s.t.Errorf("smrcloud down in %s: %v", s.home, err)
		}
	})
}

// corruptPrimary starts the primary again with its own command line and --misbehave. The service is idle
// meanwhile, so the view stays. Only a primary can equivocate. The status does not know the new process.
func (s *smrcloud) corruptPrimary() {
	honest := s.primary()
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", honest.Pid))
	Check(s.t, err)
	words := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")
	// With this flag, the replica would exit at the end of its empty input.
	words = slices.DeleteFunc(words, func(word string) bool { return word == "--die-with-parent" })
	Check(s.t, syscall.Kill(honest.Pid, syscall.SIGKILL))
	Until(s.t, "the primary exits", func() bool { return s.status()[honest.ID].State == "down" })
	command := exec.Command(words[0], append(words[1:], "--listen", honest.Address, "--misbehave", s.options.Lie)...)
	command.Env = s.command().Env
	liar := Start(s.t, command)
	liar.Await("misbehaves on purpose")
	liar.Await("connected to peer")
}

func (s *smrcloud) startGateway(flags ...string) (*Process, string) {
	scheme, words := "http://", []string{"gateway", name, "--etcd", "127.0.0.1:0", "--json"}
	if tls := s.options.TLS; tls != nil {
		scheme, words = "https://", append(words, "--tls-cert", tls.Cert, "--tls-key", tls.Key)
		if tls.ClientCA != "" {
			words = append(words, "--tls-client-ca", tls.ClientCA)
		}
	}
	gateway := Start(s.t, s.command(append(words, flags...)...))
	var ready struct{ Listen string }
	Check(s.t, json.Unmarshal([]byte(gateway.Await(`"listen"`)), &ready))
	return gateway, scheme + ready.Listen
}

func (s *smrcloud) primary() replica {
	return s.await("the service has a primary", func(r replica) bool { return r.Primary })
}

// await returns a ready replica that meets the condition.
func (s *smrcloud) await(description string, condition func(replica) bool) (found replica) {
	Until(s.t, description, func() bool {
		return slices.ContainsFunc(s.status(), func(r replica) bool {
			found = r
			return r.State == "ready" && condition(r)
		})
	})
	return found
}

func (s *smrcloud) status() []replica {
	// The exit code is not 0 while a replica is down.
	output, exit := s.command("status", name, "--json").Output()
	var status struct{ Replicas []replica }
	if err := json.Unmarshal(output, &status); err != nil || len(status.Replicas) == 0 {
		s.t.Fatalf("smrcloud status (%v) lists no replicas: %s", exit, output)
	}
	return status.Replicas
}

func (s *smrcloud) write(file, text string) string {
	path := filepath.Join(s.home, file)
	Check(s.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (s *smrcloud) run(words ...string) { Run(s.t, s.command(words...)) }

func (s *smrcloud) command(words ...string) *exec.Cmd {
	command := exec.Command(os.Getenv("SMRCLOUD"), words...)
	command.Env = append(os.Environ(), "SMRCLOUD_HOME="+s.home)
	return command
}
