package jsoncodec

import (
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type (
	// Money is exported, so that it is an exported field where it is embedded.
	Money struct{ cents int }

	stamped struct {
		time.Time
		Name string
	}
	date         struct{ time.Time }
	writeOnly    int
	readOnly     int
	withCause    struct{ Cause error }
	dated[T any] struct {
		time.Time
		Value T
	}
)

func (writeOnly) MarshalText() ([]byte, error) { return []byte("one"), nil }
func (*readOnly) UnmarshalText([]byte) error   { return nil }
func (*withCause) UnmarshalJSON([]byte) error  { return nil }

func (d dated[T]) MarshalJSON() ([]byte, error) { return json.Marshal([]any{d.Time, d.Value}) }
func (d *dated[T]) UnmarshalJSON(b []byte) error {
	return json.Unmarshal(b, &[]any{&d.Time, &d.Value})
}

// A prefixedKey is a string whose text methods change it, and a plainKey one whose methods do not.
type (
	prefixedKey string
	plainKey    string
)

func (k prefixedKey) MarshalText() ([]byte, error) { return []byte("sku:" + k), nil }
func (k *prefixedKey) UnmarshalText(b []byte) error {
	name, ok := strings.CutPrefix(string(b), "sku:")
	if !ok {
		return errors.New("no prefix")
	}
	*k = prefixedKey(name)
	return nil
}

func (k *plainKey) UnmarshalText(b []byte) error {
	*k = plainKey(strings.ToLower(string(b)))
	return nil
}

// The text of a cellKey omits its column.
type cellKey struct{ Row, Column byte }

func (k cellKey) MarshalText() ([]byte, error) { return []byte{k.Row}, nil }
func (k *cellKey) UnmarshalText(b []byte) error {
	k.Row = b[0]
	return nil
}

// These have only a marshaler.
type (
	numbered  int
	printable struct{ cents int }
	hooked    struct {
		Name string
		Hook func()
	}
	report struct {
		time.Time
		Name string
	}
)

func (n numbered) MarshalJSON() ([]byte, error)  { return json.Marshal(int(n)) }
func (p printable) MarshalJSON() ([]byte, error) { return json.Marshal(p.cents) }
func (h hooked) MarshalJSON() ([]byte, error)    { return json.Marshal(map[string]string{"Name": h.Name}) }
func (r report) MarshalJSON() ([]byte, error)    { return json.Marshal([]any{r.Time, r.Name}) }

type chain struct {
	Next  *chain
	Price Money
}

// encodeChecked is the [Encoder] for the dynamic type of a value.
func encodeChecked(value any) ([]byte, error) {
	t := reflect.TypeOf(value)
	return predictRoundTrip(visit{typ: t}).marshal(t, value)
}

func TestEncoderNamesTheFieldThatWouldBeLost(t *testing.T) {
	type locked struct {
		Mu    sync.Mutex
		total int
	}
	type priced struct {
		Money
		Name string
	}
	type tied struct {
		left
		Right
	}
	for want, value := range map[string]any{
		"jsoncodec.Money has only unexported fields, such as cents": Money{1},
		"such as total":                     &locked{total: 1},
		"field Money (jsoncodec.Money)":     priced{Money: Money{1}},
		"field Items.Price":                 struct{ Items []struct{ Price *Money } }{[]struct{ Price *Money }{{&Money{1}}}},
		"field Err (error) is an interface": map[string]struct{ Err error }{"a": {io.EOF}},
		"field Name (string) is omitted":    stamped{Name: "a"},
		"inherited inherits":                inherited{},
		"but no unmarshaler":                [1]writeOnly{1},
		"but no MarshalText":                readOnly(1),
		"has a key":                         map[writeOnly]int{1: 1},
		"field Next.Next.Price":             chain{Next: &chain{Next: &chain{Price: Money{1}}}},
		"field Extra (jsoncodec.Money)":     struct{ Extra any }{[]any{Money{1}}},
		"field Extra.Name":                  struct{ Extra any }{stamped{Name: "a"}},
		"field User (url.Userinfo)":         url.URL{User: url.User("ann")},
		"printable has a marshaler":         printable{},
		"field Hook (func())":               hooked{Hook: func() {}},
		"(map[jsoncodec.plainKey]int) has":  struct{ Items map[plainKey]int }{map[plainKey]int{"Tea": 1}},
		"map[jsoncodec.cellKey]int has":     map[cellKey]int{{'a', 1}: 1, {'a', 2}: 2},
		"map[jsoncodec.stamped]int has":     map[stamped]int{{Name: "a"}: 1},
		"embedded pointer":                  struct{ *item }{&item{1}},
		"field Tie (int) shares":            tied{left: left{Tie: 1}},
	} {
		typ := reflect.TypeOf(value)
		_, err := encodeChecked(value)
		require.ErrorContains(t, err, want)

		encoded, err := Marshal(value)
		require.NoError(t, err)
		decoded := reflect.New(typ)
		if json.Unmarshal(encoded, decoded.Interface()) != nil {
			require.True(t, MayBeUnreadable(typ), want)
		} else {
			require.NotEqual(t, value, decoded.Elem().Interface(), want)
		}
	}
	count := new(atomic.Int64)
	count.Add(1)
	entries := new(sync.Map)
	entries.Store(1, 1)
	for _, value := range []any{count, entries, struct{ Hook func() }{}, map[[2]int]int{{1, 2}: 3}} {
		_, err := encodeChecked(value)
		require.ErrorContains(t, err, "would not read back", "%T", value)
	}
	_, err := Encoder[error]()(io.EOF)
	require.ErrorContains(t, err, "error is an interface")
}

func TestPredictRoundTripReportsTaggedEmbeddedPointerToUnexportedType(t *testing.T) {
	type order struct {
		*item `json:"item"`
	}
	require.True(t, MayBeUnreadable(reflect.TypeOf(order{item: nil})))
	_, err := encodeChecked(order{})
	require.ErrorContains(t, err, "field item")
}

func TestPredictRoundTripAcceptsCommonTypes(t *testing.T) {
	type cached struct {
		sync.RWMutex
		Once    *sync.Once
		Total   int
		Skipped error `json:"-"`
		cache   map[string]int
	}
	plain := []any{
		"", []byte{}, struct{}{}, map[int]struct{}{}, &cached{cache: nil}, time.Time{}, &time.Time{}, time.Second,
		json.RawMessage("1"), json.Number(""), sql.NullTime{}, sql.Null[int]{}, url.URL{}, struct{ A, B item }{},
		map[uintptr]int{}, struct{ marker struct{} }{marker: struct{}{}},
	}
	for _, value := range plain {
		require.False(t, MayBeUnreadable(reflect.TypeOf(value)), "%T", value)
	}
	for _, value := range append(plain,
		map[string]any{}, big.Int{}, &big.Rat{}, net.IPNet{}, map[netip.Addr]slog.Level{}, map[time.Time]int{},
		map[level]set{}, date{}, dated[int]{}, onlySet{}, overridden{}, node{}, account{}, withCause{}, secret{}, Right{},
	) {
		_, err := encodeChecked(value)
		require.NoError(t, err, "%T", value)
	}
}

func TestEncoderAcceptsValuesOfLossyTypesThatLoseNothing(t *testing.T) {
	type guarded struct {
		mu    sync.Mutex
		count int
	}
	type omitted struct {
		Kind writeOnly `json:",omitempty"`
	}
	for _, value := range []any{
		Money{}, &Money{}, []*Money{nil}, struct{ Err error }{}, &guarded{mu: sync.Mutex{}, count: 0}, struct{ *item }{}, struct{ *Money }{},
		stamped{Time: time.Unix(1, 0).UTC()}, omitted{}, numbered(3), hooked{Name: "a"}, url.URL{Host: "a"},
		map[writeOnly]int{}, map[prefixedKey]int{}, map[plainKey]int{"tea": 1}, map[cellKey]int{{Row: 'a'}: 1},
		map[level]int{1: 2}, map[time.Time]int{time.Unix(1, 0).UTC(): 1}, chain{Next: &chain{}},
	} {
		encoded, err := encodeChecked(value)
		require.NoError(t, err, "%T", value)
		decoded := reflect.New(reflect.TypeOf(value))
		require.NoError(t, json.Unmarshal(encoded, decoded.Interface()))
		require.Equal(t, value, decoded.Elem().Interface())
	}

	// The content of an interface needs no unmarshaler, and an empty list has no data.
	for _, value := range []any{nil, writeOnly(1), printable{1}, report{Name: "a"}, map[writeOnly]int{1: 1}, struct{ ids []int }{[]int{}}} {
		_, err := Encoder[any]()(value)
		require.NoError(t, err, "%T", value)
	}
}

func TestEncoderStoresStringKeyWithTextMethodsOnlyIfItReadsBack(t *testing.T) {
	type cart struct{ Items map[prefixedKey]int }
	want := cart{map[prefixedKey]int{"tea": 1}}
	encoded, err := Marshal(want)
	require.NoError(t, err)
	readsBack := json.Unmarshal(encoded, new(cart)) == nil // depends on the version of Go
	_, err = Encoder[cart]()(want)
	if readsBack {
		require.NoError(t, err)
	} else {
		require.ErrorContains(t, err, "field Items")
	}
}

func TestEncoderReportsACycle(t *testing.T) {
	cycle := new(chain)
	cycle.Next = cycle
	_, err := Encoder[*chain]()(cycle)
	require.ErrorContains(t, err, "cycle")
}

func TestEncoderStoresOnlyANilPointerInAnErrorField(t *testing.T) {
	type result struct{ Err error }
	encoded, err := Encoder[result]()(result{(*ChangedElementError)(nil)})
	require.NoError(t, err)
	require.JSONEq(t, `{"Err":null}`, string(encoded))
	_, err = Encoder[result]()(result{new(ChangedElementError)})
	require.ErrorContains(t, err, "field Err")
}
