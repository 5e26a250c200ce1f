package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Programs for Kafka create their topics with configurations that mean nothing here. They need no change, unless a topic would not
// do what they want.
func TestNewTopicTakesHints(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	adm, ctx := kadm.NewClient(dial(t, cluster.Addr())), within(t, 20*time.Second)
	text := kadm.StringPtr
	_, err := adm.CreateTopic(ctx, 1, 1, map[string]*string{ // such as Kafka Streams gives a table with windows
		"cleanup.policy": text("compact, delete"), "retention.ms": text("3600000"), "segment.ms": text("600000"),
		"min.cleanable.dirty.ratio": text("0.5"), "unclean.leader.election.enable": text("false"), "delete.retention.ms": nil,
	}, "a")
	require.NoError(t, err)
	info, err := cluster.Client().Topic("a").Info(ctx)
	require.NoError(t, err)
	require.True(t, info.Config.CompactAndDelete)
	require.Equal(t, time.Hour, info.Config.Retention)

	for name, value := range map[string]string{"unclean.leader.election.enable": "true", "min.compaction.lag.ms": "soon", "delete.retention.ms": "NaN", "segment.ms": "-1"} {
		got, err := adm.CreateTopic(ctx, 1, 1, map[string]*string{name: &value}, "b")
		require.ErrorIs(t, err, kerr.InvalidConfig)
		require.Contains(t, got.ErrMessage, name+" is ")
	}
}
