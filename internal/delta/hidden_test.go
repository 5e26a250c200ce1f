package delta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func FuzzHiddenTopics(f *testing.F) {
	f.Add([]byte("one digest and a part of another"[:20]))
	f.Fuzz(func(t *testing.T, b []byte) {
		hidden := DecodeHiddenTopics([][]byte{b})
		hidden.Add(partition.UUID{1})
		require.True(t, hidden.Contains(partition.UUID{1}))
		require.Equal(t, hidden, DecodeHiddenTopics(hidden.Encode()))
	})
}
