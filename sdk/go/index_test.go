package smrcloud

import (
	"encoding/json"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/smrcloud/smrcloud/sdk/go/internal/pb"
)

type (
	careLevel uint8
	Decimal   struct{ digits int }
	stay      struct {
		Home *struct {
			City string `json:"town/city"`
		} `json:"home"`
		Admitted time.Time
		Care     careLevel
		Case     int64 `json:"case,string"`
		Fee      Decimal
		Owed     *big.Int
		Scores   map[string]int
		Paid     bool `json:",omitempty"`
		Previous *stay
	}
)

func (c *careLevel) MarshalText() ([]byte, error) { return fmt.Append(nil, "level-", uint8(*c)), nil }
func (d Decimal) MarshalText() ([]byte, error)    { return fmt.Append(nil, d.digits), nil }

func TestAQueryEncodesAValueAsItsFieldIsStored(t *testing.T) {
	stays := NewTable[stay](New("test"), "stays")
	for _, c := range []struct {
		path, pointer string
		order         pb.Index_Order
		value         any
		want          string
	}{
		{"home.City", "/home/town~1city", pb.Index_BYTES, new("Ulm"), `"Ulm"`},
		{"Previous.Admitted", "/Previous/Admitted", pb.Index_TIME, time.Unix(1, 0).UTC(), `"1970-01-01T00:00:01Z"`},
		{"Care", "/Care", pb.Index_BYTES, 2, `"level-2"`},
		{"Case", "/case", pb.Index_NUMBER, 7, `"7"`},
		{"Fee", "/Fee", pb.Index_NUMBER, Decimal{9}, `"9"`},
		{"Owed", "/Owed", pb.Index_BYTES, big.NewInt(5), `5`},
		{"Scores.pain", "/Scores/pain", pb.Index_BYTES, 2.5, `2.5`},
	} {
		index := stays.Index("by", c.path)
		got := index.Where(c.value).equal[0]
		if got != c.want || index.declared.Fields[0] != c.pointer || index.declared.Orders[0] != c.order {
			t.Errorf("%s: got %s in %v", c.path, got, index.declared)
		}
	}
}

func TestAWrongFieldOrValueOfAnIndexIsNamed(t *testing.T) {
	stays := NewTable[stay](New("test"), "stays")
	for want, mistake := range map[string]func(){
		`no field "citty"; it has ["town/city"]`: func() { stays.Index("by", "home.citty") },
		`no field "Year"`:                        func() { stays.Index("by", "Admitted.Year") },
		`"Scores" is not stored as text`:         func() { stays.Index("by", "Scores") },
		`time.Time, not string`:                  func() { stays.Index("by", "Admitted").Where("2027") },
		`careLevel, not int`:                     func() { stays.Index("by", "Care").Where(256) },
		`more fields than the index has`:         func() { stays.Index("by", "Care").Where(1).From(2) },
		`has no prefix`:                          func() { stays.Index("by", "Admitted").Where().Prefix("2027") },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got %s, want %s", got, want)
				}
			}()
			mistake()
		}()
	}
}

func TestTheDeclarationHasTheSchemaOfRowsAndTheGreatestAgeOfEvents(t *testing.T) {
	indexed, aging := New("test"), New("test")
	NewTable[stay](indexed, "stays").Index("by", "Care")
	NewStream[int](aging, "log", StreamOptions{}).MaxAge(time.Minute)
	if got := indexed.declaration; got.Version != 6 || !strings.Contains(*got.Containers[0].RowSchema, "#/$defs/stay") {
		t.Errorf("got %v", got)
	}
	if got := aging.declaration; got.Version != 6 || got.Containers[0].Stream.GetAgeMsMax() != 60_000 {
		t.Errorf("got %v", got)
	}
}

type ticket struct {
	Status string
	Opened time.Time
	Stay   stay
}

func (t *ticket) UnmarshalJSON(text []byte) error {
	type plain ticket
	t.Status, t.Opened = "open", time.Unix(1, 0)
	return json.Unmarshal(text, (*plain)(t))
}

func TestAnIndexDeclaresWhatIsReadFromARowWithoutItsField(t *testing.T) {
	tickets := NewTable[ticket](New("test"), "tickets")
	for path, want := range map[string]string{
		"Status":             `[0 "open" true]`,
		"Opened":             `[0  true]`,
		"Stay.Paid":          `[0 false true 1 false true]`,
		"Stay.Admitted":      `[0 "0001-01-01T00:00:00Z" true 1 "0001-01-01T00:00:00Z" true]`,
		"Stay.Previous.Case": `[2 "0" true]`,
		"Stay.Owed":          `[]`,
		"Stay.Scores.pain":   `[]`,
	} {
		var got []any
		for _, found := range tickets.Index("by", path).declared.Defaults {
			got = append(got, found.Depth, found.GetValue(), found.ReplacesNull)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, want %s", path, got, want)
		}
	}
}
