package remote

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestSamsaCodeMapsKafkaErrors(t *testing.T) {
	require.Equal(t, partition.OK, samsaCode(0))
	require.Equal(t, partition.Internal, samsaCode(kerr.UnknownServerError.Code))
	require.Equal(t, partition.Internal, samsaCode(30_000), "unknown code from a newer Kafka")
	for kafka, c := range samsaCodes {
		require.Equal(t, c, samsaCode(kafka.Code))
		require.NotEqual(t, partition.OK, c)
	}
	// A batch may be resent with a new sequence number only if it was certainly not written.
	for _, unknown := range []*kerr.Error{kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend, kerr.UnknownServerError, kerr.NetworkException, kerr.KafkaStorageError} {
		require.True(t, samsaCode(unknown.Code).OutcomeUnknown(), unknown)
	}
	for _, refused := range []*kerr.Error{kerr.NotLeaderForPartition, kerr.MessageTooLarge, kerr.NotEnoughReplicas, kerr.OutOfOrderSequenceNumber} {
		require.False(t, samsaCode(refused.Code).OutcomeUnknown(), refused)
	}
}

func pointer[T any](v T) *T { return &v }

func TestBuildImageConvertsMetadata(t *testing.T) {
	ledBy := func(leader int32, isr ...int32) kmsg.MetadataResponseTopicPartition {
		return kmsg.MetadataResponseTopicPartition{Leader: leader, LeaderEpoch: 7, Replicas: []int32{2, 0, 1}, ISR: isr}
	}
	topic := func(name string, id byte, p kmsg.MetadataResponseTopicPartition) kmsg.MetadataResponseTopic {
		return kmsg.MetadataResponseTopic{Topic: &name, TopicID: [16]byte{id}, Partitions: []kmsg.MetadataResponseTopicPartition{p}}
	}
	secret, internal := topic("secret", 8, ledBy(0, 0)), topic("__transaction_state", 9, ledBy(0, 0))
	secret.ErrorCode, internal.IsInternal = kerr.TopicAuthorizationFailed.Code, true
	im := buildImage(&kmsg.MetadataResponse{
		ClusterID: pointer("c"), ControllerID: 1,
		Brokers: []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "b", Port: 2}, {NodeID: 0, Host: "::1", Port: 1, Rack: pointer("r")}},
		Topics:  []kmsg.MetadataResponseTopic{topic("rides", 1, ledBy(2, 2, 0)), topic("Rides", 2, ledBy(1, 0)), topic("fares", 3, ledBy(-1)), secret, internal},
	}, map[string]map[string]string{"fares": {configMinISR: "2", configRetentionMs: "9223372036854775807", configCleanupPolicy: "compact,delete"}}, []string{"Rides"})
	require.Equal(t, []partition.Broker{{ID: 1, Epoch: 1, Addr: "[::1]:1", Rack: "r"}, {ID: 2, Epoch: 1, Addr: "b:2"}}, im.Brokers)
	require.EqualValues(t, 1, im.Controller, "the controller is the first broker, not the one that Kafka reports")
	table, err := partition.Restore(im)
	require.NoError(t, err)
	var names []string
	for _, topic := range table.Topics() {
		names = append(names, topic.Config.Name)
	}
	require.Equal(t, []string{"Rides", "__consumer_offsets", "fares"}, names)

	rides, _ := table.Topic("Rides")
	require.Equal(t, partition.XXHash64, rides.Config.KeyHash)
	require.Equal(t, partition.State{Replicas: []partition.BrokerID{3, 1, 2}, ISR: []partition.BrokerID{1}, Epoch: 7}, *rides.Partitions[0], "the leader has just left the ISR")
	fares, _ := table.Topic("fares")
	require.Equal(t, partition.TopicConfig{
		Name: "fares", Partitions: 1, Replicas: 3, MinISR: 2, Retention: -1, RetentionBytes: -1, SegmentBytes: 1 << 30, MaxBatchBytes: 1 << 20,
		Compact: true, CompactAndDelete: true, Durability: partition.Replicated, KeyHash: partition.Murmur2,
	}, fares.Config)
}

// newBatch returns a batch of two records with leader epoch 3.
func newBatch(first log.Offset, producer int64, attributes uint16) log.Batch {
	var b log.Builder
	b.Append(1, []byte("k"), []byte("v"), nil)
	b.Append(2, []byte("k"), []byte("w"), nil)
	b.Identify(producer, 0, 0)
	batch := b.Build()
	batch.Place(first, 3)
	binary.BigEndian.PutUint16(batch[21:], attributes)
	binary.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], castagnoli))
	return append(log.Batch(nil), batch...)
}

func TestFilterBatchesDropsAbortedAndPartialBatches(t *testing.T) {
	join := func(batches ...log.Batch) (all []byte) {
		for _, b := range batches {
			all = append(all, b...)
		}
		return all
	}
	plain, committed, aborted := newBatch(0, 1, 0), newBatch(2, 7, attrTransactional), newBatch(4, 8, attrTransactional)
	marker, other := newBatch(6, 8, attrTransactional|attrControl), newBatch(8, 8, attrTransactional)
	abortedTxns := []kmsg.FetchResponseTopicPartitionAbortedTransaction{{ProducerID: 8, FirstOffset: 4}}

	require.Equal(t, join(plain, committed), filterBatches(join(plain, committed), nil))
	got := filterBatches(join(plain, committed, aborted, marker, other), abortedTxns)
	require.Equal(t, join(plain, committed, emptyBatch(aborted), emptyBatch(marker), other), got, "the next transaction of the producer was committed")
	for _, b := range []log.Batch{emptyBatch(aborted), emptyBatch(marker)} {
		require.NoError(t, b.Check())
		require.Zero(t, b.Count())
		require.EqualValues(t, 3, b.Epoch())
	}
	require.EqualValues(t, 6, emptyBatch(aborted).Next())

	whole := join(plain, committed)
	for cut := 1; cut < len(committed); cut += 7 {
		require.Equal(t, []byte(plain), filterBatches(whole[:len(whole)-cut], nil), "an incomplete last batch is dropped")
	}
	require.Empty(t, filterBatches(plain[:40], nil))
	damaged := join(plain, committed)
	damaged[len(plain)+16] = 1
	require.Equal(t, damaged, filterBatches(damaged, nil), "corrupt batches are left for the consumer to report")
}

func TestHeartbeatResponsesVersionAssignments(t *testing.T) {
	a, b := partition.ID{Topic: partition.UUID{1}}, partition.ID{Topic: partition.UUID{1}, Partition: 1}
	type ids = []partition.ID
	kafka := func(epoch int32, of ...int32) *kmsg.ConsumerGroupHeartbeatResponse {
		resp := &kmsg.ConsumerGroupHeartbeatResponse{MemberEpoch: epoch, HeartbeatIntervalMillis: 5000}
		if of != nil {
			resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{{TopicID: [16]byte{1}, Partitions: of}}}
		}
		return resp
	}
	m := &memberState{rebalanceMs: 60_000}
	for _, tt := range []struct {
		name string
		in   group.HeartbeatRequest
		got  *kmsg.ConsumerGroupHeartbeatResponse
		want *group.Assignment
		wait int32
	}{
		{"join with an empty assignment", group.HeartbeatRequest{Epoch: group.Join}, kafka(1), &group.Assignment{Version: 1}, 0},
		{"no change", group.HeartbeatRequest{Epoch: 1, Version: 1}, kafka(1), nil, 0},
		{"partitions assigned", group.HeartbeatRequest{Epoch: 1, Version: 1}, kafka(1, 1, 0), &group.Assignment{Version: 2, Partitions: ids{a, b}}, 0},
		{"previous response lost", group.HeartbeatRequest{Epoch: 1, Version: 1}, kafka(1), &group.Assignment{Version: 2, Partitions: ids{a, b}}, 0},
		{"one partition revoked", group.HeartbeatRequest{Epoch: 1, Version: 2, Owned: ids{a, b}}, kafka(1, 0), &group.Assignment{Version: 3, Partitions: ids{a}}, 60_000},
		{"revocation still pending", group.HeartbeatRequest{Epoch: 1, Version: 3, Owned: ids{a, b}}, kafka(1), nil, 60_000},
		{"revocation complete, new epoch", group.HeartbeatRequest{Epoch: 1, Version: 3, Owned: ids{a}}, kafka(2), &group.Assignment{Version: 4, Partitions: ids{a}}, 0},
		{"rejoin", group.HeartbeatRequest{Epoch: group.Join}, kafka(2), &group.Assignment{Version: 5}, 0},
	} {
		got := m.handleResponse(tt.in, tt.got)
		require.Equal(t, tt.want, got.Assignment, tt.name)
		require.Equal(t, tt.wait, got.RebalanceMs, tt.name)
		require.EqualValues(t, tt.got.MemberEpoch, got.Epoch, tt.name)
	}
}
