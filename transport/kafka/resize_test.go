package kafka_test

import (
	"context"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAssignmentThatResizeForbidsCreatesNoTopic(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	ctx, client := contextWithTimeout(t, 60*time.Second), cluster.Client()
	requireRefused := func(reason string, brokers ...int32) {
		t.Helper()
		for _, id := range cluster.Brokers() { // any listener may get the request
			require.NoError(t, cluster.Broker(id).Ready(ctx))
		}
		q := kmsg.NewCreateTopicsRequestTopic()
		q.Topic, q.NumPartitions, q.ReplicationFactor = "a", -1, -1
		q.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: brokers}}
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Topics = append(req.Topics, q)
		resp, err := req.RequestWith(ctx, newKafkaClient(t, cluster.Addr()))
		require.NoError(t, err)
		require.Equal(t, kerr.InvalidReplicaAssignment.Code, resp.Topics[0].ErrorCode)
		require.Contains(t, *resp.Topics[0].ErrorMessage, reason)
		require.Empty(t, unexported.KnownTopics(client))
	}
	require.NoError(t, client.Drain(ctx, 3, samsa.ResizeConfig{}))
	requireRefused("broker 3 is drained", 3, 1)

	started, cancel := context.WithCancel(ctx) // broker 9 never joins, so the resize keeps running
	defer cancel()
	err := client.Resize(started, samsa.ResizeConfig{Brokers: []samsa.BrokerID{1, 2, 9}, OnProgress: func(samsa.ResizeProgress) { cancel() }})
	require.ErrorIs(t, err, context.Canceled)
	requireRefused("a resize is in progress", 2, 1)
}

func TestPreferredElectionRemovesPinOfBrokerThatDoesNotLead(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	ctx, client := contextWithTimeout(t, 60*time.Second), cluster.Client()
	// A change of controller during the start would delay the metadata level that stores pins.
	require.NoError(t, client.Resize(ctx, samsa.ResizeConfig{Brokers: cluster.Brokers()}))
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "a"}))
	require.NoError(t, client.Reassign(ctx, "a", 0, []samsa.BrokerID{1, 2, 3}))
	require.NoError(t, cluster.WaitISR(ctx, "a", 3))
	require.NoError(t, client.TransferLeader(ctx, "a", 0, 3))
	require.NoError(t, cluster.Kill(3))
	require.NoError(t, cluster.WaitISR(ctx, "a", 2))

	got, err := kadm.NewClient(newKafkaClient(t, cluster.Addr())).ElectLeaders(ctx, kadm.ElectPreferredReplica, partitionSet("a", 0))
	require.NoError(t, err)
	require.Contains(t, got["a"], int32(0))
	require.NoError(t, got["a"][0].Err, "the election was needed")
}
