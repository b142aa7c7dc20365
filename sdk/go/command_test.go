package smrcloud

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"math/big"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
)

type tier string

func (tier) JSONSchema() string { return `{"enum": ["stalls", "circle"]}` }

type (
	seat struct {
		Row  int8       `json:"row"`
		From netip.Addr `json:"from,omitzero"`
	}
	tree struct {
		Tier     tier
		Children []tree `json:"children"`
		Next     *tree  `json:"next"`
		Skipped  func() `json:"-"`
	}
	forest      map[string]forest
	page[T any] struct{ Items []T }
	booking     struct {
		Note   *string `json:"note"`
		ShowID uint64  `json:"showId" description:"Which."`
		Seats  []seat  `json:"seats"`
	}
	values struct {
		Amount json.Number
		Rate   float32
		Any    any
		Big    big.Int
		ID     int64 `json:",string"`
		At     time.Time
		Counts map[uint8]int
		Bytes  []byte
	}
)

func echo[A any](_ *Context, args A) (A, error) { return args, nil }

func returning[R any](result R) func(*Context, struct{}) (R, error) {
	return func(*Context, struct{}) (R, error) { return result, nil }
}

func expectJSON(t *testing.T, got, want string) {
	t.Helper()
	if got = strings.NewReplacer(`"`, "'", "components/schemas/", "").Replace(got); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestAStructGivesUsageAndParameters(t *testing.T) {
	app := NewNonAtomic("test")
	book := Handle(app, "book", echo[booking]).declared
	many := Handle(app, "many [NOTE] [SEAT...]", echo[struct {
		Note  *string
		Seats []seat
	}]).declared
	expectJSON(t, book.Usage, "book SHOW_ID SEATS [NOTE]")
	expectJSON(t, book.Parameters[0].Name+book.Parameters[0].Schema,
		"showId{'description':'Which.','maximum':18446744073709551615,'minimum':0,'type':'integer'}")
	expectJSON(t, book.Parameters[2].Schema, "{'anyOf':[{'type':'string'},{'type':'null'}]}")
	expectJSON(t, many.Parameters[1].Schema, "{'$ref':'#/seat'}")
	expectJSON(t, app.schemas.Named()["seat"], "{'additionalProperties':false,'properties':{'from':{'type':'string'},"+
		"'row':{'maximum':127,'minimum':-128,'type':'integer'}},'required':['row'],'type':'object'}")
}

func TestRecursiveAndGenericTypesAreDefinedOnce(t *testing.T) {
	app := NewNonAtomic("test")
	expectJSON(t, Handle(app, "a", returning(page[tree]{})).declared.ResultSchema, "{'$ref':'#/pagetree'}")
	Handle(app, "b", returning(forest{}))
	type tree struct{ Other bool }
	expectJSON(t, Handle(app, "c", returning(tree{})).declared.ResultSchema, "{'$ref':'#/tree2'}")
	expectJSON(t, app.schemas.Named()["forest"], "{'additionalProperties':{'$ref':'#/forest'},'type':'object'}")
	expectJSON(t, app.schemas.Named()["tree"], "{'additionalProperties':false,'properties':{"+
		"'Tier':{'enum':['stalls','circle']},'children':{'items':{'$ref':'#/tree'},'type':'array'},"+
		"'next':{'anyOf':[{'$ref':'#/tree'},{'type':'null'}]}},'required':['Tier','children'],'type':'object'}")
}

// celsius has only the streaming methods of encoding/json/v2.
type celsius struct{ degrees int }

func (c celsius) MarshalJSONTo(out *jsontext.Encoder) error {
	return jsonv2.MarshalEncode(out, c.degrees)
}

func (c *celsius) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(in, &c.degrees)
}

func TestSchemasFollowStreamingMethodsAndTheOptionEmbed(t *testing.T) {
	type reading struct {
		Probe box[uuid.UUID] `json:",embed"`
		Heat  celsius
	}
	app := NewNonAtomic("test")
	Handle(app, "a", returning(reading{}))
	expectJSON(t, app.schemas.Named()["reading"], "{'additionalProperties':false,'properties':{'Heat':{},"+
		"'Value':{'format':'uuid','type':'string'}},'required':['Value','Heat'],'type':'object'}")
	stored := newJSONCodec[reading]("rows").encode(reading{Heat: celsius{21}})
	expectJSON(t, string(stored), "{'Value':'00000000-0000-0000-0000-000000000000','Heat':21}")
}

func TestATypeThatCannotBeServedIsRefusedAtItsDeclaration(t *testing.T) {
	type openEnded struct {
		Rest map[string]int `json:",embed"`
	}
	for want, declare := range map[string]func(*Application){
		"use a struct":         func(app *Application) { Handle(app, "a", echo[string]) },
		"no exported fields":   func(app *Application) { Handle(app, "a", echo[struct{ hidden int }]) },
		`"C": the type chan`:   func(app *Application) { Handle(app, "a", echo[struct{ C []chan int }]) },
		"result: the type":     func(app *Application) { Handle(app, "a", returning[error](nil)) },
		"neither text nor":     func(app *Application) { Handle(app, "a", returning(map[bool]int{})) },
		"use pointers":         func(app *Application) { Handle(app, "a", returning(map[string]values{})) },
		"embeds the pointer":   func(app *Application) { Handle(app, "a", echo[struct{ *seat }]) },
		"[NOTE] SHOW_ID SEATS": func(app *Application) { Handle(app, "a B", echo[booking]) },
		"needs brackets":       func(app *Application) { Handle(app, "a B C D", echo[booking]) },
		"not a slice":          func(app *Application) { Handle(app, "a [B] C... D", echo[booking]) },
		"is no struct":         func(app *Application) { Handle(app, "a", echo[openEnded]) },
		"no command":           func(app *Application) { app.Declared("a") },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
			}()
			declare(NewNonAtomic("test"))
		}()
	}
}

func TestExactNumbersStayExactFloatsRoundAndNilIsEmpty(t *testing.T) {
	app := NewNonAtomic("test")
	Handle(app, "a", echo[values])
	Handle(app, "b", returning(&tree{Tier: "stalls", Next: &tree{}}))
	h := serve(t, app)
	h.send(`turns {start {typed_arguments: '{"Amount": 98765432109876.54, "Rate": 0.1000000001, "ID": "7",` +
		`"Any": [9007199254740993], "Big": 18446744073709551616, "At": "2026-01-02T03:04:05Z"}'}}`)
	expectJSON(t, h.step().GetResult(), "{'Amount':98765432109876.54,'Any':[9007199254740993],"+
		"'At':'2026-01-02T03:04:05Z','Big':18446744073709551616,'Bytes':'','Counts':{},'ID':'7','Rate':0.1}")
	h.send(`turns {start {command: 1}}`)
	expectJSON(t, h.step().GetResult(), "{'Tier':'stalls','children':[],'next':{'Tier':'','children':[],'next':null}}")
}

func TestAnArgumentThatDoesNotDecodeIsRefusedByItsPath(t *testing.T) {
	app := NewNonAtomic("test")
	Handle(app, "a", echo[struct {
		booking
		values
	}])
	h := serve(t, app)
	for arguments, want := range map[string]string{
		`{"seats": [{}, {"from": "x"}]}`: "`seats[1].from`: ParseAddr",
		`{"Rate": 1e39}`:                 "`Rate`: does not fit the type float32",
		`{"ID": "x"}`:                    "`ID`: ",
		`{"Counts": {"256": 1}}`:         "`Counts.256`: does not fit the type uint8",
		`{"At": "never", "ID": "1"}`:     "`At`: parsing time",
	} {
		h.send(`turns {start {typed_arguments: '` + arguments + `'}}`)
		if got := string(h.step().GetReply()); !strings.HasPrefix(got, "error: argument "+want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestValuesBecomeWords(t *testing.T) {
	var absent *int
	values := []any{"<b c>", tier("stalls"), absent, 2.5, []seat(nil), booking{Note: new("<")}, absent}
	got, jsonWords := encodeValues("a", values)
	if want := []uint32{3, 4, 5, 6}; !slices.Equal(jsonWords, want) {
		t.Errorf("the words %v are JSON, want %v", jsonWords, want)
	}
	want := []string{"a", "<b c>", "stalls", "null", "2.5", "[]", `{"note":"<","seats":[],"showId":0}`}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAPrefixNarrowsTheOtherBounds(t *testing.T) {
	app := NewNonAtomic("test")
	table := NewBytesTable(app, "table")
	h := serve(t, app, func(ctx *Context) { table.Scan(ctx, Backward(), Prefix("ab"), From("ab1"), Before("b")) })
	h.turn(`start {}`, `operations {scan_back {start: "ab1" end: "ac"}}`)
}

func TestAFailureNamesItsType(t *testing.T) {
	h := serve(t, NewNonAtomic("test"),
		func(*Context) { panic("text") },
		func(*Context) { panic(time.Second) },
		func(ctx *Context) { _ = ctx.locks[1] })
	for i, want := range []string{"panic", "Duration", "runtime.Error"} {
		h.send(fmt.Sprintf(`turns {start {command: %d}}`, i))
		if got := h.step().FailureType; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestBytesAndDecimalsAreReadInTwoFormsAndWrittenInOne(t *testing.T) {
	type bill struct {
		Scans [][]byte
		Total *json.Number `json:",string"`
	}
	app := NewNonAtomic("test")
	Handle(app, "a", echo[struct{ Bill bill }])
	expectJSON(t, app.schemas.Named()["bill"], "{'additionalProperties':false,'properties':{'Scans':{'items':"+
		"{'contentEncoding':'base64','format':'byte','type':'string'},'type':'array'},'Total':{'anyOf':"+
		"[{'format':'decimal','type':'string'},{'type':'null'}]}},'required':['Scans'],'type':'object'}")
	h := serve(t, app)
	h.send(`turns {start {typed_arguments: '{"Bill": {"Scans": [{"base64": "/w=="}, "AA=="], "Total": 10.5}}'}}`)
	expectJSON(t, h.step().GetResult(), "{'Bill':{'Scans':['/w==','AA=='],'Total':'10.5'}}")
	sent, _ := jsonvalue.MarshalArguments(map[string]any{"bill": bill{Scans: [][]byte{{255}, nil}}})
	expectJSON(t, string(sent), "{'bill':{'Scans':[{'base64':'/w=='},{'base64':''}],'Total':null}}")
}
