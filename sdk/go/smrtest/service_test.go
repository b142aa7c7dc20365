package smrtest_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/smrtest"
)

// stub is made by the script sdk/go/build.
const stub = "../.build/stub"

func TestAWaitSurvivesARestoreAndEndsWhenTimePasses(t *testing.T) {
	service := smrtest.Start(t, stub)
	if got := service.Send("take", "a key", "60000"); !got.Waits {
		t.Fatalf("got %+v", got)
	}
	service.Restore()
	service.Pass(time.Minute)
	for _, want := range [][]smrtest.Outcome{{{Reply: "late"}}, nil} {
		if got := service.Woken(); !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestAFailedTimerIsReportedOnce(t *testing.T) {
	service := smrtest.Start(t, stub)
	service.Call("after", "1000", "fail", "k")
	service.Pass(2 * time.Second)
	if got := service.Parked(); len(got) != 1 || got[0].Command != "fail k" || service.Parked() != nil {
		t.Errorf("got %+v", got)
	}
}

func TestCommandsComeFromTheChosenClient(t *testing.T) {
	service := smrtest.Start(t, stub)
	caller := strings.Fields(service.Call("context"))[2]
	service.As(7)
	if got := service.Call("context"); strings.HasSuffix(got, caller) {
		t.Errorf("the caller is unchanged: %s", got)
	}
}

func TestCommandsComeFromAUserOrAnAnonymousVisitor(t *testing.T) {
	service := smrtest.Start(t, stub, "users")
	expect := func(verb, want string) {
		t.Helper()
		if got := service.Call(verb); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", verb, got, want)
		}
	}
	claims := map[string]any{"email": "ann@example.org"}
	ann := service.AsUser(smrtest.User{Name: "Ann Lee", Roles: []string{"clerk"}, Claims: claims})
	expect("staff", "[clerk] ann@example.org")
	expect("id", fmt.Sprintf("%x", ann))
	service.AsUser(smrtest.User{Name: "bob"})
	expect("staff", "no role")
	if service.AsAnonymous(0) == service.AsAnonymous(1) {
		t.Error("two visitors are one caller")
	}
	expect("member", "signed in")
}

func TestRawBytesReachTheFallback(t *testing.T) {
	if got := smrtest.Start(t, stub).SendRaw([]byte("\x00\na")); got.Reply != "a\n\x00" {
		t.Errorf("got %+v", got)
	}
}

func TestTypedCommandsAreCalledAndOtherVersionsReleased(t *testing.T) {
	service := smrtest.Start(t, stub, "releases")
	if err := service.Invoke("set", map[string]any{"key": "a", "euros": 2}, nil); err != nil {
		t.Fatal(err)
	}
	if err := service.Invoke("set", nil, nil); err == nil || !strings.HasPrefix(err.Error(), "argument `") {
		t.Errorf("got %v, want a refusal", err)
	}
	if service.Release("mistyped") == nil {
		t.Error("a version that cannot read the state was released")
	}
	var shown struct {
		Offers map[string]struct{ Cents int }
	}
	err := errors.Join(service.Release("2"), service.Invoke("show", nil, &shown))
	if err != nil || shown.Offers["a"].Cents != 200 {
		t.Errorf("got %+v, %v", shown, err)
	}
}

func TestAMistakeFailsTheTest(t *testing.T) {
	for _, c := range []struct{ program, command, want string }{
		{stub, "pid", "two replicas differ"},
		{stub, "fail key", "has no reply"},
		{stub, "take key", "has no reply"},
		{stub, "echo \xff", "not UTF-8"},
		{"false", "echo", "did not answer"},
	} {
		inner := &recorder{TB: t}
		var test sync.WaitGroup
		test.Go(func() { smrtest.Start(inner, c.program).Call(strings.Fields(c.command)...) })
		test.Wait()
		if !strings.Contains(inner.failure, c.want) {
			t.Errorf("%q: got %q, want %q", c.command, inner.failure, c.want)
		}
	}
}

func TestCommandsThatInterfereSideBySideFailTheTest(t *testing.T) {
	inner := &recorder{TB: t}
	service, pause := smrtest.Start(inner, stub), []string{"pause", "a", "0"}
	for i, run := range []func(){
		func() { service.SendTogether(pause, pause) },
		func() { service.Interleave(); service.Call(pause...) },
	} {
		inner.failure = ""
		var test sync.WaitGroup
		test.Go(run)
		test.Wait()
		if !strings.Contains(inner.failure, "lost update") {
			t.Errorf("case %d: got %q", i, inner.failure)
		}
	}
}

func TestEachCommittedEventIsSeenOnce(t *testing.T) {
	service := smrtest.Start(t, stub, "atomic")
	got := service.SendTogether([]string{"do", "emit 1", "emit 2"}, []string{"do", "emit 3", "refuse"})
	if !slices.Equal(got, []smrtest.Outcome{{Reply: "ok"}, {Reply: "error: refused", Refused: true}}) {
		t.Errorf("got %+v", got)
	}
	for _, want := range [][]int{{1, 2}, nil} {
		if got := smrtest.Events[int](service, "events"); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}
