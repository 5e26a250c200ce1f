package compress

import (
	"encoding/binary"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

// A tiny input that declares a huge decompressed size must be rejected without allocating that
// size.
func TestDecodersRejectHugeDeclaredSizeWithoutAllocatingIt(t *testing.T) {
	const limit = 32 << 20
	size := binary.BigEndian.AppendUint32(nil, 30)
	header := []byte(snappyMagic + "\x00\x00\x00\x01\x00\x00\x00\x01")
	huge := binary.AppendUvarint(nil, limit-1)
	frame := func(size uint32) []byte { // a zstd frame with one byte of content
		return append(binary.LittleEndian.AppendUint32([]byte("\x28\xb5\x2f\xfd\xa0"), size), 1|1<<3, 0, 0, 'x')
	}
	one, err := DecodeZstd(nil, frame(1), limit)
	require.NoError(t, err)
	require.Equal(t, "x", string(one))
	_, err = DecodeZstd(nil, frame(limit+1), limit)
	requireMalformed(t, err)
	gzipped, err := EncodeGzip(nil, []byte(`{"ride_id":"r-00007919","zone":"zone-1","driver":"d-31","fare":1.01,"state":"requested"}`))
	require.NoError(t, err)
	for name, c := range map[string]struct {
		decode func(dst, src []byte, limit int) ([]byte, error)
		data   []byte
	}{
		"zstd: declared size":                     {DecodeZstd, frame(limit - 1)},
		"gzip: declared size":                     {DecodeGzip, append(gzipped[:40], 0, 0, 0, 1)},
		"lz4: declared size":                      {DecodeLZ4, lz4FrameWithDeclaredSize(limit - 1)},
		"lz4: blocks of 4 MiB":                    {DecodeLZ4, lz4FrameWithDeclaredSize(1 << 20)},
		"snappy: declared size":                   {DecodeSnappy, append(huge[:len(huge):len(huge)], make([]byte, 26)...)},
		"snappy: declared size of a framed block": {DecodeSnappy, append(append(append(header, size...), huge...), make([]byte, 26)...)},
	} {
		var err error
		used := bytesAllocatedBy(func() { _, err = c.decode(nil, c.data, limit) })
		requireMalformed(t, err, name)
		require.Less(t, used, uint64(1<<20), name)
	}
}

// lz4FrameWithDeclaredSize returns a frame with one byte of content that declares the given content
// size and a block size of 4 MiB.
func lz4FrameWithDeclaredSize(size uint64) []byte {
	head := binary.LittleEndian.AppendUint64([]byte{0x68, 0x70}, size)
	frame := append([]byte(lz4Header[:4]), head...)
	return append(frame, byte(xxh32(head)>>8), 1, 0, 0, 0x80, 'x', 0, 0, 0, 0)
}

func bytesAllocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// requireMalformed asserts that err reports malformed input, as opposed to an exceeded limit.
// Package log turns such an error into ErrCorrupt.
func requireMalformed(t *testing.T, err error, msgAndArgs ...any) {
	t.Helper()
	require.Error(t, err, msgAndArgs...)
	require.NotErrorIs(t, err, ErrLimitExceeded, msgAndArgs...)
}
