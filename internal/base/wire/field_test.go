package wire

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReaderSkipsUnknownOptionalFields(t *testing.T) {
	var w Writer
	w.Int32(7)
	w.Field(1, func(w *Writer) { w.String("known") })
	w.Field(2, func(*Writer) {}) // an empty field is omitted
	w.Field(3, func(w *Writer) { w.Int64(9) })
	w.Field(200, func(w *Writer) { w.Int16(5) })

	r := NewReader(w.Bytes())
	require.EqualValues(t, 7, r.Int32())
	var text string
	var numbers []int
	require.NoError(t, r.Rest(func(field int, content *Reader) {
		numbers = append(numbers, field)
		if field == 1 {
			text = content.String(10)
		}
	}))
	require.Equal(t, "known", text)
	require.Equal(t, []int{1, 3, 200}, numbers)
	require.Zero(t, r.Left())

	r = NewReader(w.Bytes())
	r.Int32()
	require.NoError(t, r.Rest(nil))
}

func TestReaderRejectsMalformedOptionalFields(t *testing.T) {
	for name, b := range map[string][]byte{
		"field 0":                      {0, 0},
		"no length":                    {1},
		"too long":                     {1, 5, 0},
		"decreasing numbers":           {2, 1, 0, 1, 1, 0},
		"duplicate number":             {2, 1, 0, 2, 1, 0},
		"number above maxField":        {0x81, 0x80, 0x04, 0},
		"huge length":                  {1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1},
		"known field truncated":        {1, 2, 0, 0},
		"known field with extra bytes": {1, 5, 0, 0, 0, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			err := NewReader(b).Rest(func(field int, content *Reader) {
				if field == 1 {
					content.Int32()
				}
			})
			require.ErrorIs(t, err, ErrMalformed)
		})
	}
}
