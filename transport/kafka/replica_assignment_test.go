package kafka_test

import (
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestManualReplicaAssignmentIsValidatedAndApplied(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	ctx, cl := contextWithTimeout(t, 30*time.Second), newKafkaClient(t, cluster.Addr())
	createTopic := func(topic string, validateOnly bool, change func(*kmsg.CreateTopicsRequestTopic), brokers ...[]int32) (int16, string) {
		q := kmsg.NewCreateTopicsRequestTopic()
		q.Topic, q.NumPartitions, q.ReplicationFactor = topic, -1, -1
		for i, ids := range brokers {
			q.ReplicaAssignment = append(q.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(len(brokers) - 1 - i), Replicas: ids})
		}
		change(&q)
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Topics, req.ValidateOnly, req.TimeoutMillis = append(req.Topics, q), validateOnly, 20_000
		resp, err := req.RequestWith(ctx, cl)
		require.NoError(t, err)
		if resp.Topics[0].ErrorMessage == nil {
			return resp.Topics[0].ErrorCode, ""
		}
		return resp.Topics[0].ErrorCode, *resp.Topics[0].ErrorMessage
	}
	addPartitions := func(count int32, validateOnly bool, brokers ...[]int32) (int16, string) {
		q := kmsg.NewCreatePartitionsRequestTopic()
		q.Topic, q.Count = "a", count
		for _, ids := range brokers {
			q.Assignment = append(q.Assignment, kmsg.CreatePartitionsRequestTopicAssignment{Replicas: ids})
		}
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.Topics, req.ValidateOnly, req.TimeoutMillis = append(req.Topics, q), validateOnly, 20_000
		resp, err := req.RequestWith(ctx, cl)
		require.NoError(t, err)
		if resp.Topics[0].ErrorMessage == nil {
			return resp.Topics[0].ErrorCode, ""
		}
		return resp.Topics[0].ErrorCode, *resp.Topics[0].ErrorMessage
	}
	unchanged := func(*kmsg.CreateTopicsRequestTopic) {}
	requireReplicas := func(topic string, partitions ...[]samsa.BrokerID) {
		t.Helper()
		info, err := cluster.Client().Topic(topic).Info(ctx)
		require.NoError(t, err)
		require.Len(t, info.Partitions, len(partitions))
		for i, want := range partitions {
			require.Equal(t, want, info.Partitions[i].Replicas)
			require.Equal(t, want[0], info.Partitions[i].Leader)
		}
	}

	code, text := createTopic("a", true, unchanged, []int32{3, 1}, []int32{2, 3})
	require.Zero(t, code, text)
	require.Empty(t, unexported.KnownTopics(cluster.Client()))
	code, text = createTopic("a", false, unchanged, []int32{3, 1}, []int32{2, 3})
	require.Zero(t, code, text)
	requireReplicas("a", []samsa.BrokerID{2, 3}, []samsa.BrokerID{3, 1})
	code, text = addPartitions(3, true, []int32{1, 2})
	require.Zero(t, code, text)
	code, text = addPartitions(3, false, []int32{1, 2})
	require.Zero(t, code, text)
	requireReplicas("a", []samsa.BrokerID{2, 3}, []samsa.BrokerID{3, 1}, []samsa.BrokerID{1, 2})

	code, text = createTopic("c", false, unchanged, []int32{1, 2}, []int32{1, 3}, []int32{2, 1}, []int32{2, 3}, []int32{3, 1}, []int32{3, 2})
	require.Zero(t, code, text)
	requireReplicas("c", []samsa.BrokerID{3, 2}, []samsa.BrokerID{3, 1}, []samsa.BrokerID{2, 3}, []samsa.BrokerID{2, 1}, []samsa.BrokerID{1, 3}, []samsa.BrokerID{1, 2})

	for _, validateOnly := range []bool{false, true} {
		code, text = addPartitions(1_000_000_000, validateOnly)
		require.Equal(t, kerr.InvalidPartitions.Code, code)
		require.Contains(t, text, "Partitions is 1000000000")
	}
	code, text = addPartitions(5, false, []int32{1, 2})
	require.Equal(t, kerr.InvalidReplicaAssignment.Code, code)
	require.Contains(t, text, "gets 2 new partitions, and the request has brokers for 1")
	code, text = addPartitions(4, false, []int32{1})
	require.Equal(t, kerr.InvalidReplicaAssignment.Code, code)
	require.Contains(t, text, "has 1 brokers; each needs 2")

	require.NoError(t, cluster.Kill(2))
	require.Eventually(t, func() bool {
		info, err := cluster.Client().Topic("a").Partition(0).Info(ctx)
		return err == nil && len(info.ISR) == 1
	}, 20*time.Second, 5*time.Millisecond)
	for _, tt := range []struct {
		change  func(*kmsg.CreateTopicsRequestTopic)
		brokers [][]int32
		want    *kerr.Error
		text    string
	}{
		{func(q *kmsg.CreateTopicsRequestTopic) { q.NumPartitions = 1 }, [][]int32{{1}}, kerr.InvalidRequest, "to -1"},
		{func(q *kmsg.CreateTopicsRequestTopic) { q.ReplicaAssignment[0].Partition = 7 }, [][]int32{{1}, {1}}, kerr.InvalidReplicaAssignment, "the numbers 0 to 1"},
		{unchanged, [][]int32{{}}, kerr.InvalidReplicaAssignment, "has 0 brokers"},
		{unchanged, [][]int32{{1, 3}, {1}}, kerr.InvalidReplicaAssignment, "each needs 1"},
		{unchanged, [][]int32{{1, 1}}, kerr.InvalidReplicaAssignment, "broker 1 twice"},
		{unchanged, [][]int32{{9}}, kerr.InvalidReplicaAssignment, "broker 9 is not registered"},
		{unchanged, [][]int32{{2}}, kerr.InvalidReplicaAssignment, "broker 2 is not running"},
	} {
		code, text := createTopic("b", false, tt.change, tt.brokers...)
		require.Equal(t, tt.want.Code, code, text)
		require.Contains(t, text, tt.text)
	}
	require.Equal(t, []string{"a", "c"}, unexported.KnownTopics(cluster.Client()))
}
