package remote

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// runClientSuite runs the tests that must pass both on kfake and on a real Kafka. They cover, over
// Kafka, the client behavior that internal/test/scenario tests with Samsa brokers.
func runClientSuite(ctx context.Context, t *testing.T, addrs []string) {
	for name, test := range map[string]func(context.Context, *testing.T, []string, *samsa.Client){
		"application":                testProduceConsumeAndResumeFromCommit,
		"topic admin":                testTopicAdmin,
		"transactions":               testReadersSkipAbortedTransactions,
		"rebalance":                  testMembersRebalancePartitions,
		"static members":             testStaticMemberKeepsPartitions,
		"offset lookup and deletion": testOffsetLookupAndDeletion,
		"record fields":              testRecordFieldsRoundTrip,
		"codecs":                     testEveryCompressionCodecRoundTrips,
		"send errors":                testSendErrors,
		"short-lived producers":      testShortLivedProducersUseAllPartitions,
		"producer modes":             testAcksAndIdempotenceModesStoreRecordsOnce,
		"recreated topic":            testClientsSurviveTopicRecreation,
		"loop exit":                  testRedeliveryAfterConsumeLoopExits,
		"commit metadata":            testCommitMetadataReachesNextConsumer,
		"range bounds":               testRangeStopsAtEndOffset,
		"consumer misuse":            testConsumerMisuse,
		"all partitions":             testGrouplessConsumerReadsAllPartitions,
		"offset reset":               testEmptyGroupOffsetsCanBeReset,
		"typed records":              testTypedRecordsRoundTrip,
		"pattern":                    testPatternGroupReadsFirstMatch,
		"table":                      testTableFollowsTopic,
		"topic created later":        testGroupConsumesTopicCreatedLater,
		"assignors":                  testServerSideAssignorSelection,
		"lag":                        testLagExcludesDeletedRecords,
		"lifecycle settings":         testRetentionAndCompactionSettings,
	} {
		t.Run(name, func(t *testing.T) { test(ctx, t, addrs, dial(ctx, t, addrs)) })
	}
}

// sendValues produces one record per value to partition 0 of a topic. Each key equals its value.
func sendValues(ctx context.Context, t *testing.T, client *samsa.Client, topic string, values ...string) []samsa.Record {
	t.Helper()
	p, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	records := make([]samsa.Record, len(values))
	for i, v := range values {
		records[i] = samsa.Record{Topic: topic, Key: []byte(v), Value: []byte(v)}
	}
	sent, err := p.SendAll(ctx, records)
	require.NoError(t, err)
	require.NoError(t, p.Close())
	return sent
}

// testProduceConsumeAndResumeFromCommit runs a typical application: it creates a topic, produces,
// and consumes in a group. A second member must resume at the offsets that the first one committed.
func testProduceConsumeAndResumeFromCommit(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 6}))
	p, err := client.NewProducer(samsa.ProducerConfig{Compression: samsa.LZ4})
	require.NoError(t, err)
	var records []samsa.Record
	for i := range 1000 {
		records = append(records, samsa.Record{
			Topic: "rides", Key: fmt.Append(nil, "order-", i%10), Value: fmt.Append(nil, i), Headers: []samsa.Header{{Key: "n", Value: []byte{1}}},
		})
	}
	sent, err := p.SendAll(ctx, records)
	require.NoError(t, err)
	require.EqualValues(t, 4, sent[1].Partition, "order-1 must hash to the same partition as in Kafka's clients")

	seen := make(map[string]bool)
	for _, limit := range []int{600, 1000} {
		c, err := client.NewConsumer(samsa.ConsumerConfig{Group: "matching", Topics: []string{"rides"}})
		require.NoError(t, err)
		for len(seen) < limit {
			records, err := c.Poll(ctx, limit-len(seen))
			require.NoError(t, err)
			for _, rec := range records {
				require.False(t, seen[string(rec.Value)], "%s is read twice", rec.Value)
				require.Len(t, rec.Headers, 1)
				seen[string(rec.Value)] = true
			}
			require.NoError(t, c.Commit(ctx, records...))
		}
		require.NoError(t, c.Close())
	}
	info, err := client.Group("matching").Info(ctx)
	require.NoError(t, err)
	require.Empty(t, info.Members)
	total := samsa.Offset(0)
	for _, p := range info.Partitions {
		total += p.Committed
	}
	require.EqualValues(t, 1000, total)
	groups, err := client.Groups(ctx)
	require.NoError(t, err)
	require.Contains(t, groups, "matching")
	require.NoError(t, client.Group("matching").Delete(ctx))
	_, err = client.Group("matching").Info(ctx)
	require.ErrorIs(t, err, samsa.ErrUnknownGroup)
	groups, err = client.Groups(ctx)
	require.NoError(t, err)
	require.NotContains(t, groups, "matching")
}

func testTopicAdmin(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	cfg := samsa.TopicConfig{Name: "fares", Partitions: 2, Retention: time.Hour, KeyHash: samsa.Murmur2}
	require.NoError(t, client.CreateTopic(ctx, cfg))
	require.NoError(t, client.CreateTopic(ctx, cfg), "creating the same topic again succeeds")
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "fares"}), "zero fields match anything")
	err := client.CreateTopic(ctx, samsa.TopicConfig{Name: "fares", Partitions: 3})
	require.ErrorIs(t, err, samsa.ErrTopicExists)
	require.ErrorContains(t, err, "Partitions is 2, not 3")
	require.ErrorIs(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "a b"}), samsa.ErrInvalidTopic)
	require.Contains(t, unexported.KnownTopics(client), "fares")
	require.ErrorIs(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "events", KeyHistory: true}), samsa.ErrUnsupported)
	require.ErrorContains(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "fares", KeyHistory: true}), "Apache Kafka has no KeyHistory")

	require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "fares", Retention: 2 * time.Hour, Compact: true}))
	require.ErrorIs(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "fares", MaxBatchBytes: 5000}), samsa.ErrInvalidTopic)
	require.NoError(t, client.AddPartitions(ctx, "fares", 4))
	require.ErrorIs(t, client.AddPartitions(ctx, "fares", 3), samsa.ErrInvalidTopic)
	info, err := client.Topic("fares").Info(ctx)
	require.NoError(t, err)
	require.Len(t, info.Partitions, 4)
	require.Equal(t, 2*time.Hour, info.Config.Retention)
	require.True(t, info.Config.Compact)
	require.Equal(t, samsa.Murmur2, info.Config.KeyHash)
	require.Zero(t, info.Partitions[3].HighWatermark)

	p, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = p.Send(ctx, samsa.Record{Topic: "fares", Value: []byte("no key")})
	require.ErrorIs(t, err, samsa.ErrMissingKey)

	require.ErrorIs(t, client.Reassign(ctx, "fares", 0, []samsa.BrokerID{1}), samsa.ErrUnsupported)
	require.ErrorIs(t, client.AddVoter(ctx, 1), samsa.ErrUnsupported)
	require.NoError(t, client.DeleteTopic(ctx, "fares"))
	require.NotContains(t, unexported.KnownTopics(client), "fares")
	require.ErrorIs(t, client.DeleteTopic(ctx, "fares"), samsa.ErrUnknownTopic)
}

// testReadersSkipAbortedTransactions checks that readers skip aborted records and transaction
// markers, even at the end of the log.
func testReadersSkipAbortedTransactions(ctx context.Context, t *testing.T, addrs []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "transactions"}))
	k, err := kgo.NewClient(kgo.SeedBrokers(addrs...), kgo.TransactionalID("t"), kgo.DefaultProduceTopic("transactions"))
	require.NoError(t, err)
	defer k.Close()
	write := func(value string, end kgo.TransactionEndTry) {
		require.NoError(t, k.BeginTransaction())
		for range 3 {
			require.NoError(t, k.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
		}
		require.NoError(t, k.EndTransaction(ctx, end))
	}
	write("a", kgo.TryCommit)
	write("b", kgo.TryAbort)
	write("c", kgo.TryCommit)
	write("d", kgo.TryAbort)
	part := client.Topic("transactions").Partition(0)
	for end := samsa.Offset(0); end < 16; { // Kafka writes the last marker after it has responded
		info, err := part.Info(ctx)
		require.NoError(t, err)
		end = info.HighWatermark
	}
	read := func(from samsa.Offset) string {
		var got []string
		for rec, err := range part.Range(ctx, from, -1) {
			require.NoError(t, err)
			got = append(got, fmt.Sprint(string(rec.Value), rec.Offset))
		}
		return strings.Join(got, " ")
	}
	require.Equal(t, "a0 a1 a2 c8 c9 c10", read(0))
	require.Equal(t, "c9 c10", read(9), "from the middle of a transaction")
	require.Empty(t, read(13), "from the middle of an aborted transaction")

	sent := sendValues(ctx, t, client, "transactions", "e")
	require.EqualValues(t, 16, sent[0].Offset)
	for rec, err := range part.Records(ctx, 11) {
		require.NoError(t, err)
		require.Equal(t, "e", string(rec.Value))
		break
	}
}

// testMembersRebalancePartitions checks that two members split the partitions, and that the
// remaining member takes over all of them when the other leaves.
func testMembersRebalancePartitions(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	const parts = 4
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "members", Partitions: parts}))
	owners := make(chan samsa.PartitionID, 100)
	start := func() *samsa.Consumer {
		c, err := client.NewConsumer(samsa.ConsumerConfig{Group: "shared", Topics: []string{"members"}, OnAssigned: func(ps []samsa.TopicPartition) {
			for _, p := range ps {
				owners <- p.Partition
			}
		}})
		require.NoError(t, err)
		return c
	}
	first := start()
	go func() { _, _ = first.Poll(ctx, 1) }()
	for range parts {
		<-owners
	}
	second := start()
	ended := make(chan error, 1)
	go func() {
		_, err := second.Poll(ctx, 1)
		ended <- err
	}()
	moved := []samsa.PartitionID{<-owners, <-owners}
	require.NotEqual(t, moved[0], moved[1])
	info, err := client.Group("shared").Info(ctx)
	require.NoError(t, err)
	require.Len(t, info.Members, 2)
	require.ErrorIs(t, client.Group("shared").Reset(ctx, samsa.StartEarliest), samsa.ErrGroupNotEmpty)
	require.NoError(t, first.Close())
	for range 2 { // the second member gets the remaining partitions
		p := <-owners
		require.False(t, slices.Contains(moved, p))
	}
	require.NoError(t, second.Close())
	<-ended
}

// testStaticMemberKeepsPartitions checks that a static member's partitions stay reserved for its
// instance ID while it is away.
func testStaticMemberKeepsPartitions(ctx context.Context, t *testing.T, addrs []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "instances", Partitions: 2}))
	k := &Kafka{AcceptWeaker: true}
	other, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: k})
	require.NoError(t, err)
	defer other.Close()
	sequence := int64(0)
	heartbeat := func(r group.HeartbeatRequest) group.HeartbeatResponse {
		sequence++
		r.Group, r.Sequence, r.Owned = "static", sequence, []partition.ID{}
		for {
			resp, err := k.sharedConn.forwardHeartbeat(ctx, r)
			require.NoError(t, ctx.Err())
			if err == nil && resp.Code != partition.NotCoordinator && resp.Code != partition.CoordinatorLoading {
				return resp // otherwise retry: a new cluster has no coordinator at first
			}
		}
	}
	join := func(member string) group.HeartbeatResponse {
		return heartbeat(group.HeartbeatRequest{Member: member, Instance: "pod-0", Topics: []string{"instances"}})
	}
	joined := join("first")
	require.Equal(t, partition.OK, joined.Code)
	for held := joined.Assignment.Partitions; len(held) < 2; { // Kafka may compute the assignment asynchronously
		require.Equal(t, partition.OK, joined.Code)
		joined = heartbeat(group.HeartbeatRequest{Member: "first", Epoch: joined.Epoch})
		held = joined.Assignment.Partitions
	}
	require.Equal(t, partition.UnreleasedInstance, join("rival").Code)
	require.Equal(t, partition.OK, heartbeat(group.HeartbeatRequest{Member: "first", Epoch: group.LeaveForNow}).Code)
	again := join("second")
	require.Equal(t, partition.OK, again.Code)
	require.Len(t, again.Assignment.Partitions, 2, "the instance gets its partitions back immediately")
	require.Equal(t, partition.OK, heartbeat(group.HeartbeatRequest{Member: "second", Epoch: group.LeaveForNow}).Code)

	// A consumer with an InstanceID behaves the same way: it remains a member after Close.
	sendValues(ctx, t, client, "instances", "a")
	for range 2 {
		c, err := client.NewConsumer(samsa.ConsumerConfig{Group: "pods", Topics: []string{"instances"}, InstanceID: "pod-1", Manual: true})
		require.NoError(t, err)
		records, err := c.Poll(ctx, 1)
		require.NoError(t, err)
		require.Len(t, records, 1)
		require.NoError(t, c.Close())
		info, err := client.Group("pods").Info(ctx)
		require.NoError(t, err)
		require.Len(t, info.Members, 1)
	}
}

func testOffsetLookupAndDeletion(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "offsets"}))
	part := client.Topic("offsets").Partition(0)
	sendValues(ctx, t, client, "offsets", "a")
	sent := sendValues(ctx, t, client, "offsets", "b")
	at, err := part.OffsetAt(ctx, sent[0].Time)
	require.NoError(t, err)
	require.LessOrEqual(t, at, samsa.Offset(1))
	at, err = part.OffsetAt(ctx, sent[0].Time.Add(time.Hour))
	require.NoError(t, err)
	require.EqualValues(t, 2, at, "a time after the newest record yields the end offset")

	start, err := part.DeleteBefore(ctx, 1)
	require.NoError(t, err)
	require.EqualValues(t, 1, start)
	_, err = part.DeleteBefore(ctx, 9)
	require.ErrorIs(t, err, samsa.ErrOutOfRange)
	for _, err := range part.Records(ctx, 0) {
		require.ErrorIs(t, err, samsa.ErrOutOfRange)
		require.ErrorContains(t, err, "from 1 up to, not including, 2")
		break
	}
	// A group whose committed offset points to deleted records resumes at the oldest remaining
	// record.
	group := client.Group("behind")
	require.NoError(t, group.Commit(ctx, samsa.Position{Topic: "offsets", Offset: 0}))
	c, err := client.NewConsumer(samsa.ConsumerConfig{Group: "behind", Topics: []string{"offsets"}})
	require.NoError(t, err)
	records, err := c.Poll(ctx, 1)
	require.NoError(t, err)
	require.Equal(t, "b", string(records[0].Value))
	require.NoError(t, c.Close())
}
