package scenario

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestLeaderThatJustCaughtUpRollsItsOldSegment(t *testing.T) {
	const retention = 20 * time.Minute
	runLifecycleTest(t, 3, samsa.TopicConfig{Retention: retention}, func(t *testing.T, l *lifecycleTest) {
		promote := l.killFollower()
		l.put("k", "old value")
		deadline := time.Now().Add(retention + retention/10)
		time.Sleep(retention / 2)
		promote()
		l.put("k", "new value")
		time.Sleep(time.Until(deadline))
		require.Zero(t, l.brokersStoring("old value"))
		require.Equal(t, 3, l.brokersStoring("new value"))
	})
}
