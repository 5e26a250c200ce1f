package compress

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/stretchr/testify/require"
)

func TestSnappyWritesJavaFramingAndRejectsMalformedInput(t *testing.T) {
	data := []byte(strings.Repeat("samsa", 20_000))
	out := EncodeSnappy(nil, data)
	require.Equal(t, "\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01", string(out[:16]))
	blocks := 0
	for rest := out[16:]; len(rest) > 0; blocks++ {
		n := binary.BigEndian.Uint32(rest)
		block, err := snappy.Decode(nil, rest[4:4+n])
		require.NoError(t, err)
		require.True(t, bytes.HasPrefix(data[blocks*snappyBlockSize:], block))
		rest = rest[4+n:]
	}
	require.Equal(t, 4, blocks)

	// This block has two literals, a copy of six bytes from distance two, and a copy of four bytes
	// that repeats the last distance. The repeat is an S2 extension, not standard snappy.
	repeat := []byte{12, 4, 'a', 'b', 0x01 | 2<<2, 2, 0x01, 0}
	extended, err := snappy.Decode(nil, repeat)
	require.NoError(t, err)
	require.Equal(t, "abababababab", string(extended))

	head := out[:16:16]
	newer := append([]byte(nil), out...)
	newer[15] = 2
	for name, bad := range map[string][]byte{
		"unknown version":         newer,
		"truncated header":        out[:15],
		"truncated length":        append(head, 0, 0, 0),
		"truncated block":         append(head, 0, 0, 0, 2, 0),
		"an empty block":          append(head, 0, 0, 0, 0),
		"an extension":            repeat,
		"an extension in a frame": append(append(head, 0, 0, 0, 8), repeat...),
	} {
		_, err := DecodeSnappy(nil, bad, 1<<20)
		requireMalformed(t, err, name)
	}
	none, err := DecodeSnappy(nil, head, 1<<20)
	require.NoError(t, err)
	require.Empty(t, none)
}
