package jsoncodec

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

// A streamedSet has only the methods of encoding/json/v2, with pointer receivers.
type streamedSet struct{ members []int }

func (s *streamedSet) MarshalJSONTo(e *jsontext.Encoder) error {
	return json.MarshalEncode(e, s.members)
}
func (s *streamedSet) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, &s.members)
}

// A streamedLevel has a marshaler with a value receiver, which covers its field.
type streamedLevel struct{ Level level }

func (s streamedLevel) MarshalJSONTo(e *jsontext.Encoder) error {
	return json.MarshalEncode(e, int(s.Level))
}

func (s *streamedLevel) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, (*int)(&s.Level))
}

// A streamedCounter's methods follow the option "string".
type streamedCounter int

func (c *streamedCounter) MarshalJSONTo(e *jsontext.Encoder) error {
	return json.MarshalEncode(e, int(*c))
}

func (c *streamedCounter) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, (*int)(c))
}

type appendOnly struct{ N int }

func (appendOnly) AppendText(b []byte) ([]byte, error) { return append(b, "text"...), nil }

func TestMarshalCallsTheMethodsOfV2(t *testing.T) {
	type streamed struct {
		Set     streamedSet
		Level   streamedLevel
		Unnamed struct{ set }
		Counter streamedCounter `json:",string"`
	}
	value := streamed{streamedSet{[]int{1}}, streamedLevel{2}, struct{ set }{set{[]int{3}}}, 4}
	requireRoundTrip(t, value, `{"Set":[1],"Level":2,"Unnamed":[3],"Counter":"4"}`)
	_, err := encodeChecked(value)
	require.NoError(t, err)
	_, err = encodeChecked(appendOnly{})
	require.ErrorContains(t, err, "jsoncodec.appendOnly has a marshaler, but no unmarshaler")
}

func TestKeepUnknownLeavesMembersToFallbackField(t *testing.T) {
	type open struct {
		Rest map[string]int `json:",embed"`
	}
	merged := mustKeepUnknown(t, reflect.TypeFor[open](), []byte(`{"a":1,"b":1}`), []byte(`{"a":2}`))
	require.Equal(t, `{"a":2}`, string(merged))
}

type streamedCents struct{ Cents int64 }

func (c streamedCents) MarshalJSONTo(e *jsontext.Encoder) error {
	return json.MarshalEncode(e, c.Cents)
}

func (c *streamedCents) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return json.UnmarshalDecode(d, &c.Cents)
}

func TestEncoderNamesAFieldBesideEmbeddedStreamMethods(t *testing.T) {
	type payment struct {
		streamedCents
		Payee string
	}
	_, err := Encoder[payment]()(payment{streamedCents{5}, "ann"})
	require.ErrorContains(t, err, "field Payee")
	encoded, err := Encoder[payment]()(payment{streamedCents: streamedCents{5}})
	require.NoError(t, err)
	require.Equal(t, "5", string(encoded))
}
