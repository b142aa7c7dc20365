package smrcloud

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// Handle declares a command whose arguments are the fields of the struct A, as [encoding/json] names them. A
// field is optional if it is a pointer, or has the option omitempty or omitzero. The host refuses a wrong
// argument, and names the field. The errors of the handler are those of a [Handler].
//
// The usage is the verb. As words, required fields then precede optional ones, in the order of the struct.
// To let a last slice take all remaining words, give a word for each field, in order: "tag SLOT WORD...".
//
// The result is JSON, in which a nil slice or map is an empty one. But a string or a []byte is the reply
// itself, and struct{} gives [OK].
//
// The tag `description:"..."` documents a field. A type with the method JSONSchema() string states its own
// schema, such as `{"enum": ["stalls", "circle"]}`. Handle panics if a type has no JSON form.
func Handle[A, R any](app *Application, usage string, handler func(ctx *Context, args A) (R, error)) *Command {
	app.requireNotStarted()
	declared, err := declareTyped(&app.schemas, usage, reflect.TypeFor[A](), reflect.TypeFor[R]())
	if err != nil {
		panic(fmt.Sprintf("smrcloud: cannot declare the command %q: %v", usage, err))
	}
	app.declaration.Commands = append(app.declaration.Commands, declared)
	app.handlers = append(app.handlers, func(ctx *Context, start *pb.Start) (*pb.Step, error) {
		var args A
		if err := jsonvalue.UnmarshalArguments([]byte(cmp.Or(start.TypedArguments, "{}")), &args); err != nil {
			return nil, Refusal(err.Error())
		}
		if start.OnlyDecodes {
			return endWithOK(), nil
		}
		result, err := handler(ctx, args)
		if err != nil {
			return nil, err
		}
		return endWith(&result)
	})
	return &Command{app, declared}
}

// Command is a declared command. Each method returns it, so that calls can be chained.
type Command struct {
	app      *Application
	declared *pb.Command
}

// Declared returns the command with a verb, such as one of [Application.Command]. It panics if there is none.
func (a *Application) Declared(verb string) *Command {
	for _, declared := range a.declaration.Commands {
		if words := strings.Fields(declared.Usage); len(words) > 0 && words[0] == verb {
			return &Command{a, declared}
		}
	}
	panic(fmt.Sprintf("smrcloud: no command with the verb %q is declared", verb))
}

// Describe says what the command does, for `help` and the OpenAPI document. The first line is a summary.
func (c *Command) Describe(description string) *Command {
	requireText("description", description)
	c.editable().Description = description
	return c
}

// ReadOnly has the effect of [Application.ReadOnlyCommand].
func (c *Command) ReadOnly() *Command {
	c.editable().ReadsOnly = true
	return c
}

// FreesSpace has the effect of [Application.FreeingCommand].
func (c *Command) FreesSpace() *Command {
	c.editable().FreesSpace = true
	return c
}

// Private keeps the command for timers and other commands. For clients, it does not exist.
func (c *Command) Private() *Command {
	c.editable().IsPrivate = true
	return c
}

// Allow opens the command to visitors from the web, which cannot reach it otherwise.
func (c *Command) Allow(visitors Visitors) *Command {
	c.declared.Allow = c.app.declareAllow(fmt.Sprintf("the command %q", c.declared.Usage), visitors)
	return c
}

func (c *Command) editable() *pb.Command {
	c.app.requireNotStarted()
	return c.declared
}

func endWith[R any](result *R) (*pb.Step, error) {
	switch result := any(result).(type) {
	case *string:
		return endWithText(*result)
	case *[]byte:
		return endWithData(*result), nil
	case *struct{}:
		return endWithOK(), nil
	}
	encoded, err := jsonvalue.Marshal(*result)
	if err != nil {
		return nil, fmt.Errorf("the result has no JSON form: %w", err)
	}
	return &pb.Step{End: &pb.Step_Result{Result: string(encoded)}}, nil
}
