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

func TestPartitionReassignmentsCanBeStartedListedAndCanceled(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	ctx, cl := contextWithTimeout(t, 30*time.Second), newKafkaClient(t, cluster.Addr())
	adm := kadm.NewClient(cl)
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Replicas: 1, KeyHash: samsa.Murmur2}))
	produceNumberedRecords(t, cl, "a", 0, 100)
	p := cluster.Client().Topic("a").Partition(0)
	info, err := p.Info(ctx)
	require.NoError(t, err)
	current := int32(info.Leader)
	next, stopped := current%3+1, (current+1)%3+1
	move := func(partition int32, brokers ...int32) kadm.AlterPartitionAssignmentsResponse {
		var req kadm.AlterPartitionAssignmentsReq
		if req.Assign("a", partition, brokers); brokers == nil {
			req.CancelAssign("a", partition)
		}
		got, err := adm.AlterPartitionAssignments(ctx, req)
		require.NoError(t, err)
		return got["a"][partition]
	}
	inProgress := func(topics ...kmsg.ListPartitionReassignmentsRequestTopic) []kmsg.ListPartitionReassignmentsResponseTopic {
		req := kmsg.NewPtrListPartitionReassignmentsRequest()
		req.Topics = topics // nil means all
		resp, err := req.RequestWith(ctx, cl)
		require.NoError(t, err)
		return resp.Topics
	}

	require.NoError(t, move(0, next).Err)
	require.NoError(t, p.AwaitReassigned(ctx))
	info, err = p.Info(ctx)
	require.NoError(t, err)
	require.Equal(t, []samsa.BrokerID{samsa.BrokerID(next)}, info.Replicas)
	require.Empty(t, inProgress())
	require.ErrorIs(t, move(0).Err, kerr.NoReassignmentInProgress)

	require.NoError(t, cluster.Kill(samsa.BrokerID(stopped))) // so that a reassignment to this broker stays in progress
	require.NoError(t, move(0, next, stopped).Err)
	require.Empty(t, inProgress(kmsg.ListPartitionReassignmentsRequestTopic{Topic: "a", Partitions: []int32{1}}))
	for _, which := range [][]kmsg.ListPartitionReassignmentsRequestTopic{nil, {{Topic: "a", Partitions: []int32{0}}}} {
		topics := inProgress(which...)
		require.Len(t, topics, 1)
		got := topics[0].Partitions[0]
		require.Equal(t, []int32{stopped}, got.AddingReplicas)
		require.Empty(t, got.RemovingReplicas)
		require.ElementsMatch(t, []int32{next, stopped}, got.Replicas)
	}
	require.NoError(t, move(0).Err)
	require.Empty(t, inProgress())

	for _, tt := range []struct {
		partition int32
		brokers   []int32
		want      error
		text      string
	}{
		{1, []int32{1}, kerr.UnknownTopicOrPartition, ""},
		{0, []int32{}, kerr.InvalidReplicaAssignment, "no broker is named"},
		{0, []int32{9}, kerr.InvalidReplicaAssignment, "broker 9 is not registered"},
		{0, []int32{next, next}, kerr.InvalidReplicaAssignment, "named twice"},
	} {
		got := move(tt.partition, tt.brokers...)
		require.ErrorIs(t, got.Err, tt.want, tt.brokers)
		require.Contains(t, got.ErrMessage, tt.text)
	}
	var more kadm.AlterPartitionAssignmentsReq
	more.Assign("a", 0, []int32{current, next})
	got, err := adm.AlterPartitionAssignments(kadm.ForbidAlterRf(ctx), more)
	require.NoError(t, err)
	require.ErrorIs(t, got["a"][0].Err, kerr.InvalidReplicationFactor)
	require.Contains(t, got["a"][0].ErrMessage, "has 1 replicas, and the request names 2 brokers")
}

// Each broker appears as one directory, which kafka-reassign-partitions.sh names when it rolls
// back.
func TestAlterReplicaLogDirsAcceptsOnlyBrokerDirectory(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	ctx, cl := contextWithTimeout(t, 20*time.Second), newKafkaClient(t, cluster.Addr())
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a"}))
	for dir, want := range map[string][]int16{"broker-1": {0, kerr.UnknownTopicOrPartition.Code}, "/data": {kerr.LogDirNotFound.Code, kerr.LogDirNotFound.Code}} {
		req := kmsg.NewPtrAlterReplicaLogDirsRequest()
		req.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "a", Partitions: []int32{0, 1}}}}}
		resp, err := req.RequestWith(ctx, cl.Broker(0))
		require.NoError(t, err)
		require.Len(t, resp.Topics, 1)
		for i, code := range want {
			require.Equal(t, code, resp.Topics[0].Partitions[i].ErrorCode, dir)
		}
	}
}
