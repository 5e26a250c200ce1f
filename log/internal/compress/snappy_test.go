package compress

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/stretchr/testify/require"
)

func TestSnappyFraming(t *testing.T) {
	data := []byte(strings.Repeat("samsa", 20_000))
	out := EncodeSnappy(nil, data)
	require.Equal(t, "\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01", string(out[:16]))
	blocks := 0
	for rest := out[16:]; len(rest) > 0; blocks++ {
		n := binary.BigEndian.Uint32(rest)
		block, err := snappy.Decode(nil, rest[4:4+n])
		require.NoError(t, err)
		require.True(t, bytes.HasPrefix(data[blocks*snappyBlock:], block))
		rest = rest[4+n:]
	}
	require.Equal(t, 4, blocks)

	// Two letters, six more by looking back two, and four by repeating that look:
	// the last is none of snappy but of an extension.
	repeat := []byte{12, 4, 'a', 'b', 0x01 | 2<<2, 2, 0x01, 0}
	extended, err := snappy.Decode(nil, repeat)
	require.NoError(t, err)
	require.Equal(t, "abababababab", string(extended))

	head := out[:16:16]
	newer := append([]byte(nil), out...)
	newer[15] = 2
	for name, bad := range map[string][]byte{
		"a version that nobody knows": newer,
		"the end within the header":   out[:15],
		"the end within a length":     append(head, 0, 0, 0),
		"a length beyond the end":     append(head, 0, 0, 0, 2, 0),
		"an empty block":              append(head, 0, 0, 0, 0),
		"an extension":                repeat,
		"an extension in a frame":     append(append(head, 0, 0, 0, 8), repeat...),
	} {
		_, err := DecodeSnappy(nil, bad, 1<<20)
		requireMalformed(t, err, name)
	}
	none, err := DecodeSnappy(nil, head, 1<<20)
	require.NoError(t, err)
	require.Empty(t, none)
}
