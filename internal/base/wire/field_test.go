package wire

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// A layoutFunc makes a message of a function.
type layoutFunc func(*Codec)

func (f layoutFunc) Layout(c *Codec) { f(c) }

func decodeWith(b []byte, layout func(*Codec)) error {
	r := NewReader(b)
	layout(r.Codec())
	return r.Finish()
}

func TestDecodingSkipsUnknownOptionalFields(t *testing.T) {
	b := Encode(layoutFunc(func(c *Codec) {
		c.Int32(new(int32(7)))
		c.OptionalString(1, new("older"), 10)
		c.OptionalInt64(3, new(int64(9)))
		c.Flag(200, new(true))
	}))
	var n int32
	var absent, known int64
	require.NoError(t, decodeWith(b, func(c *Codec) {
		c.Int32(&n)
		c.OptionalInt64(2, &absent)
		c.OptionalInt64(3, &known)
	}))
	require.Equal(t, []int64{7, 0, 9}, []int64{int64(n), absent, known})
}

func TestEncodingOmitsFieldsThatAreNotSet(t *testing.T) {
	for want, layout := range map[string]layoutFunc{
		"": func(c *Codec) {
			c.FieldIf(1, false, func() { c.Bool(new(true)) })
			c.FieldIf(2, true, func() {})
			c.Field(3, func() { c.Int32(new(int32)) })
			c.FieldWith(4, new(false), func() { c.Bool(new(true)) })
			c.Flag(5, new(false))
			c.OptionalInt64(6, new(int64))
			c.OptionalString(7, new(""), 1)
		},
		"010100":       func(c *Codec) { c.FieldIf(1, true, func() { c.Bool(new(false)) }) },
		"020100":       func(c *Codec) { c.FieldWith(2, new(true), func() { c.Bool(new(false)) }) },
		"030401000000": func(c *Codec) { c.Field(3, func() { c.Int32(new(int32(1 << 24))) }) },
		"030400000001": func(c *Codec) { c.Field(3, func() { c.Int32(new(int32(1))) }) },
	} {
		require.Equal(t, want, hex.EncodeToString(Encode(layout)))
	}
}

func TestFieldLengthTakesAsManyBytesAsItNeeds(t *testing.T) {
	for size, header := range map[int]string{126: "017f7e", 127: "0180017f", 20_000: "01a39c01a09c01"} {
		text := strings.Repeat("x", size)
		b := Encode(layoutFunc(func(c *Codec) { c.OptionalString(1, &text, size) }))
		require.Equal(t, header, hex.EncodeToString(b[:len(b)-size]))
		var got string
		require.NoError(t, decodeWith(b, func(c *Codec) { c.OptionalString(1, &got, size) }))
		require.Equal(t, text, got)
	}
}

func TestFieldWithReportsPresence(t *testing.T) {
	for _, b := range [][]byte{nil, {1, 1, 0}} {
		isSet := b == nil
		require.NoError(t, decodeWith(b, func(c *Codec) { c.FieldWith(1, &isSet, func() { c.Bool(new(bool)) }) }))
		require.Equal(t, b != nil, isSet)
	}
}

func TestColumnsCodeAllOrOnlyTheSetElements(t *testing.T) {
	isSet := func(n *uint8) bool { return *n != 0 }
	layoutOf := func(list []uint8) layoutFunc {
		return func(c *Codec) {
			for n := range c.Column(1, list[:2], isSet) {
				c.Uint8(n)
			}
			for n := range c.SparseColumn(2, list[2:], isSet) {
				c.Uint8(n)
			}
		}
	}
	for want, list := range map[string][]uint8{
		"":               {0, 0, 0, 0},
		"01020007":       {0, 7, 0, 0},
		"02050000000109": {0, 0, 0, 9},
	} {
		b := Encode(layoutOf(list))
		require.Equal(t, want, hex.EncodeToString(b))
		got := make([]uint8, 4)
		require.NoError(t, decodeWith(b, layoutOf(got)))
		require.Equal(t, list, got)
	}

	got := make([]uint8, 4)
	outOfRange := []byte{2, 10, 0xff, 0, 0, 1, 5, 0, 0, 0, 2, 5}
	require.NoError(t, decodeWith(outOfRange, layoutOf(got)))
	require.Equal(t, make([]uint8, 4), got)
	require.ErrorIs(t, decodeWith([]byte{2, 4, 0, 0, 0, 1}, layoutOf(got)), ErrMalformed)
}

func TestDecodingRejectsMalformedOptionalFields(t *testing.T) {
	for name, b := range map[string][]byte{
		"field 0":                      {0, 0},
		"no length":                    {1},
		"too long":                     {1, 5, 0},
		"decreasing numbers":           {2, 1, 0, 1, 1, 0},
		"duplicate number":             {2, 1, 0, 2, 1, 0},
		"duplicate known number":       {1, 4, 0, 0, 0, 0, 1, 4, 0, 0, 0, 0},
		"number above maxField":        {0x81, 0x80, 0x04, 0},
		"huge length":                  {1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1},
		"known field truncated":        {1, 2, 0, 0, 2, 0},
		"known field with extra bytes": {1, 5, 0, 0, 0, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			err := decodeWith(b, func(c *Codec) { c.Field(1, func() { c.Int32(new(int32)) }) })
			require.ErrorIs(t, err, ErrMalformed)
		})
	}
}
