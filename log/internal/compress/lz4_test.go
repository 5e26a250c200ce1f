package compress

import (
	"bytes"
	"encoding/binary"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"
)

// libraryLZ4Frame compresses data with the lz4 library's frame writer.
func libraryLZ4Frame(t *testing.T, data []byte, options ...lz4.Option) []byte {
	t.Helper()
	var out bytes.Buffer
	w := lz4.NewWriter(&out)
	require.NoError(t, w.Apply(append(options, lz4.ConcurrencyOption(1))...))
	_, err := w.Write(data)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.Bytes()
}

func TestXXHash32MatchesKnownValues(t *testing.T) {
	for text, want := range map[string]uint32{
		"": 0x02cc5d05, "a": 0x550d7456, "abc": 0x32d153ff, "Nobody inspects the spammish repetition": 0xe2293b2f,
	} {
		require.Equal(t, want, xxh32([]byte(text)), text)
	}
}

func TestEncodeLZ4MatchesJavaClientFraming(t *testing.T) {
	noise := make([]byte, 70_000)
	rand.New(rand.NewSource(1)).Read(noise)
	data := append([]byte(strings.Repeat("samsa", 20_000)), noise...)
	out := EncodeLZ4(nil, data)
	require.Equal(t, "\x04\x22\x4d\x18\x60\x40\x82", string(out[:7]), "blocks of 64 KiB, no checksums")
	var plain []bool
	rest := out[7:]
	for {
		length := binary.LittleEndian.Uint32(rest)
		if rest = rest[4:]; length == 0 {
			break
		}
		plain = append(plain, length&lz4UncompressedBlockBit != 0)
		rest = rest[length&^lz4UncompressedBlockBit:]
	}
	require.Empty(t, rest)
	require.Equal(t, []bool{false, false, true}, plain[:3])
	require.Less(t, len(out), 70_000+10_000)
}

func TestDecodeLZ4AcceptsLibraryFrames(t *testing.T) {
	data := bytes.Repeat([]byte("samsa and the others"), 250_000) // 5 MB
	for _, size := range []lz4.BlockSize{lz4.Block64Kb, lz4.Block256Kb, lz4.Block1Mb, lz4.Block4Mb} {
		for _, src := range [][]byte{
			libraryLZ4Frame(t, data, lz4.BlockSizeOption(size)),
			libraryLZ4Frame(t, data, lz4.BlockSizeOption(size), lz4.ChecksumOption(false)),
			libraryLZ4Frame(t, data, lz4.BlockSizeOption(size), lz4.BlockChecksumOption(true), lz4.SizeOption(uint64(len(data)))),
			libraryLZ4Frame(t, data, lz4.BlockSizeOption(size), lz4.CompressionLevelOption(lz4.Level9)),
		} {
			out, err := DecodeLZ4(nil, src, len(data))
			require.NoError(t, err, size)
			require.True(t, bytes.Equal(data, out))
		}
	}
}

func TestDecodeLZ4RejectsMalformedFrames(t *testing.T) {
	data := []byte(strings.Repeat("samsa", 1000))
	good := libraryLZ4Frame(t, data, lz4.BlockSizeOption(lz4.Block64Kb), lz4.BlockChecksumOption(true), lz4.SizeOption(uint64(len(data))))
	_, err := DecodeLZ4(nil, good, 1<<20)
	require.NoError(t, err)
	const header = 15
	// change returns the frame with one header byte replaced and the header checksum recomputed.
	change := func(at int, b byte) []byte {
		bad := slices.Clone(good)
		bad[at] = b
		bad[header-1] = byte(xxh32(bad[4:header-1]) >> 8)
		return bad
	}
	flip := func(at int) []byte {
		bad := slices.Clone(good)
		bad[at] ^= 1
		return bad
	}
	small := func(blocks ...byte) []byte { return append([]byte(lz4Header), blocks...) }
	for _, tt := range []struct {
		name string
		src  []byte
		want error
	}{
		{"no magic", flip(0), errLZ4Header},
		{"unknown version", change(4, 0x80|good[4]&0x3f), errLZ4Header},
		{"a dictionary", change(4, good[4]|1), errLZ4Header},
		{"blocks that depend on each other", change(4, good[4]&^lz4FlagIndependentBlocks), errLZ4DependentBlocks},
		{"invalid block size", change(5, 0x30), errLZ4Header},
		{"unknown bits", change(5, 0x41), errLZ4Header},
		{"wrong content size", change(6, good[6]+1), errLZ4Size},
		{"bad header checksum", flip(header - 1), errLZ4Checksum},
		{"bad block checksum", flip(len(good) - 9), errLZ4Checksum},
		{"bad content checksum", flip(len(good) - 1), errLZ4Checksum},
		{"truncated content checksum", good[:len(good)-1], errLZ4Checksum},
		{"no end marker", small(1, 0, 0, 0x80, 'x'), errLZ4BlockLength},
		{"truncated block", small(2, 0, 0, 0x80, 'x'), errLZ4BlockLength},
		{"an empty block", small(0, 0, 0, 0x80, 0, 0, 0, 0), errLZ4BlockLength},
		{"truncated literals", small(2, 0, 0, 0, 0x50, 'x', 0, 0, 0, 0), errLZ4BlockLength},
		{"truncated length", small(2, 0, 0, 0, 0xf0, 255, 0, 0, 0, 0), errLZ4BlockLength},
		{"block that ends in a match", small(4, 0, 0, 0, 0x10, 'x', 1, 0, 0, 0, 0, 0), errLZ4BlockLength},
		{"a second frame", append(small(0, 0, 0, 0), small(0, 0, 0, 0)...), errLZ4TrailingData},
	} {
		_, err := DecodeLZ4(nil, tt.src, 1<<20)
		require.ErrorIs(t, err, tt.want, tt.name)
		requireMalformed(t, err, tt.name)
	}
	// The library detects a match that refers to data before the start of the block.
	_, err = DecodeLZ4(nil, small(6, 0, 0, 0, 0x10, 'x', 9, 0, 0x10, 'x', 0, 0, 0, 0), 1<<20)
	requireMalformed(t, err)
	none, err := DecodeLZ4(nil, small(0, 0, 0, 0), 1<<20)
	require.NoError(t, err)
	require.Empty(t, none)

	// A block must not exceed the frame's maximum block size, even within the caller's limit.
	large := libraryLZ4Frame(t, make([]byte, 256<<10), lz4.BlockSizeOption(lz4.Block256Kb), lz4.ChecksumOption(false))
	large[5], large[6] = lz4Header[5], lz4Header[6]
	_, err = DecodeLZ4(nil, large, 1<<20)
	require.ErrorIs(t, err, errLZ4BlockLength)
}
