package wire

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// A message taken from a slab must not be overwritten by later messages, or by appends to earlier
// ones.
func TestSlabAllocatorNeverOverwritesMessages(t *testing.T) {
	var s Slab
	var taken, want [][]byte
	for i := range 1000 {
		size := []int{0, 1, 100, 700, slabChunkBytes / 4, slabChunkBytes, 2 * slabChunkBytes}[i%7]
		w := s.Writer()
		for range size {
			w.Uint8(uint8(i))
		}
		b := s.Take(&w)
		require.Len(t, b, size)
		_ = append(b, "appended"...)
		taken, want = append(taken, b), append(want, bytes.Repeat([]byte{uint8(i)}, size))
	}
	require.Equal(t, want, taken)
}

func TestSlabAllocatorAmortizesAllocations(t *testing.T) {
	var s Slab
	write := func(size int) {
		w := s.Writer()
		for range size {
			w.Uint8(1)
		}
		s.Take(&w)
	}
	require.Less(t, testing.AllocsPerRun(1000, func() { write(100) }), 1.0)
	write(100)
	left := len(s.free)
	write(slabChunkBytes) // a large message is allocated separately, and leaves the chunk untouched
	require.Len(t, s.free, left)
	require.Positive(t, left)
}
