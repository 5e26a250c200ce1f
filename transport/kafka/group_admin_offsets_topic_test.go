package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Lag monitors such as Burrow decode __consumer_offsets.
func TestOffsetsTopicShowsCommitsInKafkasFormat(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	ctx := contextWithTimeout(t, time.Minute)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
	member := newKafkaClient(t, cluster.Addr(), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	produceNumberedRecords(t, member, "orders", 0, 1)
	require.NoError(t, member.CommitRecords(ctx, member.PollFetches(ctx).Records()...)) // follows the records of the join

	for name, opts := range map[string][]kgo.Opt{"fetch session": nil, "full fetches": {kgo.DisableFetchSessions()}} {
		t.Run(name, func(t *testing.T) {
			fetches := newKafkaClient(t, cluster.Addr(), append(opts, kgo.ConsumeTopics("__consumer_offsets"))...).PollFetches(ctx)
			require.NoError(t, fetches.Err())
			require.Len(t, fetches.Records(), 1)
			var key kmsg.OffsetCommitKey
			var value kmsg.OffsetCommitValue
			require.NoError(t, key.ReadFrom(fetches.Records()[0].Key))
			require.NoError(t, value.ReadFrom(fetches.Records()[0].Value))
			require.Equal(t, kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "orders"}, key)
			require.EqualValues(t, 1, value.Offset)
		})
	}
}
