package differential

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// listOffsetsAt returns a request that looks up timestamps[i] in partition i.
func listOffsetsAt(topic string, timestamps ...int64) *kmsg.ListOffsetsRequest {
	req := &kmsg.ListOffsetsRequest{ReplicaID: -1, TimeoutMillis: 30_000, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: topic}}}
	for i, timestamp := range timestamps {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = int32(i), timestamp
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

// deleteRecordsBefore returns a request that deletes partition i up to offsets[i].
func deleteRecordsBefore(topic string, offsets ...int64) *kmsg.DeleteRecordsRequest {
	req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: topic}}}
	for i, offset := range offsets {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: int32(i), Offset: offset})
	}
	return req
}

// endOfEpoch returns a request for the end of a leader epoch in a partition.
func endOfEpoch(topic string, partition, epoch int32) *kmsg.OffsetForLeaderEpochRequest {
	return &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, LeaderEpoch: epoch}}},
	}}
}

func TestListOffsets(t *testing.T) {
	run(t, func(c *client) {
		// Partition 0 has unordered timestamps, 1 is empty, and 2 has a record without a timestamp.
		orders, t0 := c.createTopic("orders", 3, "retention.ms=-1"), c.timestamp(0)
		c.appendBatches(orders, 0,
			batchWithTimestamps(t0+10, t0+30, t0+20),
			c.compressBatch(batchWithTimestamps(t0+5, t0+50, t0+50, t0+40), kgo.GzipCompression()),
			batchWithTimestamps(t0+50, t0+45))
		c.appendBatches(orders, 2, batchWithTimestamps(-1))
		for _, v := range []int16{1, 11} {
			for special := int64(-1); special >= -7; special-- {
				send(c, fmt.Sprint("timestamp ", special), v, listOffsetsAt(orders, special, special, special))
			}
			send(c, "timestamp 0", v, listOffsetsAt(orders, 0, 0, 0))
			for _, delta := range []int64{10, 11, 31, 51} {
				send(c, fmt.Sprint("t0+", delta), v, listOffsetsAt(orders, t0+delta))
			}
			send(c, "an unknown partition", v, listOffsetsAt(orders, -1, -1, -1, -1))
			send(c, "an unknown topic", v, listOffsetsAt(c.name("missing"), -1))
			send(c, "an invalid topic name", v, listOffsetsAt(c.name("no spaces"), -1))
			req := listOffsetsAt(orders, -1, -1, -2)
			req.Topics[0].Partitions[2].Partition = 0
			send(c, "a partition twice", v, req)
		}
		for v := int16(6); v <= 10; v++ {
			send(c, "the versions of special timestamps", v, listOffsetsAt(orders, -3, -4, -5))
		}
		send(c, "timestamp -6", 10, listOffsetsAt(orders, -6))
		req := listOffsetsAt(orders, -1)
		req.IsolationLevel = 1
		send(c, "read_committed", 11, req)
	})
}

func TestDeleteRecords(t *testing.T) {
	run(t, func(c *client) {
		t0 := c.timestamp(0)
		ten := batchWithTimestamps(t0, t0+1, t0+2, t0+3, t0+4, t0+5, t0+6, t0+7, t0+8, t0+9)
		c.coordinator(groupCoordinator, c.name("group")) // creates the offsets topic
		for _, v := range []int16{0, 2} {
			orders := c.createTopic(fmt.Sprint("orders", v), 2)
			c.appendBatches(orders, 0, ten)
			send(c, "half a batch, and an empty partition", v, deleteRecordsBefore(orders, 5, 0))
			send(c, "the start", 11, listOffsetsAt(orders, -2, -2))
			send(c, "the time of a deleted record", 11, listOffsetsAt(orders, t0))
			send(c, "the greatest timestamp", 11, listOffsetsAt(orders, -3))
			send(c, "below the start", v, deleteRecordsBefore(orders, 2))
			send(c, "beyond the end", v, deleteRecordsBefore(orders, 11, 1))
			send(c, "a negative offset", v, deleteRecordsBefore(orders, -2))
			send(c, "up to the high watermark, and an unknown partition", v, deleteRecordsBefore(orders, -1, -1, -1))
			send(c, "the start of the emptied partition", 11, listOffsetsAt(orders, -2))
			send(c, "the next record", 11, produceBatch(orders, ten))
			send(c, "an unknown topic", v, deleteRecordsBefore(c.name("missing"), 0))
			send(c, "an invalid topic name", v, deleteRecordsBefore(c.name("no spaces"), 0))
			send(c, "the offsets topic", v, deleteRecordsBefore("__consumer_offsets", 0))
			for i, policy := range []string{"compact", "compact,delete"} {
				topic := c.createTopic(fmt.Sprint("compacted", v, "-", i), 1, "cleanup.policy="+policy)
				c.appendBatches(topic, 0, ten)
				send(c, policy, v, deleteRecordsBefore(topic, 5))
			}
		}
	})
}

func TestGreatestTimestampOfDeletedRecord(t *testing.T) {
	run(t, func(c *client) {
		orders, t0 := c.createTopic("orders", 1), c.timestamp(0)
		c.appendBatches(orders, 0, batchWithTimestamps(t0+10, t0+40), batchWithTimestamps(t0+20, t0+30))
		send(c, "the first batch", 2, deleteRecordsBefore(orders, 2))
		send(c, "the greatest timestamp was deleted", 11, listOffsetsAt(orders, -3))
	})
}

func TestOffsetForLeaderEpoch(t *testing.T) {
	run(t, func(c *client) {
		orders := c.createTopic("orders", 2)
		c.appendBatches(orders, 0, newBatch(c.timestamp(0), "a", "b"))
		for _, v := range []int16{2, 4} {
			send(c, "the current epoch", v, endOfEpoch(orders, 0, 0))
			send(c, "an empty partition", v, endOfEpoch(orders, 1, 0))
			send(c, "no epoch", v, endOfEpoch(orders, 0, -1))
			send(c, "a future epoch", v, endOfEpoch(orders, 0, 5))
			send(c, "an unknown partition", v, endOfEpoch(orders, 2, 0))
			send(c, "an unknown topic", v, endOfEpoch(c.name("missing"), 0, 0))
			send(c, "an invalid topic name", v, endOfEpoch(c.name("no spaces"), 0, 0))
		}
	})
}

// The leader of the partition changes twice, and the last epoch has no records.
func TestLeaderEpochs(t *testing.T) {
	runWith(t, options{threeBrokers: true}, func(c *client) {
		setup, orders := c.unrecorded(), c.name("orders")
		created := send(setup, "", 7, &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{{
			Topic: orders, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}},
		}}})
		require.Zero(t, created.Topics[0].ErrorCode)
		moveLeader := func(replicas ...int32) {
			send(setup, "", 0, &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 30_000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
				{Topic: orders, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}},
			}})
			send(setup, "", 2, &kmsg.ElectLeadersRequest{TimeoutMillis: 30_000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: orders, Partitions: []int32{0}}}})
			await(setup, "", 11, listOffsetsAt(orders, -1), func(resp *kmsg.ListOffsetsResponse) bool {
				return resp.Topics[0].Partitions[0].ErrorCode == 0 && c.leaderFor(listOffsetsAt(orders, -1)) == replicas[0]
			})
		}
		t0 := c.timestamp(0)
		c.appendBatches(orders, 0, newBatch(t0, "a", "b"))
		moveLeader(2, 1)
		c.appendBatches(orders, 0, newBatch(c.timestamp(time.Second), "c"))
		moveLeader(1, 2)
		for epoch := range int32(3) {
			send(c, fmt.Sprint("epoch ", epoch), 4, endOfEpoch(orders, 0, epoch))
		}
		for _, timestamp := range []int64{-1, -2, -3, t0} {
			send(c, fmt.Sprint("timestamp ", min(timestamp, 0)), 11, listOffsetsAt(orders, timestamp))
		}
		c = c.withBrokerIDs()
		for epoch := int32(1); epoch <= 3; epoch++ {
			label := fmt.Sprint("the client knows epoch ", epoch)
			for _, v := range []int16{9, 17} {
				fetch := c.fetchFrom(orders, 2)
				fetch.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
				send(c, label, v, fetch)
			}
			list := listOffsetsAt(orders, -1)
			list.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
			send(c, label, 11, list)
			end := endOfEpoch(orders, 0, 0)
			end.Topics[0].Partitions[0].CurrentLeaderEpoch = epoch
			send(c, label, 4, end)
		}
	})
}
