package jsoncodec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A set has JSON methods with pointer receivers, and no exported field.
type set struct{ members []int }

func (s *set) MarshalJSON() ([]byte, error) { return json.Marshal(s.members) }
func (s *set) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, &s.members) }

// A level has text methods with pointer receivers.
type level int

var errNegativeLevel = errors.New("negative level")

func (l *level) MarshalText() ([]byte, error) {
	if *l < 0 {
		return nil, errNegativeLevel
	}
	return fmt.Append(nil, "<", int(*l)), nil
}

func (l *level) UnmarshalText(b []byte) error {
	n, err := strconv.Atoi(strings.TrimPrefix(string(b), "<"))
	*l = level(n)
	return err
}

// A secret hides its content from JSON, and cannot read that form.
type secret struct{ Text string }

func (*secret) MarshalJSON() ([]byte, error) { return []byte(`"hidden"`), nil }

// A label has a text marshaler, but the decoder calls its UnmarshalJSON.
type label struct{ Text string }

func (*label) MarshalText() ([]byte, error) { return []byte("label"), nil }
func (*label) UnmarshalText([]byte) error   { return nil }
func (l *label) UnmarshalJSON(b []byte) error {
	type plain label
	return json.Unmarshal(b, (*plain)(l))
}

type (
	onlySet   struct{ set }
	inherited struct {
		set
		Name string
	}
	overridden struct {
		set
		Name string
	}
)

func (o *overridden) MarshalJSON() ([]byte, error) { return json.Marshal([]any{o.members, o.Name}) }
func (o *overridden) UnmarshalJSON(b []byte) error {
	return json.Unmarshal(b, &[]any{&o.members, &o.Name})
}

// A counter's JSON methods keep the form of a number.
type counter int

func (c *counter) MarshalJSON() ([]byte, error) { return json.Marshal(int(*c)) }
func (c *counter) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, (*int)(c)) }

type node struct {
	Set  set
	Next map[string]node `json:",omitempty"`
}

func TestMarshalCallsPointerMarshalersThatTheDecoderMatches(t *testing.T) {
	s := set{[]int{1, 2}}
	type mixed struct {
		Set    set
		Secret secret
	}
	for _, c := range []struct {
		value any
		want  string
	}{
		{s, `[1,2]`},
		{&s, `[1,2]`},
		{level(3), `"<3"`},
		{*big.NewInt(7), `7`},
		{struct{ Rate big.Rat }{*big.NewRat(1, 3)}, `{"Rate":"1/3"}`},
		{[1]set{s}, `[[1,2]]`},
		{[]set{s, s}, `[[1,2],[1,2]]`},
		{map[int]set{2: s, 10: s}, `{"10":[1,2],"2":[1,2]}`},
		{map[level]int{1: 2}, `{"<1":2}`},
		{&[]map[string][1]level{nil, {"<": {1}}}, `[null,{"<":["<1"]}]`},
		{node{s, map[string]node{"a": {Set: s}}}, `{"Set":[1,2],"Next":{"a":{"Set":[1,2]}}}`},
		{onlySet{s}, `[1,2]`},
		{overridden{s, "a"}, `[[1,2],"a"]`},
		{secret{"a"}, `{"Text":"a"}`},
		{label{"a"}, `{"Text":"a"}`},
		{mixed{s, secret{"a"}}, `{"Set":[1,2],"Secret":{"Text":"a"}}`},
	} {
		requireRoundTrip(t, c.value, c.want)
	}
}

// A lenientCounter also reads a number in quotes.
type lenientCounter int

func (c *lenientCounter) MarshalJSON() ([]byte, error) { return json.Marshal(int(*c)) }
func (c *lenientCounter) UnmarshalJSON(b []byte) error {
	return json.Unmarshal(bytes.Trim(b, `"`), (*int)(c))
}

// A word's JSON methods keep the form of a string.
type word string

func (w *word) MarshalJSON() ([]byte, error) { return json.Marshal(string(*w)) }
func (w *word) UnmarshalJSON(b []byte) error { return json.Unmarshal(b, (*string)(w)) }

func requireRoundTrip(t *testing.T, value any, want string) {
	t.Helper()
	b, err := Marshal(value)
	require.NoError(t, err)
	require.Equal(t, want, string(b))
	decoded := reflect.New(reflect.TypeOf(value))
	require.NoError(t, json.Unmarshal(b, decoded.Interface()), want)
	require.Equal(t, value, decoded.Elem().Interface())
}

func TestMarshalQuotesFieldsAsTheDecoderExpects(t *testing.T) {
	value := struct {
		Strict  counter        `json:",string"`
		Word    word           `json:",string"`
		Lenient lenientCounter `json:",string"`
	}{4, "a", 5}
	requireRoundTrip(t, value, `{"Strict":4,"Word":"a","Lenient":"5"}`)
}

// Every supported Go version must write and read these bytes, so that an upgrade of Go changes no stored value.
func TestMarshalKeepsItsFormatAcrossGoVersions(t *testing.T) {
	type common struct {
		Text   string `json:"text,omitempty"`
		Bytes  []byte
		Array  [2]byte
		Nil    []int
		Floats []float64
		Quoted int64 `json:",string"`
		Time   time.Time
		Wait   time.Duration
		Names  map[string]int
		IDs    map[int]bool
		Any    any
	}
	value := common{
		"<é😀\u2028\b\x00", []byte("ab"), [2]byte{1, 2}, nil, []float64{0.1, 1e20, 1e21, 1e-7}, -1 << 63, time.Unix(1e9, 5).UTC(), time.Second,
		map[string]int{"b": 1, "a": 2, "😀": 3, "Ａ": 4}, map[int]bool{2: true, 10: false}, []any{nil, 1.5},
	}
	const members = `"text":"<é😀\u2028\b\u0000","Bytes":"YWI=","Array":[1,2],"Nil":null,"Floats":[0.1,100000000000000000000,1e+21,1e-7],` +
		`"Quoted":"-9223372036854775808","Time":"2001-09-09T01:46:40.000000005Z","Wait":1000000000,` +
		`"Names":{"a":2,"b":1,"Ａ":4,"😀":3},"IDs":{"10":false,"2":true},"Any":[null,1.5]`
	requireRoundTrip(t, value, `{`+members+`}`)
	type withMarshaler struct {
		common
		Level level
	}
	requireRoundTrip(t, withMarshaler{value, 1}, `{`+members+`,"Level":"<1"}`)
}

func TestMarshalOfValuesThatDoNotDecodeToThemselves(t *testing.T) {
	for want, value := range map[string]any{
		`null`:                 nil,
		`{"a":[null,"<1"]}`:    map[string]any{"a": []any{nil, level(1)}},
		`{"Name":"a"}`:         inherited{set{[]int{1}}, "a"},
		`["<1",["hidden"]]`:    []any{level(1), []secret{{"a"}}},
		`["<1","hidden","<>"]`: []any{level(1), &secret{"a"}, "<>"},
	} {
		b, err := Marshal(value)
		require.NoError(t, err)
		require.Equal(t, want, string(b))
	}
}

type (
	left struct {
		Tie, Deep, Left int
		Tagged          int `json:"Winner"`
	}
	// Right is exported, so that a pointer to it can be embedded.
	Right struct {
		Tie, Winner int
		*Right
	}
	inner     struct{ Level level }
	zeroAtOne int

	allOptions struct {
		left
		*Right
		inner    `json:"in"`
		Deep     level
		Skipped  level `json:"-"`
		Dash     int   `json:"-,"` //nolint:staticcheck // the field is named "-"
		Renamed  set   `json:"a b<"`
		Invalid  int   `json:"a\\b"` //nolint:staticcheck // the tag is invalid on purpose
		Empty    level `json:",omitempty"`
		EmptySet omittable[set]
		List     []any             `json:",omitempty"`
		Float    float64           `json:",omitempty"`
		Zero     set               `json:",omitzero"`
		Time     time.Time         `json:",omitzero"`
		TimePtr  *time.Time        `json:",omitzero"`
		One      zeroAtOne         `json:",omitzero"`
		Reporter zeroReporter      `json:",omitzero"`
		Number   int               `json:",string"`
		Ratio    float64           `json:",string"`
		Text     string            `json:",string"`
		Pointer  *bool             `json:",string"`
		Nested   *map[string]int   `json:"nested"`
		Raw      json.RawMessage   `json:"raw"`
		Bytes    []byte            `json:"bytes"`
		Times    map[time.Time]any `json:"times"`
		private  level
	}
)

func (z *zeroAtOne) IsZero() bool { return *z == 1 }

// encoding/json calls all marshalers of an addressable value, so it is the reference for the rest.
func TestMarshalTreatsFieldsAsEncodingJSONDoes(t *testing.T) {
	now := time.Unix(1e9, 0).UTC()
	for _, value := range []allOptions{
		{},
		{One: 1, List: []any{}, TimePtr: new(time.Time), Reporter: (*time.Time)(nil)},
		{
			left: left{1, 2, 3, 4}, Right: &Right{Tie: 5, Winner: 6}, inner: inner{7}, Deep: 8, Skipped: 9, Empty: 1, List: []any{1}, Float: 0.5,
			Zero: set{[]int{1}}, Time: now, TimePtr: &now, One: 2, Reporter: now, Number: 3, Text: `"<`, Pointer: new(true),
			Nested: &map[string]int{"a": 1}, Raw: []byte(`{ "a": 1 }`), Bytes: []byte("a"), Times: map[time.Time]any{now: 1}, private: 1,
		},
	} {
		want, err := marshalPlain(&value)
		require.NoError(t, err)
		got, err := Marshal(value)
		require.NoError(t, err)
		require.Equal(t, string(want), string(got))
	}
}

func TestMarshalReportsErrorsAndCycles(t *testing.T) {
	for _, value := range []any{struct{ L level }{-1}, map[level]int{-1: 1}, map[int]level{1: -1}, [1]level{-1}} {
		_, err := Marshal(value)
		require.ErrorIs(t, err, errNegativeLevel)
	}
	cycle := map[string]any{"level": level(1)}
	cycle["a"], cycle["b"] = cycle, cycle
	_, err := Marshal(cycle)
	require.ErrorContains(t, err, "cycle")
}

func TestTraversalAssumesCycleOnlyBeyondMaxDepth(t *testing.T) {
	v := reflect.ValueOf(1)
	require.False(t, missesMarshaler(v, maxDepth))
	require.True(t, missesMarshaler(v, maxDepth+1))
	_, err := encode(v, maxDepth)
	require.NoError(t, err)
	_, err = encode(v, maxDepth+1)
	require.ErrorIs(t, err, errTooDeep)
}

func BenchmarkMarshal(b *testing.B) {
	type order struct {
		ID, Item string
		Cents    int
	}
	for name, value := range map[string]any{
		"struct": order{"order-1", "tea", 1},
		"any":    map[string]any{"ID": "order-1", "Item": "tea", "Cents": 1},
	} {
		b.Run(name+"/plain", func(b *testing.B) {
			for b.Loop() {
				marshalPlain(value)
			}
		})
		b.Run(name+"/checked", func(b *testing.B) {
			for b.Loop() {
				Marshal(value)
			}
		})
	}
}

// With a type parameter, go fix leaves omitempty on a struct, where it must have no effect.
type omittable[T any] struct {
	Value T `json:",omitempty"`
}
