package local

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func TestReadWithinSegmentJoinsChunksUpToTheSegmentsEnd(t *testing.T) {
	const batchesPerSegment = 4
	l, _, err := log.Open(log.NewMemFS(), "d", log.Config{Memory: log.NewMemory(16 << 20)})
	require.NoError(t, err)
	defer l.Close()
	for i := range 2 * batchesPerSegment {
		if i == batchesPerSegment {
			require.NoError(t, l.Roll())
		}
		var b log.Builder
		b.Append(0, nil, make([]byte, 200<<10), nil) // a chunk has space for one
		_, err := l.Append(0, b.Build())
		require.NoError(t, err)
	}
	for _, tt := range []struct{ from, upTo, want log.Offset }{{0, 8, 4}, {1, 3, 3}, {3, 8, 4}, {4, 8, 8}} {
		batches, err := readWithinSegment(log.MeteredReader{Log: l}, tt.from, tt.upTo, 8<<20)
		require.NoError(t, err)
		require.Equal(t, tt.want, offsetAfter(batches), "from %d up to %d", tt.from, tt.upTo)
	}
}
