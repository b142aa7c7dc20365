package smrcloud

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
	"github.com/smrcloud/smrcloud/sdk/go/internal/stream"
)

// OK is the reply of a command that has no result.
const OK = "ok"

const protocolVersion = 6

// rules are those that this SDK follows. A host without one of them may replay a log whose commands
// gave other results.
var rules = []string{"deterministic", "strict", "keep-fields"}

// Application is a set of commands and containers. Declare all of them before [Application.Run], in the same
// order at each start.
type Application struct {
	declaration *pb.Declaration
	// handlers, samplers and converters have the indices of commands, containers and migrations.
	handlers   []func(*Context, *pb.Start) (*pb.Step, error)
	samplers   []sampler
	converters []converter
	schemas    jsonvalue.Schemas
	fallback   func(*Context, []byte) ([]byte, error)
	memory     stream.Memory
	started    bool
	// mustBeAtomic is set if the program has asked for transactions by name.
	mustBeAtomic bool
}

// New returns an application whose commands are transactions. Reads and writes lock their keys until the
// command ends, and a command that returns an error or panics has no effect. A handler may be unwound and
// started again, so it must change nothing but containers.
//
// With [Application.Memory], it becomes an application as of [NewNonAtomic].
func New(name string) *Application {
	return &Application{declaration: &pb.Declaration{Version: protocolVersion, Name: name, Atomic: true}}
}

// NewAtomic is [New], except that the host refuses it with [Application.Memory].
func NewAtomic(name string) *Application {
	app := New(name)
	app.mustBeAtomic = true
	return app
}

// NewNonAtomic returns an application that is not atomic. Its commands take locks themselves, and each write
// takes effect at once.
func NewNonAtomic(name string) *Application {
	return &Application{declaration: &pb.Declaration{Version: protocolVersion, Name: name}}
}

// Command declares a command by its verb and arguments: "book SLOT PATIENT", "list [DOCTOR]",
// "tag SLOT WORD..." (one or more) or "sum [NUMBER...]". The host refuses a wrong number of arguments.
// They are text. [Handle] declares a command with types.
func (a *Application) Command(usage string, handler Handler) {
	a.addCommand(&pb.Command{Usage: usage}, handler)
}

// ReadOnlyCommand declares a command that is also open to clients that may only read. It fails if it writes
// or starts another command.
func (a *Application) ReadOnlyCommand(usage string, handler Handler) {
	a.addCommand(&pb.Command{Usage: usage, ReadsOnly: true}, handler)
}

// FreeingCommand declares a command that frees space, or at least takes none. It still runs while the state
// exceeds the setting state_bytes_max.
func (a *Application) FreeingCommand(usage string, handler Handler) {
	a.addCommand(&pb.Command{Usage: usage, FreesSpace: true}, handler)
}

// Fallback handles the commands without a declared verb, as bytes. Its errors are those of a [Handler].
func (a *Application) Fallback(handler func(ctx *Context, command []byte) ([]byte, error)) {
	a.requireNotStarted()
	a.declaration.HasFallback = true
	a.fallback = handler
}

// Memory declares that the process keeps its state itself, behind containers of the type [Mutex] and no
// others. Both functions run while no command holds a lock. Equal states must give equal snapshots.
// The application is then not atomic.
func (a *Application) Memory(snapshot func() ([]byte, error), restore func([]byte) error) {
	a.requireNotStarted()
	a.declaration.OwnMemory, a.declaration.Atomic = true, a.mustBeAtomic
	a.memory = stream.Memory{Snapshot: snapshot, Restore: restore}
}

// Run serves the host that started this process. It returns when the stream to the host ends or breaks, or on
// SIGTERM or SIGINT. It does not wait for open commands, so main must clean up and return then.
//
// Run exits with code 2 if no host started the process, and with code 1 if it cannot attach to the host.
func (a *Application) Run() {
	address := os.Getenv("SMRCLOUD_HOST")
	if address == "" {
		fmt.Fprintf(os.Stderr, "To try this SMRCloud application: smrcloud try -- %s\n"+
			"To run it as a service: smrcloud up DESCRIPTION.toml\n", strings.Join(os.Args, " "))
		os.Exit(2)
	}
	named := strings.Split(os.Getenv("SMRCLOUD_RULES"), ",")
	if slices.ContainsFunc(rules, func(rule string) bool { return !slices.Contains(named, rule) }) {
		fmt.Fprintln(os.Stderr, "this SDK needs a release that is deterministic and strict, and this one is not: release the "+
			"program with the current smrcloud, or install the SDK with which it was released")
		os.Exit(1)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
	defer stop()
	if err := a.serve(ctx, address); err != nil && ctx.Err() == nil {
		fmt.Fprintf(os.Stderr, "%s cannot attach to its host at %s: %v\n", a.declaration.Name, address, err)
		os.Exit(1)
	}
}

// Handler executes a command, given the words after the verb. Its text is a result, whichever way it
// begins. It must be UTF-8; bytes are the result of a handler of [Handle].
//
// An error that is or wraps a [Refusal] refuses the command. Any other error, and any panic, goes to the log of
// the replica, and the client gets a fault. Earlier writes stay in all cases, unless the
// application is atomic.
type Handler func(ctx *Context, args []string) (reply string, err error)

func (a *Application) serve(ctx context.Context, address string) error {
	a.started = true
	a.declaration.Token = os.Getenv("SMRCLOUD_TOKEN")
	a.declaration.Schemas = a.schemas.Named()
	a.declaration.ReadsSamples = true
	// Only a transaction can be refused whole where an unknown field would be lost.
	a.declaration.KeepsFields = a.declaration.Atomic
	served := stream.Application{Declaration: a.declaration, Execute: a.execute, Memory: a.memory}
	return stream.Serve(ctx, address, served)
}

func (a *Application) execute(run *stream.Run) (*pb.Step, error) {
	ctx := &Context{run: run, read: readValues{refusesMoves: a.declaration.Atomic}}
	switch handler := run.Start.Handler.(type) {
	case *pb.Start_Batch:
		return a.converters[handler.Batch.Migration].convert(ctx, handler.Batch)
	case *pb.Start_Sample:
		return a.readSample(handler.Sample)
	case *pb.Start_Raw:
		reply, err := a.fallback(ctx, handler.Raw)
		return orRefusal(endWithData(reply), err)
	default:
		return orRefusal(a.handlers[run.Start.GetCommand()](ctx, run.Start))
	}
}

func endWithOK() *pb.Step { return &pb.Step{End: &pb.Step_Reply{Reply: []byte(OK)}} }

func endWithData(data []byte) *pb.Step { return &pb.Step{End: &pb.Step_Data{Data: bytes.Clone(data)}} }

func endWithText(text string) (*pb.Step, error) {
	if !utf8.ValidString(text) {
		return nil, errors.New("the result is a string that is not UTF-8; return []byte from a handler of Handle")
	}
	return &pb.Step{End: &pb.Step_Text{Text: text}}, nil
}

func (a *Application) addCommand(command *pb.Command, handler Handler) {
	a.requireNotStarted()
	a.declaration.Commands = append(a.declaration.Commands, command)
	a.handlers = append(a.handlers, func(ctx *Context, start *pb.Start) (*pb.Step, error) {
		reply, err := handler(ctx, start.Arguments)
		if err != nil {
			return nil, err
		}
		return endWithText(reply)
	})
}

// addContainer declares a container whose values have no type.
func (a *Application) addContainer(declared *pb.Container) container {
	return addTypedContainer[[]byte](a, declared, bytesCodec{})
}

func addTypedContainer[V any](a *Application, declared *pb.Container, codec codec[V]) container {
	a.requireNotStarted()
	a.declaration.Containers = append(a.declaration.Containers, declared)
	a.samplers = append(a.samplers, newSampler(declared, codec))
	return container{name: declared.Name, index: uint32(len(a.declaration.Containers) - 1)}
}

func (a *Application) requireNotStarted() {
	if a.started {
		panic("smrcloud: the application is running; declare commands and containers before Run")
	}
}
