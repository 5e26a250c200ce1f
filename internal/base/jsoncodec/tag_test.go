package jsoncodec

import (
	"encoding/json"
	"reflect"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseTagKeepsTheValidBeginningOfNamesAndOptions(t *testing.T) {
	for tag, want := range map[string]string{"a b<": "a b<", "größe": "größe", "price€": "price€", "_a1'b": "_a1", "1a'b": ""} {
		name, _ := parseTag(tag)
		require.Equal(t, want, name, tag)
	}
	_, options := parseTag("a,omitempty;x, string,format:unix")
	require.Equal(t, []string{"omitempty", "", "format"}, options)
}

// The struct has a field with a pointer marshaler, so that Marshal encodes the tagged field itself.
func TestMarshalParsesTagsAsEncodingJSONDoes(t *testing.T) {
	names := []string{"", "a", "-", "a b<", `a\b`, "it's", `a"`, "'a'", "'a,b'", "1'", "a²'", "price€", "नाम", "a\tb", "a\u2028"}
	options := []string{"", ",", ",omitempty", ", omitempty", ",omitempty ", ",omitzero;x", ",string", ",string!", ",inline", ",embed", ",format:unix"}
	values := []any{
		0, 1, "a", new(1), (*int)(nil), json.Number("1"), time.Second, struct{ A int }{1}, &struct{ A int }{1}, (*struct{ A int })(nil),
		map[string]int(nil), map[string]int{}, map[string]int{"y": 1, "x": 2}, map[int]int{1: 1}, json.RawMessage(nil), json.RawMessage(`{ "x": 1 }`), json.RawMessage(`1`),
	}
	for _, name := range names {
		for _, option := range options {
			for _, value := range values {
				requireSameAsEncodingJSON(t, name+option, value)
			}
		}
	}
}

func requireSameAsEncodingJSON(t *testing.T, tag string, value any) {
	v := reflect.New(reflect.StructOf([]reflect.StructField{
		{Name: "Tagged", Type: reflect.TypeOf(value), Tag: reflect.StructTag("json:" + strconv.Quote(tag))},
		{Name: "Level", Type: reflect.TypeFor[level]()},
	}))
	v.Elem().Field(0).Set(reflect.ValueOf(value))
	want, wantErr := marshalPlain(v.Interface())
	got, err := Marshal(v.Elem().Interface())
	require.Equal(t, wantErr != nil, err != nil, "tag %q, value %#v: %v, %v", tag, value, wantErr, err)
	if err == nil {
		require.Equal(t, string(want), string(got), "tag %q, value %#v", tag, value)
	}
}
