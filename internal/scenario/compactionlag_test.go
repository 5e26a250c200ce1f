package scenario

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestDeleteBeforeDoesNotPostponeCompaction(t *testing.T) {
	runLifecycleTest(t, 1, samsa.TopicConfig{Compact: true, MaxCompactionLag: 10 * time.Minute}, func(t *testing.T, l *lifecycleTest) {
		l.put("k", "old value")
		l.put("k", "new value")
		time.Sleep(5 * time.Minute)
		l.put("other", "later value")
		_, err := l.partition.DeleteBefore(t.Context(), 2)
		require.NoError(t, err)
		time.Sleep(5 * time.Minute)
		require.Zero(t, l.brokersStoring("old value"))
		require.Equal(t, 1, l.brokersStoring("later value"))
	})
}
