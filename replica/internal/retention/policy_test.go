package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestUpgradeGracePeriodDependsOnRetentionAndCompactionSettings(t *testing.T) {
	for _, c := range []struct {
		topic partition.TopicConfig
		want  time.Duration
	}{
		{partition.TopicConfig{Retention: time.Hour}, time.Hour},
		{partition.TopicConfig{Retention: time.Hour, Compact: true}, time.Hour},
		{partition.TopicConfig{Retention: -1, RetentionBytes: 1000}, Never},
		{partition.TopicConfig{Retention: -1, Compact: true}, 7 * 24 * time.Hour},
		{partition.TopicConfig{Retention: -1, Compact: true, MaxCompactionLag: time.Hour}, 0},
	} {
		require.Equal(t, c.want, PolicyOf(c.topic).UpgradeGracePeriod, "%+v", c.topic)
	}
}
