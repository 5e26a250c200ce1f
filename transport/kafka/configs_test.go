package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka applications create topics with configs that have no meaning in Samsa. Those are accepted,
// unless the topic would not behave as the application expects.
func TestCreateTopicsAcceptsHarmlessKafkaConfigs(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	adm, ctx := kadm.NewClient(newKafkaClient(t, cluster.Addr())), contextWithTimeout(t, 20*time.Second)
	text := kadm.StringPtr
	_, err := adm.CreateTopic(ctx, 1, 1, map[string]*string{ // as Kafka Streams sets for a windowed table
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

func TestTopicConfigsCanBeDescribedAndAltered(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), contextWithTimeout(t, 20*time.Second)
	createReplicatedTopic(t, cl, "a", 1)
	show := func() string {
		got, err := adm.DescribeTopicConfigs(ctx, "a")
		require.NoError(t, err)
		text := ""
		for _, c := range got[0].Configs {
			text += fmt.Sprintf("%s=%s ", c.Key, c.MaybeValue())
		}
		return text
	}
	for _, config := range []string{"min.insync.replicas=2 ", "segment.bytes=67108864 ", "samsa.key.hash=murmur2 ", "samsa.durability=synced "} {
		require.Contains(t, show(), config)
	}
	alter := func(op kadm.IncrementalOp, name, value string) (string, error) {
		got, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: name, Value: &value}}, "a")
		require.NoError(t, err)
		return got[0].ErrMessage, got[0].Err
	}
	_, err := alter(kadm.SetConfig, "retention.ms", "1000")
	require.NoError(t, err)
	require.Contains(t, show(), "retention.ms=1000 ")
	_, err = alter(kadm.DeleteConfig, "retention.ms", "")
	require.NoError(t, err)
	require.Contains(t, show(), "retention.ms=604800000 ")
	_, err = alter(kadm.SetConfig, "max.message.bytes", "2000000")
	require.NoError(t, err)
	require.Contains(t, show(), "max.message.bytes=2000000 ")
	_, err = alter(kadm.SetConfig, "max.message.bytes", "1000000")
	require.NoError(t, err)
	require.Contains(t, show(), "max.message.bytes=1000000 ")
	text, err := alter(kadm.SetConfig, "flush.seconds", "1")
	require.ErrorIs(t, err, kerr.InvalidConfig)
	require.Contains(t, text, "flush.seconds is not a configuration")

	brokers, err := adm.DescribeBrokerConfigs(ctx, 0)
	require.NoError(t, err)
	require.NoError(t, brokers[0].Err)

	_, err = alter(kadm.SetConfig, "retention.bytes", "1000")
	require.NoError(t, err)
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms, req.IncludeDocumentation = true, true
	for kind, name := range map[kmsg.ConfigResourceType]string{kmsg.ConfigResourceTypeTopic: "a", kmsg.ConfigResourceTypeBroker: "0"} {
		q := kmsg.NewDescribeConfigsRequestResource()
		q.ResourceType, q.ResourceName = kind, name
		req.Resources = append(req.Resources, q)
	}
	resp, err := req.RequestWith(ctx, cl)
	require.NoError(t, err)
	for _, r := range resp.Resources {
		require.NotEmpty(t, r.Configs)
		for _, c := range r.Configs {
			require.NotEmpty(t, *c.Documentation, c.Name)
			values := ""
			for _, s := range c.ConfigSynonyms {
				values += *s.Value + " "
			}
			switch {
			case c.Name == "retention.bytes":
				require.Equal(t, "1000 -1 ", values, "the default comes last")
			case c.Source == kmsg.ConfigSourceDefaultConfig && values != "":
				require.Equal(t, *c.Value+" ", values)
			}
		}
	}
}

func TestAlterConfigsResetsOmittedConfigsButKeepsCompaction(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := newKafkaClient(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), contextWithTimeout(t, 20*time.Second)
	_, err := adm.CreateTopic(ctx, 1, 3, map[string]*string{"retention.ms": new("1000"), "cleanup.policy": new("compact")}, "a")
	require.NoError(t, err)
	got, err := adm.AlterTopicConfigsState(ctx, []kadm.AlterConfig{{Name: "retention.bytes", Value: new("5000")}}, "a")
	require.NoError(t, err)
	require.NoError(t, got[0].Err)
	info, err := cluster.Client().Topic("a").Info(ctx)
	require.NoError(t, err)
	require.EqualValues(t, 5000, info.Config.RetentionBytes)
	require.Equal(t, 7*24*time.Hour, info.Config.Retention, "the default")
	require.True(t, info.Config.Compact, "or retention would delete its keys")

	got, err = adm.AlterTopicConfigsState(ctx, []kadm.AlterConfig{{Name: "flush.seconds", Value: new("1")}}, "a")
	require.NoError(t, err)
	require.ErrorIs(t, got[0].Err, kerr.InvalidConfig)
	require.Contains(t, got[0].ErrMessage, "flush.seconds is not a configuration")
}

// kafka-reassign-partitions.sh deletes the throttle configs after every reassignment, even if it
// set none.
func TestThrottleRateCanBeDeletedButNotSet(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	cl := newKafkaClient(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), contextWithTimeout(t, 20*time.Second)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a"}))
	for op, want := range map[kadm.IncrementalOp]error{kadm.DeleteConfig: nil, kadm.SetConfig: kerr.InvalidRequest} {
		got, err := adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: "leader.replication.throttled.rate", Value: new("1")}}, 0)
		require.NoError(t, err)
		require.ErrorIs(t, got[0].Err, want)
		got, err = adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: "leader.replication.throttled.replicas", Value: new("*")}}, "a")
		require.NoError(t, err)
		require.NoError(t, got[0].Err, "without a rate, the list of replicas has no effect in Kafka either")
	}
}
