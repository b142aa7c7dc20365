package smrcloud

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"
)

type (
	masked  string
	day     time.Time
	account struct {
		Name    string
		balance int
	}
	visit struct {
		time.Time
		Room int
	}
	box[V any] struct{ Value V }
)

func (masked) MarshalText() ([]byte, error) { return []byte("***"), nil }

func refusalOf[V any](value V) (refusal string) {
	defer func() { refusal, _ = recover().(string) }()
	newJSONCodec[box[V]]("rows").encode(box[V]{value})
	return ""
}

func TestAWriteNamesTheFieldThatWouldChange(t *testing.T) {
	type shadowing struct {
		account
		Name string
	}
	for _, test := range [][2]string{
		{refusalOf([]*account{{balance: 5}}), "`Value[].balance` is unexported"},
		{refusalOf[any](account{}), "`Value` has the type smrcloud.account"},
		{refusalOf(map[string]any{"count": 1}), "`Value[]` has the type int"},
		{refusalOf[fmt.Stringer](time.Second), ".Value of type fmt.Stringer"},
		{refusalOf("\xff"), "`Value` is not UTF-8"},
		{refusalOf(map[string]int{"\xff": 1}), "`Value` would be read with other keys"},
		{refusalOf(masked("4711")), "`Value` would be read as another"},
		{refusalOf(visit{Room: 1}), "`Value.Room`"},
		{refusalOf(task{Owner: 1}), "`Value.Owner`"},
		{refusalOf(day(time.Now())), "`Value`"},
		{refusalOf(new([]int)), "`Value`"},
		{refusalOf(time.Now().In(time.FixedZone("", 3208))), "`Value`"},
		{refusalOf(shadowing{account: account{Name: "a"}}), "`Value.account.Name`"},
	} {
		if !strings.Contains(test[0], test[1]) {
			t.Errorf("got %q, want %q", test[0], test[1])
		}
	}
}

func TestAWriteAcceptsOtherFormsOfTheSameValue(t *testing.T) {
	type row struct {
		account
		Cache int   `json:"-"`
		cache int   `json:"-"`
		Tags  []int `json:",omitempty"`
		At    time.Time
		Raw   json.RawMessage
	}
	for i, refusal := range []string{
		refusalOf(row{Cache: 1, cache: 1, Tags: []int{}, At: time.Now()}),
		refusalOf(map[time.Time]account{time.Now(): {}}),
		refusalOf(map[string]any{"a": []any{1.5, "b", nil, json.Number("1"), []string(nil)}}),
		refusalOf([]*big.Rat{big.NewRat(2, 1), new(big.Rat)}),
		refusalOf(net.IP{127, 0, 0, 1}),
		refusalOf(netip.IPv6Loopback()),
		refusalOf(json.RawMessage(`{ "a": 1 }`)),
	} {
		if refusal != "" {
			t.Errorf("value %d: %s", i, refusal)
		}
	}
}

type (
	// level and label can only be written.
	level int
	label struct{ text string }
	task  struct{ Rank, Owner int }
)

func (level) MarshalText() ([]byte, error)   { return []byte("high"), nil }
func (l label) MarshalJSON() ([]byte, error) { return json.Marshal(box[string]{l.text}) }
func (t task) MarshalJSON() ([]byte, error)  { return fmt.Appendf(nil, `{"Rank":%d}`, t.Rank), nil }
func (t task) Cmp(other task) int            { return t.Rank - other.Rank }

func refusalOfEvent[V any](value V) (refusal string) {
	defer func() { refusal, _ = recover().(string) }()
	NewStream[V](New("shop"), "events", StreamOptions{}).codec.encode(value)
	return ""
}

func TestAnEventIsRefusedOnlyIfItsJSONLacksAPart(t *testing.T) {
	type alarm struct {
		Level level
		Cause error
		label label
	}
	for i, test := range [][2]string{
		{refusalOfEvent(account{balance: 5}), "`balance` is unexported"},
		{refusalOfEvent(map[string]any{"a": &account{balance: 5}}), "`[].balance`"},
		{refusalOfEvent([]alarm{{Cause: errors.New("a")}}), "`[].Cause.s`"},
		{refusalOfEvent(alarm{label: label{"a"}}), "`label` is unexported"},
		{refusalOfEvent(visit{Room: 1}), "`Room`"},
		{refusalOfEvent(box[masked]{"4711"}), "`Value`"},
		{refusalOfEvent[any](*big.NewInt(5)), "another value"},
		{refusalOfEvent(map[string]any{"a": 1, "b": account{}, "c": time.Now(), "d": nil, "e": big.NewInt(5)}), ""},
		{refusalOfEvent[fmt.Stringer](time.Second), ""},
		{refusalOfEvent(map[level]*alarm{1: {Level: 1}}), ""},
		{refusalOfEvent([]label{{"a"}}), ""},
	} {
		if !strings.Contains(test[0], test[1]) || test[1] == "" && test[0] != "" {
			t.Errorf("event %d: got %q, want %q", i, test[0], test[1])
		}
	}
}
