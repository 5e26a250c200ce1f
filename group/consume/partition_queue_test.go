package consume

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPartitionQueueDeduplicatesAndReusesMemory(t *testing.T) {
	q := partitionQueue{inQueueFlag: func(p *partitionState) *bool { return &p.inFetchQueue }}
	require.Nil(t, q.pop())
	parts := []*partitionState{{}, {}, {}}
	for _, p := range parts {
		require.True(t, q.push(p))
		require.False(t, q.push(p))
	}
	for i := range 100 { // rotate the queue many times
		p := parts[i%3]
		require.Same(t, p, q.first())
		require.Same(t, p, q.pop())
		require.Equal(t, 2, q.len())
		require.True(t, q.push(p))
	}
	require.LessOrEqual(t, cap(q.items), 16, "the slice is reused")
}
