package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func partitionSet(topic string, partitions ...int32) (all kadm.TopicsSet) {
	all.Add(topic, partitions...)
	return all
}

func TestPreferredElectionMovesLeadershipToPreferredReplica(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	ctx, cl := contextWithTimeout(t, 30*time.Second), newKafkaClient(t, cluster.Addr())
	adm := kadm.NewClient(cl)
	createReplicatedTopic(t, cl, "a", 2)
	require.NoError(t, cluster.WaitISR(ctx, "a", 3))
	info, err := cluster.Client().Topic("a").Partition(1).Info(ctx)
	require.NoError(t, err)
	preferred, other := info.Replicas[0], info.Replicas[1]
	require.NoError(t, cluster.Client().TransferLeader(ctx, "a", 1, other))

	got, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
	require.NoError(t, err)
	require.Len(t, got["a"], 1, "of all partitions, one needed an election")
	require.NoError(t, got["a"][1].Err)
	leader, err := cluster.Leader(ctx, "a", 1)
	require.NoError(t, err)
	require.Equal(t, preferred, leader)

	got, err = adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, partitionSet("a", 1, 2))
	require.NoError(t, err)
	require.ErrorIs(t, got["a"][1].Err, kerr.ElectionNotNeeded)
	require.ErrorIs(t, got["a"][2].Err, kerr.UnknownTopicOrPartition)

	require.NoError(t, cluster.Kill(preferred))
	require.NoError(t, cluster.WaitISR(ctx, "a", 2))
	got, err = adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, partitionSet("a", 1))
	require.NoError(t, err)
	require.ErrorIs(t, got["a"][1].Err, kerr.PreferredLeaderNotAvailable)
	require.Contains(t, got["a"][1].ErrMessage, "is fenced")

	req := kmsg.NewPtrElectLeadersRequest()
	req.ElectionType = 2
	resp, err := req.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.Equal(t, kerr.InvalidRequest.Code, resp.ErrorCode)
}

// The last complete replica is permanently lost, so an operator gives up the records that only it
// had.
func TestUncleanElectionPicksOutOfSyncReplica(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	ctx, cl := contextWithTimeout(t, 60*time.Second), newKafkaClient(t, cluster.Addr())
	adm := kadm.NewClient(cl)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Replicas: 2, MinISR: 1, KeyHash: samsa.Murmur2}))
	require.NoError(t, cluster.WaitISR(ctx, "a", 2))
	elect := func() kadm.ElectLeadersResult {
		got, err := adm.ElectLeaders(ctx, kadm.ElectLiveReplica, partitionSet("a", 0))
		require.NoError(t, err)
		return got["a"][0]
	}
	require.ErrorIs(t, elect().Err, kerr.ElectionNotNeeded)

	info, err := cluster.Client().Topic("a").Partition(0).Info(ctx)
	require.NoError(t, err)
	last, lagging := info.Replicas[0], info.Replicas[1]
	require.NoError(t, cluster.Kill(lagging))
	require.NoError(t, cluster.WaitISR(ctx, "a", 1))
	produceNumberedRecords(t, cl, "a", 0, 1)
	require.NoError(t, cluster.Kill(last))
	require.NoError(t, cluster.Restart(ctx, lagging))
	require.NoError(t, cluster.Broker(lagging).Ready(ctx))
	require.Eventually(t, func() bool {
		info, err := cluster.Client().Topic("a").Partition(0).Info(ctx)
		return err == nil && info.Leader == 0
	}, 20*time.Second, 5*time.Millisecond)

	describe := kmsg.NewPtrDescribeTopicPartitionsRequest()
	describe.ResponsePartitionLimit = 10
	shown, err := describe.RequestWith(ctx, cl)
	require.NoError(t, err)
	require.EqualValues(t, -1, shown.Topics[0].Partitions[0].LeaderID, "an operator sees that there is no leader")
	require.NoError(t, elect().Err)
	leader, err := cluster.Leader(ctx, "a", 0)
	require.NoError(t, err)
	require.Equal(t, lagging, leader)
}
