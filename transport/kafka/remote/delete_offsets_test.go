package remote

import (
	"context"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func offsetIn(topic string, n samsa.PartitionID, offset samsa.Offset) samsa.Position {
	return samsa.Position{Topic: topic, Partition: n, Offset: offset, Epoch: -1}
}

func TestRunningGroupKeepsOnlyOffsetsThatItsPatternsMatch(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		client := kafka.dial()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "not-busy"}))
		group := client.Group("mail")
		require.NoError(t, group.Commit(ctx, offsetIn("busy", 0, 0), offsetIn("not-busy", 0, 0), offsetIn("quiet", 0, 0)))

		// The members are idle, as they are until Kafka has resolved their patterns.
		members := []kmsg.ConsumerGroupDescribeResponseGroupMember{{MemberID: "a", SubscribedTopicRegex: new("bu.y|other")}, {MemberID: "b"}}
		kafka.ControlKey(kmsg.ConsumerGroupDescribe.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			kafka.KeepControl()
			resp := r.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
			resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{{Group: "mail", State: "Stable", Epoch: 1, Members: members}}
			return resp, nil, true
		})
		require.ErrorIs(t, group.Commit(ctx, offsetIn("not-busy", 0, -1), offsetIn("busy", 0, -1)), samsa.ErrGroupNotEmpty)
		require.NoError(t, group.Commit(ctx, offsetIn("not-busy", 0, -1)))
		members[1].SubscribedTopicRegex = new("(")
		require.ErrorIs(t, group.Commit(ctx, offsetIn("quiet", 0, -1)), samsa.ErrGroupNotEmpty, "the pattern may match anything")
		require.Equal(t, map[string]int{"busy": 0, "quiet": 0}, lagByTopic(ctx, t, group))
	})
}

func TestClassicMemberWithoutTopicsKeepsOffsetsOnlyDuringRebalance(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		group := kafka.dial().Group("mail")
		require.NoError(t, group.Commit(ctx, offsetIn("quiet", 0, 0)))
		member := kmsg.DescribeGroupsResponseGroupMember{MemberID: "a"}
		kafka.ControlKey(kmsg.DescribeGroups.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			kafka.KeepControl()
			resp := r.ResponseKind().(*kmsg.DescribeGroupsResponse)
			resp.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: "mail", ProtocolType: "consumer", Members: []kmsg.DescribeGroupsResponseGroupMember{member}}}
			return resp, nil, true
		})
		require.ErrorIs(t, group.Commit(ctx, offsetIn("quiet", 0, -1)), samsa.ErrGroupNotEmpty)
		member.ProtocolMetadata = new(kmsg.ConsumerMemberMetadata).AppendTo(nil)
		require.NoError(t, group.Commit(ctx, offsetIn("quiet", 0, -1)))
	})
}

func lagByTopic(ctx context.Context, t *testing.T, group *samsa.Group) map[string]int {
	info, err := group.Info(ctx)
	require.NoError(t, err)
	lag := make(map[string]int)
	for _, p := range info.Partitions {
		lag[p.Topic] += int(p.Lag)
	}
	return lag
}

func TestStoppedGroupHasLagInPartitionWithoutOffset(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		testLagAfterDeletedOffset(ctx, t, kafka.ListenAddrs(), kafka.dial(), kafka.dialer)
	})
}

// testLagAfterDeletedOffset deletes one offset of stopped groups of both protocols, and of one that never had members.
func testLagAfterDeletedOffset(ctx context.Context, t *testing.T, addrs []string, client *samsa.Client, options ...kgo.Opt) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "reread", Partitions: 2}))
	producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	defer producer.Close()
	_, err = producer.SendAll(ctx, []samsa.Record{{Topic: "reread"}, {Topic: "reread", Partition: 1}})
	require.NoError(t, err)

	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "reread-consumer", Topics: []string{"reread"}})
	require.NoError(t, err)
	_, err = consumer.Poll(ctx, 1)
	require.NoError(t, err)
	require.NoError(t, consumer.Close())
	classic, err := kgo.NewClient(append(options, kgo.SeedBrokers(addrs...), kgo.ConsumerGroup("reread-classic"), kgo.ConsumeTopics("reread"))...)
	require.NoError(t, err)
	require.NoError(t, classic.PollRecords(ctx, 1).Err())
	require.NoError(t, classic.CommitUncommittedOffsets(ctx))
	classic.Close()

	for name, want := range map[string]int{"reread-consumer": 1, "reread-classic": 1, "reread-assigned": 0} {
		group := client.Group(name)
		require.NoError(t, group.Reset(ctx, samsa.StartLatest, "reread"))
		require.NoError(t, group.Commit(ctx, offsetIn("reread", 0, -1)))
		require.Equal(t, map[string]int{"reread": want}, lagByTopic(ctx, t, group), name)

		retired := offsetIn("reread", 1, 1)
		retired.Metadata = deploy.Retire("")
		require.NoError(t, group.Commit(ctx, retired))
		require.Equal(t, map[string]int{"reread": 0}, lagByTopic(ctx, t, group), name)
	}
}
