package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTopicsCanBeCreatedExpandedAndDeleted(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), contextWithTimeout(t, 20*time.Second)

	created, err := adm.CreateTopic(ctx, 2, -1, map[string]*string{"retention.ms": new("3600000"), "cleanup.policy": new("compact")}, "a")
	require.NoError(t, err)
	require.EqualValues(t, 2, created.NumPartitions)
	require.EqualValues(t, 3, created.ReplicationFactor)
	info, err := cluster.Client().Topic("a").Info(ctx)
	require.NoError(t, err)
	require.Equal(t, time.Hour, info.Config.Retention)
	require.True(t, info.Config.Compact)

	for _, tt := range []struct {
		topic      string
		partitions int32
		replicas   int16
		config     string
		want       error
		text       string
	}{
		{"a", 1, 1, "", kerr.TopicAlreadyExists, `topic "a" exists`},
		{"b c", 1, 1, "", kerr.InvalidTopicException, `Name "b c"`},
		{"b", 0, 1, "", kerr.InvalidPartitions, "has 0 partitions"},
		{"b", 1, 0, "", kerr.InvalidReplicationFactor, "replication factor is 0"},
		{"b", 1, 1, "message.format.version", kerr.InvalidConfig, "message.format.version is not a configuration"},
		{"b", 1, 1, "flush.ms", kerr.InvalidConfig, `flush.ms is "x"`},
		{"b", 1, 1, "min.insync.replicas", kerr.InvalidConfig, `min.insync.replicas is "x"`},
	} {
		var config map[string]*string
		if tt.config != "" {
			config = map[string]*string{tt.config: new("x")}
		}
		got, err := adm.CreateTopic(ctx, tt.partitions, tt.replicas, config, tt.topic)
		require.ErrorIs(t, err, tt.want, tt.topic)
		require.Contains(t, got.ErrMessage, tt.text)
	}

	twice := kmsg.NewPtrCreateTopicsRequest()
	for range 2 {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "b", 1, 1
		twice.Topics = append(twice.Topics, topic)
	}
	both, err := twice.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.Len(t, both.Topics, 1)
	require.Equal(t, kerr.InvalidRequest.Code, both.Topics[0].ErrorCode)

	parts, err := adm.UpdatePartitions(ctx, 4, "a")
	require.NoError(t, err)
	require.NoError(t, parts.Error())
	parts, err = adm.UpdatePartitions(ctx, 3, "a")
	require.NoError(t, err)
	require.ErrorIs(t, parts.Error(), kerr.InvalidPartitions)

	topics, err := adm.ListTopics(ctx)
	require.NoError(t, err)
	require.Equal(t, []string{"a"}, topics.Names())
	require.Len(t, topics["a"].Partitions, 4)
	require.Len(t, topics["a"].Partitions[0].ISR, 3)

	deleted, err := adm.DeleteTopics(ctx, "a", "none")
	require.NoError(t, err)
	require.NoError(t, deleted["a"].Err)
	require.ErrorIs(t, deleted["none"].Err, kerr.UnknownTopicOrPartition)
	require.Empty(t, unexported.KnownTopics(cluster.Client()))
}

func TestTopicsAreAutoCreatedOnlyIfEnabled(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	record := func(topic string) *kgo.Record { return &kgo.Record{Topic: topic, Value: []byte("x")} }
	strict := newKafkaClient(t, startListener(t, cluster, kafka.Config{}).Addr(), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(0))
	require.ErrorIs(t, strict.ProduceSync(contextWithTimeout(t, 10*time.Second), record("a")).FirstErr(), kerr.UnknownTopicOrPartition)
	cl := newKafkaClient(t, startListener(t, cluster, kafka.Config{AutoCreate: true}).Addr(), kgo.AllowAutoTopicCreation())
	require.NoError(t, cl.ProduceSync(contextWithTimeout(t, 10*time.Second), record("b")).FirstErr())
	require.Equal(t, []string{"b"}, unexported.KnownTopics(cluster.Client()))
}

func TestCreateTopicsDistinguishesInvalidNameFromInvalidConfig(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	adm, ctx := kadm.NewClient(newKafkaClient(t, cluster.Addr())), contextWithTimeout(t, 20*time.Second)
	small := map[string]*string{"segment.bytes": new("200")}
	_, err := adm.CreateTopic(ctx, 1, 1, small, "a")
	require.ErrorIs(t, err, kerr.InvalidConfig)
	_, err = adm.CreateTopic(ctx, 1, 1, small, "a b")
	require.ErrorIs(t, err, kerr.InvalidTopicException)
}

func TestDescribeTopicPartitionsPaginates(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr())
	for i, name := range []string{"c", "a", "b"} {
		createReplicatedTopic(t, cl, name, int32(i+2))
	}
	describe := func(limit int32, topics ...string) (found []string, pages int) {
		r := kmsg.NewPtrDescribeTopicPartitionsRequest()
		r.ResponsePartitionLimit = limit
		for _, name := range topics {
			r.Topics = append(r.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: name})
		}
		for {
			a, err := r.RequestWith(contextWithTimeout(t, 10*time.Second), cl)
			require.NoError(t, err)
			pages++
			for _, x := range a.Topics {
				if x.ErrorCode != 0 {
					found = append(found, *x.Topic+": "+kerr.ErrorForCode(x.ErrorCode).(*kerr.Error).Message)
				}
				for _, p := range x.Partitions {
					found = append(found, *x.Topic+string('0'+rune(p.Partition)))
					require.Len(t, p.ISR, 3)
				}
			}
			if a.NextCursor == nil {
				return found, pages
			}
			r.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: a.NextCursor.Topic, Partition: a.NextCursor.Partition}
		}
	}
	all := []string{"a0", "a1", "a2", "b0", "b1", "b2", "b3", "c0", "c1"}
	for limit, want := range map[int32]int{2000: 1, 9: 1, 3: 3, 1: 9} {
		found, pages := describe(limit)
		require.Equal(t, all, found)
		require.Equal(t, want, pages, "limit %d", limit)
	}
	found, _ := describe(2000, "c", "none", "c")
	require.Equal(t, []string{"c0", "c1", "none: UNKNOWN_TOPIC_OR_PARTITION"}, found)
}
