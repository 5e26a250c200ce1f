package log_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// Compaction merges adjacent empty batches, even across the start of the log.
func TestTruncateIntoCompactedBatchDoesNotEndBelowStart(t *testing.T) {
	fsys := log.NewMemFS()
	l := openLog(t, fsys, "d", log.Config{})
	for range 6 {
		var b log.Builder
		b.Append(1, []byte("key"), []byte("value"), nil)
		_, err := l.Append(1, b.Build())
		require.NoError(t, err)
	}
	require.NoError(t, l.Roll())
	require.NoError(t, l.DeleteBefore(2))
	_, err := l.Compact(t.Context(), time.Now(), log.CompactConfig{UpTo: l.End(), Memory: 1 << 10})
	require.NoError(t, err)

	require.NoError(t, l.Truncate(3))
	require.Equal(t, []log.Offset{2, 2}, []log.Offset{l.Start(), l.End()})
	appendValues(t, l, 2, "next")
	require.NoError(t, l.Close())
	require.Equal(t, []string{"next"}, readValues(t, openLog(t, fsys, "d", log.Config{}), 2))
}
