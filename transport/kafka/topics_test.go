package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTopics(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := dial(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), within(t, 20*time.Second)

	made, err := adm.CreateTopic(ctx, 2, -1, map[string]*string{"retention.ms": kadm.StringPtr("3600000"), "cleanup.policy": kadm.StringPtr("compact")}, "a")
	require.NoError(t, err)
	require.EqualValues(t, 2, made.NumPartitions)
	require.EqualValues(t, 3, made.ReplicationFactor)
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
			config = map[string]*string{tt.config: kadm.StringPtr("x")}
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

	gone, err := adm.DeleteTopics(ctx, "a", "none")
	require.NoError(t, err)
	require.NoError(t, gone["a"].Err)
	require.ErrorIs(t, gone["none"].Err, kerr.UnknownTopicOrPartition)
	require.Empty(t, cluster.Client().Topics())
}

func TestConfigs(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := dial(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), within(t, 20*time.Second)
	create(t, cl, "a", 1)
	show := func() string {
		got, err := adm.DescribeTopicConfigs(ctx, "a")
		require.NoError(t, err)
		text := ""
		for _, c := range got[0].Configs {
			text += fmt.Sprintf("%s=%s ", c.Key, c.MaybeValue())
		}
		return text
	}
	require.Equal(t, "cleanup.policy=delete compression.type=producer max.message.bytes=1048576 message.timestamp.type=CreateTime min.insync.replicas=2 "+
		"retention.bytes=-1 retention.ms=604800000 segment.bytes=67108864 segment.ms=9223372036854775807 min.compaction.lag.ms=0 max.compaction.lag.ms=86400000 delete.retention.ms=86400000 samsa.key.hash=murmur2 samsa.durability=synced ", show())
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
	text, err := alter(kadm.SetConfig, "max.message.bytes", "1000000")
	require.ErrorIs(t, err, kerr.InvalidConfig)
	require.Contains(t, text, "MaxBatchBytes is 2000000, not 1000000 (it can be raised, but not lowered)")
	text, err = alter(kadm.SetConfig, "flush.ms", "1")
	require.ErrorIs(t, err, kerr.InvalidConfig)
	require.Contains(t, text, "flush.ms is not a configuration")

	brokers, err := adm.DescribeBrokerConfigs(ctx, 0)
	require.NoError(t, err)
	require.NoError(t, brokers[0].Err)

	_, err = alter(kadm.SetConfig, "retention.ms", "1000")
	require.NoError(t, err)
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms, req.IncludeDocumentation = true, true
	for _, kind := range []kmsg.ConfigResourceType{kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker} {
		q := kmsg.NewDescribeConfigsRequestResource()
		q.ResourceType, q.ResourceName = kind, "a"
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
			case c.Name == "retention.ms":
				require.Equal(t, "1000 604800000 ", values, "the default comes last")
			case c.IsDefault:
				require.Equal(t, *c.Value+" ", values)
			}
		}
	}
}

// kafka-reassign-partitions.sh deletes the throttles of each move, also if there were none.
func TestDeleteThrottles(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	cl := dial(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), within(t, 20*time.Second)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a"}))
	for op, want := range map[kadm.IncrementalOp][2]error{kadm.DeleteConfig: {}, kadm.SetConfig: {kerr.InvalidRequest, kerr.InvalidConfig}} {
		got, err := adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: "leader.replication.throttled.rate", Value: kadm.StringPtr("1")}}, 0)
		require.NoError(t, err)
		require.ErrorIs(t, got[0].Err, want[0])
		got, err = adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: op, Name: "leader.replication.throttled.replicas", Value: kadm.StringPtr("*")}}, "a")
		require.NoError(t, err)
		require.ErrorIs(t, got[0].Err, want[1])
	}
}

func TestDeleteRecordsAndOffsets(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := dial(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), within(t, 20*time.Second)
	create(t, cl, "a", 1)
	at := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for i := range 10 { // one batch each
		r := &kgo.Record{Topic: "a", Value: []byte("x"), Timestamp: at.Add(time.Duration(i) * time.Minute)}
		require.NoError(t, cl.ProduceSync(ctx, r).FirstErr())
	}
	var to kadm.Offsets
	to.AddOffset("a", 0, 4, -1)
	gone, err := adm.DeleteRecords(ctx, to)
	require.NoError(t, err)
	require.NoError(t, gone.Error())
	require.EqualValues(t, 4, gone["a"][0].LowWatermark)

	start, err := adm.ListStartOffsets(ctx, "a")
	require.NoError(t, err)
	require.EqualValues(t, 4, start["a"][0].Offset)
	end, err := adm.ListEndOffsets(ctx, "a")
	require.NoError(t, err)
	require.EqualValues(t, 10, end["a"][0].Offset)
	byTime, err := adm.ListOffsetsAfterMilli(ctx, at.Add(6*time.Minute+time.Second).UnixMilli(), "a")
	require.NoError(t, err)
	require.EqualValues(t, 7, byTime["a"][0].Offset)
	require.Equal(t, at.Add(7*time.Minute).UnixMilli(), byTime["a"][0].Timestamp, "that of the record")
	byTime, err = adm.ListOffsetsAfterMilli(ctx, time.Now().UnixMilli(), "a")
	require.NoError(t, err)
	require.EqualValues(t, 10, byTime["a"][0].Offset, "kadm asks for the end if there is no such record")

	to = kadm.Offsets{}
	to.AddOffset("a", 0, 11, -1)
	gone, err = adm.DeleteRecords(ctx, to)
	require.NoError(t, err)
	require.ErrorIs(t, gone["a"][0].Err, kerr.OffsetOutOfRange)
}

func TestGroupsOfTools(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := dial(t, cluster.Addr())
	adm, ctx := kadm.NewClient(cl), within(t, 20*time.Second)
	create(t, cl, "a", 2)
	send(t, cl, "a", 0, 10)

	var to kadm.Offsets
	to.AddOffset("a", 0, 1, -1)
	to.AddOffset("a", 1, 2, -1)
	set, err := adm.CommitOffsets(ctx, "g", to)
	require.NoError(t, err)
	require.NoError(t, set.Error())
	got, err := adm.FetchOffsets(ctx, "g")
	require.NoError(t, err)
	require.EqualValues(t, 2, got["a"][1].At)
	info, err := cluster.Client().Group("g").Info(ctx)
	require.NoError(t, err)
	require.Len(t, info.Partitions, 2, "Samsa's own clients see the commits")

	m := member(t, cluster, "a")
	go m.PollFetches(ctx)
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))
	groups, err := adm.DescribeGroups(ctx, "g", "none")
	require.NoError(t, err)
	require.Equal(t, "Stable", groups["g"].State)
	require.Equal(t, "Dead", groups["none"].State)
	require.Len(t, groups["g"].Members, 1)
	require.Equal(t, "kgo", groups["g"].Members[0].ClientID)
	require.Contains(t, groups["g"].Members[0].ClientHost, "127.0.0.1")
	has, ok := groups["g"].Members[0].Assigned.AsConsumer()
	require.True(t, ok)
	require.Len(t, has.Topics[0].Partitions, 2)
	deleted, err := adm.DeleteGroups(ctx, "g")
	require.NoError(t, err)
	require.ErrorIs(t, deleted["g"].Err, kerr.NonEmptyGroup)
	m.CloseAllowingRebalance()
	require.Eventually(t, func() bool {
		info, err := cluster.Client().Group("g").Info(ctx)
		return err == nil && len(info.Members) == 0
	}, 5*time.Second, time.Millisecond)

	listed, err := adm.ListGroups(ctx)
	require.NoError(t, err)
	require.Equal(t, "Empty", listed["g"].State)
	var one kadm.TopicsSet
	one.Add("a", 0)
	none, err := adm.DeleteOffsets(ctx, "g", one)
	require.NoError(t, err)
	require.NoError(t, none.Error())
	got, err = adm.FetchOffsets(ctx, "g")
	require.NoError(t, err)
	require.Len(t, got["a"], 1)
	deleted, err = adm.DeleteGroups(ctx, "g")
	require.NoError(t, err)
	require.NoError(t, deleted["g"].Err)
	listed, err = adm.ListGroups(ctx)
	require.NoError(t, err)
	require.Empty(t, listed)
}

func TestTransactionsAreRefused(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	cl := dial(t, cluster.Addr(), kgo.TransactionalID("x"), kgo.DefaultProduceTopic("a"), kgo.RecordRetries(1))
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "a"}))
	require.ErrorIs(t, cl.BeginTransaction(), kerr.UnsupportedVersion)
}

func TestCluster(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	cl := dial(t, cluster.Addr())
	r := kmsg.NewPtrDescribeClusterRequest()
	got, err := r.RequestWith(within(t, 10*time.Second), cl)
	require.NoError(t, err)
	require.Len(t, got.Brokers, 1)
	require.NotEmpty(t, got.ClusterID)
	acls, err := kmsg.NewPtrDescribeACLsRequest().RequestWith(within(t, 10*time.Second), cl)
	require.NoError(t, err)
	require.Equal(t, kerr.SecurityDisabled.Code, acls.ErrorCode)
}

func TestAutoCreate(t *testing.T) {
	cluster := samsatest.Start(t, 1)
	record := func(topic string) *kgo.Record { return &kgo.Record{Topic: topic, Value: []byte("x")} }
	strict := dial(t, listen(t, cluster, kafka.Config{}).Addr(), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(0))
	require.ErrorIs(t, strict.ProduceSync(within(t, 10*time.Second), record("a")).FirstErr(), kerr.UnknownTopicOrPartition)
	cl := dial(t, listen(t, cluster, kafka.Config{AutoCreate: true}).Addr(), kgo.AllowAutoTopicCreation())
	require.NoError(t, cl.ProduceSync(within(t, 10*time.Second), record("b")).FirstErr())
	require.Equal(t, []string{"b"}, cluster.Client().Topics())
}
