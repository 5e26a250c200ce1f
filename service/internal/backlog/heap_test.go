package backlog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHeapReleasesMemoryOnlyWhenMostlyEmpty(t *testing.T) {
	h := make(minHeap[scheduledJob], 2000, 4000)
	h.pop()
	require.Equal(t, 4000, cap(h))
	for len(h) > 900 {
		h.pop()
	}
	require.Less(t, cap(h), 2000)
}
