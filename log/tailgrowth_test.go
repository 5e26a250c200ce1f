package log

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSmallSegmentsGetSmallChunks(t *testing.T) {
	const segments = 30
	m := NewMemory(64 << 20)
	l := memoryLog(t, NewMemFS(), "0", m)
	for range segments {
		_, err := l.Append(0, batchOfSize(100))
		require.NoError(t, err)
		require.NoError(t, l.Roll())
	}
	require.Equal(t, segments*firstChunk, m.held)
}
