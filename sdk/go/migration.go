package smrcloud

import (
	"errors"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

// ErrDeleteEntry is returned by the function of a [Conversion] to remove the entry.
var ErrDeleteEntry = errors.New("delete this entry")

// Drop declares a migration that removes a container. There is no way back across it.
//
// Declare migrations oldest first, and keep them in later versions. Each runs once, when the first release
// that has its name begins. It names containers as they are called at its turn.
func (a *Application) Drop(name, container string) {
	a.addMigration(&pb.Migration{Name: name, Change: &pb.Migration_Drop{Drop: container}}, nil)
}

// Rename declares a migration that gives a container another name. See [Application.Drop] for their order.
func (a *Application) Rename(name, from, to string) {
	rename := &pb.Migration_Rename{Rename: &pb.Rename{From: from, To: to}}
	a.addMigration(&pb.Migration{Name: name, Change: rename}, nil)
}

// Convert declares a migration that gives each value of a JSON table or cell a new form. See
// [Application.Drop] for their order. The key of a cell is empty.
//
// The function may use the declared containers, but neither wait nor start commands. A panic, or an error
// other than [ErrDeleteEntry], fails the release, and the earlier state and program stay.
func Convert[Old, New any](
	app *Application, name, container string, forward func(ctx *Context, key string, old Old) (New, error),
) *Conversion[Old, New] {
	declared := &pb.Convert{Container: container, Json: true}
	return newConversion(app, name, declared, newJSONCodec[Old](container), newJSONCodec[New](container), forward)
}

// ConvertBytes is [Convert] for a table of [NewBytesTable].
func ConvertBytes(
	app *Application, name, table string, forward func(ctx *Context, key string, old []byte) ([]byte, error),
) *Conversion[[]byte, []byte] {
	return newConversion(app, name, &pb.Convert{Container: table}, bytesCodec{}, bytesCodec{}, forward)
}

// Conversion is a migration of [Convert] or [ConvertBytes].
type Conversion[Old, New any] struct {
	app      *Application
	declared *pb.Convert
	forward  direction[Old, New]
	reverse  direction[New, Old]
}

// Reverse declares the way back, which a rollback across the migration needs.
func (c *Conversion[Old, New]) Reverse(reverse func(ctx *Context, key string, value New) (Old, error)) {
	c.app.requireNotStarted()
	c.declared.HasReverse = true
	c.reverse = direction[New, Old]{c.forward.to, c.forward.from, reverse}
}

type converter interface {
	convert(*Context, *pb.Batch) (*pb.Step, error)
}

func newConversion[Old, New any](
	app *Application, name string, declared *pb.Convert,
	from codec[Old], to codec[New], forward func(*Context, string, Old) (New, error),
) *Conversion[Old, New] {
	conversion := &Conversion[Old, New]{app: app, declared: declared}
	conversion.forward = direction[Old, New]{from, to, forward}
	app.addMigration(&pb.Migration{Name: name, Change: &pb.Migration_Convert{Convert: declared}}, conversion)
	return conversion
}

func (c *Conversion[Old, New]) convert(ctx *Context, batch *pb.Batch) (*pb.Step, error) {
	convertEntry := c.forward.convertEntry
	if batch.Reverse {
		convertEntry = c.reverse.convertEntry
	}
	converted := &pb.Converted{}
	for _, entry := range batch.Entries {
		ctx.random = randomStream{rowSeed: batch.RowSeed, key: entry.Key}
		value, err := convertEntry(ctx, entry)
		if err != nil && !errors.Is(err, ErrDeleteEntry) {
			return nil, err
		}
		converted.Entries = append(converted.Entries, &pb.Entry{Value: value})
	}
	return &pb.Step{End: &pb.Step_Converted{Converted: converted}}, nil
}

type direction[From, To any] struct {
	from   codec[From]
	to     codec[To]
	change func(*Context, string, From) (To, error)
}

func (d direction[From, To]) convertEntry(ctx *Context, entry *pb.Entry) ([]byte, error) {
	before, err := d.from.parse(entry.Value)
	if err != nil {
		return nil, err
	}
	after, err := d.change(ctx, string(entry.Key), before)
	if err != nil {
		return nil, err
	}
	if ofJSON, ok := d.to.(jsonCodec[To]); ok && len(entry.Key) == 0 {
		// The container need not be declared, so only the key shows that it is a cell.
		ofJSON.allowsNull = true
		return ofJSON.encode(after), nil
	}
	return d.to.encode(after), nil
}

func (a *Application) addMigration(migration *pb.Migration, converter converter) {
	a.requireNotStarted()
	a.declaration.Migrations = append(a.declaration.Migrations, migration)
	a.converters = append(a.converters, converter)
}
