// Package smrtest tests an application with `smrcloud try`, which runs it in two processes and compares their
// replies and writes. It takes smrcloud from $SMRCLOUD or PATH.
package smrtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/smrcloud/smrcloud/sdk/go/client"
	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
)

// stopTimeout is the time that smrcloud has to end before it is killed.
const stopTimeout = 30 * time.Second

// Service is an application under test. Each method fails the test if the two processes differ, so only the
// goroutine of the test may call it.
type Service struct {
	t      testing.TB
	input  io.Writer
	output *json.Decoder
	woken  []Outcome
	parked []Parked
	// events has the JSON texts that the test has not taken yet, by stream.
	events      map[string][]string
	interleaves bool
}

// Start runs the command line of an application until the test ends. Its output goes to the log of the test.
func Start(t testing.TB, command ...string) *Service {
	t.Helper()
	arguments := append([]string{"try", "--json", "--"}, command...)
	process := exec.CommandContext(t.Context(), cmp.Or(os.Getenv("SMRCLOUD"), "smrcloud"), arguments...)
	input, err := process.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := process.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	process.Stderr, process.Cancel, process.WaitDelay = t.Output(), input.Close, stopTimeout
	if err := process.Start(); err != nil {
		t.Fatalf("cannot start smrcloud: %v; add it to PATH, or set SMRCLOUD", err)
	}
	// The exit code adds nothing: a difference or an early end has failed the test already.
	t.Cleanup(func() { _ = process.Wait() })
	return &Service{t: t, input: input, output: json.NewDecoder(output), events: map[string][]string{}}
}

// Call returns the reply to a verb and its arguments. It fails the test on a fault, or if the command waits.
func (s *Service) Call(words ...string) string {
	s.t.Helper()
	return s.replyOf(words, s.Send(words...))
}

// Invoke calls a command with a struct or map of named arguments, or nil. It decodes the result into the
// pointer result, unless that is nil. An error is a [client.Refusal]. A fault or a wait fails the test.
func (s *Service) Invoke(verb string, arguments, result any) error {
	s.t.Helper()
	object, err := jsonvalue.MarshalArguments(arguments)
	if err != nil {
		s.t.Fatalf("cannot call %q: %v", verb, err)
	}
	s.requireWord("verb", verb)
	outcome := s.exchange(fmt.Sprintf("!named %s %s", verb, object))
	reply := s.replyOf([]string{verb, string(object)}, outcome)
	if err := outcome.refusal(); err != nil || result == nil {
		return err
	}
	if err := jsonvalue.Unmarshal([]byte(reply), result); err != nil {
		s.t.Fatalf("the result %.200s of %q does not fit %T: %v", reply, verb, result, err)
	}
	return nil
}

// Release releases the application with further arguments on its command line, which choose another version.
// It runs the trial, and the migrations or their reverses. After an error, version and state are unchanged.
func (s *Service) Release(arguments ...string) error {
	s.t.Helper()
	for _, argument := range arguments {
		s.requireWord("argument", argument)
	}
	return s.exchange("!release " + strings.Join(arguments, " ")).refusal()
}

// Send returns the outcome of a verb and its arguments.
func (s *Service) Send(words ...string) Outcome {
	s.t.Helper()
	return s.exchange("!words " + s.arrayOf(words))
}

// SendRaw returns the outcome of a command of any bytes.
func (s *Service) SendRaw(command []byte) Outcome {
	s.t.Helper()
	return s.exchange(fmt.Sprintf("!hex %x", command))
}

// SendTogether runs commands side by side, and returns their outcomes. A lost update or a deadlock fails the
// test.
func (s *Service) SendTogether(commands ...[]string) []Outcome {
	s.t.Helper()
	var arrays []string
	for _, words := range commands {
		arrays = append(arrays, s.arrayOf(words))
	}
	report := s.ask("!together [" + strings.Join(arrays, ",") + "]")
	return outcomesOf(append(report.Beside, report.reported))[:len(commands)]
}

// Interleave also runs each later command beside itself and beside the last ones, on a copy of the state.
// From now on, each lost update or deadlock fails the test.
func (s *Service) Interleave() {
	s.t.Helper()
	s.exchange("!interleave")
	s.interleaves = true
}

// Pass lets agreed time pass, for timers and for waits with a timeout.
func (s *Service) Pass(duration time.Duration) {
	s.t.Helper()
	s.exchange(fmt.Sprintf("!pass %d", duration.Milliseconds()))
}

// As makes later commands come from another client.
func (s *Service) As(client uint8) {
	s.t.Helper()
	s.exchange(fmt.Sprintf("!as %d", client))
}

// Restore takes a checkpoint, and restores it in new processes.
func (s *Service) Restore() {
	s.t.Helper()
	s.exchange("!restore")
}

// Woken returns the outcomes of the waiting commands that ended since the last call of Woken.
func (s *Service) Woken() []Outcome {
	woken := s.woken
	s.woken = nil
	return woken
}

// Parked returns the timers and spawned commands that a fault has parked since the last call of Parked.
func (s *Service) Parked() []Parked {
	parked := s.parked
	s.parked = nil
	return parked
}

// Events returns the values that commands have appended to a stream since the last call for it.
func Events[T any](s *Service, stream string) []T {
	s.t.Helper()
	values := make([]T, len(s.events[stream]))
	for i, text := range s.events[stream] {
		if err := jsonvalue.Unmarshal([]byte(text), &values[i]); err != nil {
			s.t.Fatalf("the event %.200s of %q does not fit %T: %v", text, stream, values[i], err)
		}
	}
	delete(s.events, stream)
	return values
}

// Parked is a timer or spawned command that ended with a fault. Only a timer of SetTimer has a name.
type Parked struct {
	Name    string `json:"name"`
	Command string `json:"command"`
	Reason  string `json:"reason"`
}

// Outcome is a reply, a fault, or the fact that the command waits on a condition.
type Outcome struct {
	// Reply has the bytes of the result, or "error: " and the reason of a refusal.
	Reply       string `json:"reply"`
	Fault       string `json:"fault"`
	Waits       bool   `json:"waits"`
	Refused     bool   `json:"refused"`
	RefusalCode string `json:"refusal_code"`
}

func (o Outcome) refusal() error {
	if !o.Refused {
		return nil
	}
	return client.Refusal(strings.TrimPrefix(o.Reply, "error: ")).WithCode(o.RefusalCode)
}

// reported is an outcome with the bytes of its reply, which need not be UTF-8.
type reported struct {
	Outcome
	Bytes []byte `json:"reply_base64"`
}

func outcomesOf(all []reported) (outcomes []Outcome) {
	for _, each := range all {
		each.Reply = string(each.Bytes)
		outcomes = append(outcomes, each.Outcome)
	}
	return outcomes
}

func (s *Service) replyOf(words []string, outcome Outcome) string {
	s.t.Helper()
	if outcome.Waits || outcome.Fault != "" {
		s.t.Fatalf("%q has no reply: %+v; use Send if that is expected", words, outcome)
	}
	return outcome.Reply
}

func (s *Service) arrayOf(words []string) string {
	s.t.Helper()
	array, err := json.Marshal(words)
	if err != nil || !utf8.ValidString(strings.Join(words, " ")) {
		s.t.Fatalf("%q is not UTF-8; use SendRaw", words)
	}
	return string(array)
}

func (s *Service) requireWord(what, word string) {
	s.t.Helper()
	if word == "" || strings.ContainsFunc(word, unicode.IsSpace) {
		s.t.Fatalf("the %s %q is not one word", what, word)
	}
}

func (s *Service) exchange(line string) Outcome {
	s.t.Helper()
	return outcomesOf([]reported{s.ask(line).reported})[0]
}

// report is a line of `smrcloud try --json`.
type report struct {
	reported
	Caller                 string
	Beside, Woken          []reported
	Parked                 []Parked
	Events                 []struct{ Stream, JSON string }
	Anomalies              []struct{ Message string }
	Differences, Undecided []string
}

func (s *Service) ask(line string) report {
	s.t.Helper()
	var report report
	_, err := fmt.Fprintln(s.input, line)
	if err == nil {
		err = s.output.Decode(&report)
	}
	if err != nil {
		s.t.Fatalf("smrcloud try did not answer %.200s: %v; its output says why", line, err)
	}
	if len(report.Differences) > 0 {
		s.t.Fatalf("two replicas differ after %.200s:\n%s", line, strings.Join(report.Differences, "\n"))
	}
	s.woken = append(s.woken, outcomesOf(report.Woken)...)
	s.parked = append(s.parked, report.Parked...)
	for _, event := range report.Events {
		s.events[event.Stream] = append(s.events[event.Stream], event.JSON)
	}
	if s.interleaves || len(report.Beside) > 0 {
		s.requireSerial(report)
	}
	return report
}

func (s *Service) requireSerial(report report) {
	s.t.Helper()
	for _, doubt := range report.Undecided {
		s.t.Log(doubt)
	}
	var messages []string
	for _, anomaly := range report.Anomalies {
		messages = append(messages, anomaly.Message)
	}
	if len(messages) > 0 {
		s.t.Fatalf("commands interfere:\n%s", strings.Join(messages, "\n"))
	}
}
