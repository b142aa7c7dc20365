package smrcloud

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"

	"github.com/smrcloud/smrcloud/sdk/go/internal/jsonvalue"
)

func read[V any](stored string) (value V, err error) {
	err = jsonvalue.UnmarshalExactly([]byte(stored), &value, newJSONCodec[V]("test").floatBits)
	return value, err
}

func TestAnInterfaceGetsAFloatOnlyIfThatHoldsTheNumber(t *testing.T) {
	type embedded struct{ Any any }
	type record struct {
		embedded
		Number json.Number
		ID     int64
		Rate   float64
		Next   map[string]*record
	}
	got := newJSONCodec[record]("test").decode([]byte(`{"Number": 1, "ID": 9007199254740993, "Rate": 0.1,
		"Any": [0.5, "\"1", null, {"a": 98765432109876.54, "b": 2}], "Next": {"a": {"Any": 3}, "b": null}}`))
	list := []any{0.5, `"1`, nil, map[string]any{"a": json.Number("98765432109876.54"), "b": 2.0}}
	next := map[string]*record{"a": {embedded: embedded{3.0}}, "b": nil}
	if want := (record{embedded{list}, "1", 9007199254740993, 0.1, next}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v", got)
	}
}

func TestAFloatRefusesANumberThatItWouldRound(t *testing.T) {
	for _, number := range []string{"98765432109876.54", "-9007199254740993", "0.10000000000000001", "1e-400"} {
		if _, err := read[struct{ Fees []float64 }](`{"fees": [` + number + `]}`); !errors.Is(err, jsonvalue.ErrRounded) {
			t.Errorf("%s: got %v", number, err)
		}
	}
	if _, err := read[map[string]float32](`{"a": 16777217}`); !errors.Is(err, jsonvalue.ErrRounded) {
		t.Errorf("got %v", err)
	}
}

func TestAFloatReadsWhatAnyReleaseStoredForIt(t *testing.T) {
	type record struct {
		Wide   []float64
		Narrow float32
	}
	got, err := read[record](`{"Wide": [0.30000000000000004, -1125899906842624.3, 1152921504606847000, 5e-324],
		"Narrow": 0.1, "Unknown": 98765432109876.54}`)
	want := record{[]float64{0.30000000000000004, -1125899906842624.25, 1 << 60, 5e-324}, 0.1}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}
