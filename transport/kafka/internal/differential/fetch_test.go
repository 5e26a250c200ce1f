package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchFrom returns a fetch without a session or a wait, which reads partition i from offsets[i].
func (c *client) fetchFrom(topic string, offsets ...int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.SessionEpoch = 1<<20, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: c.topicID(topic)}}
	for i, offset := range offsets {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(i), offset, 1<<20
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req
}

func TestFetchOffsetsAndErrors(t *testing.T) {
	run(t, func(c *client) {
		orders, t0 := c.createTopic("orders", 2), c.timestamp(0)
		c.appendBatches(orders, 0, newBatch(t0, "a", "b"), newBatch(t0, "c", "d", "e"), newBatch(t0, "f"))
		send(c.unrecorded(), "", 2, deleteRecordsBefore(orders, 3))
		for _, v := range []int16{4, 12, 17} {
			send(c, "from the start, which is inside a batch", v, c.fetchFrom(orders, 3, 0))
			send(c, "at the end", v, c.fetchFrom(orders, 6))
			send(c, "a deleted record", v, c.fetchFrom(orders, 2))
			send(c, "beyond the end", v, c.fetchFrom(orders, 7))
			send(c, "a negative offset", v, c.fetchFrom(orders, -1))
			send(c, "an unknown partition", v, c.fetchFrom(orders, 5, 0, 0))
			send(c, "no partitions", v, c.fetchFrom(orders))
			req := c.fetchFrom(c.name("missing"), 0)
			req.Topics[0].TopicID = [16]byte{1}
			send(c, "an unknown topic", v, req)
			req = c.fetchFrom(orders, 5)
			req.IsolationLevel = 1
			send(c, "read_committed", v, req)
		}
		send(c, "an invalid topic name", 12, c.fetchFrom(c.name("no spaces"), 0))
	})
}

func TestFetchLimitsAndWaits(t *testing.T) {
	run(t, func(c *client) {
		orders := c.createTopic("orders", 3)
		batch := newBatch(c.timestamp(0), strings.Repeat("x", 130))
		size := int32(len(encodeBatch(batch)))
		for p := range int32(3) {
			c.appendBatches(orders, p, batch, batch)
		}
		for _, v := range []int16{4, 17} {
			for _, limit := range []int32{0, 1, 2*size - 1, 3 * size, 4*size + 1} {
				req := c.fetchFrom(orders, 0, 0, 0)
				req.MaxBytes = limit
				send(c, fmt.Sprint("MaxBytes ", limit), v, req)
			}
			for _, limit := range []int32{0, size, 2*size - 1} {
				req := c.fetchFrom(orders, 0, 0)
				req.Topics[0].Partitions[0].PartitionMaxBytes, req.Topics[0].Partitions[1].PartitionMaxBytes = limit, limit
				send(c, fmt.Sprint("PartitionMaxBytes ", limit), v, req)
			}
		}
		req := c.fetchFrom(orders, 1)
		req.MinBytes, req.MaxWaitMillis = 10*size, 50
		send(c, "fewer than MinBytes", 17, req)
		req = c.fetchFrom(orders, 2)
		req.MinBytes, req.MaxWaitMillis = 1, 20_000
		wait := start(c, "a record that arrives during the wait", 17, req)
		c.appendBatches(orders, 0, batch)
		wait()
		req = c.fetchFrom(orders, 9, 2)
		req.MinBytes, req.MaxWaitMillis = 1, 20_000
		began := time.Now()
		send(c, "an error ends the wait", 17, req)
		c.note("it took less than MaxWaitMillis", time.Since(began) < 20*time.Second)
	})
}

func TestFetchSessions(t *testing.T) {
	run(t, func(c *client) {
		for _, v := range []int16{7, 17} {
			orders, batch := c.createTopic(fmt.Sprint("orders", v), 3), newBatch(c.timestamp(0), "a")
			var id, epoch int32
			// next sends the session's next request, which lists the given partitions at one offset.
			next := func(label string, change func(*kmsg.FetchRequest), offset int64, partitions ...int32) {
				req := c.fetchFrom(orders, make([]int64, len(partitions))...)
				for i, p := range partitions {
					req.Topics[0].Partitions[i].Partition, req.Topics[0].Partitions[i].FetchOffset = p, offset
				}
				if req.SessionID, req.SessionEpoch = id, epoch; len(partitions) == 0 {
					req.Topics = nil
				}
				if change != nil {
					change(req)
				}
				if resp := send(c, label, v, req); resp.ErrorCode == 0 {
					id, epoch = resp.SessionID, req.SessionEpoch+1
				}
			}
			forget := func(p int32) func(*kmsg.FetchRequest) {
				return func(req *kmsg.FetchRequest) {
					req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: orders, TopicID: c.topicID(orders), Partitions: []int32{p}}}
				}
			}
			next("open", nil, 0, 0, 1)
			next("no changes", nil, 0)
			c.appendBatches(orders, 1, batch)
			next("a new record", nil, 0)
			next("the offset has not advanced", nil, 0)
			next("the offset has advanced", nil, 1, 1)
			next("add an empty partition", nil, 0, 2)
			c.appendBatches(orders, 2, batch)
			next("forget it", forget(2), 0)
			next("add an unknown partition", nil, 0, 7)
			next("the error is repeated", nil, 0)
			next("forget the unknown partition", forget(7), 0)
			next("out of range", nil, 5, 0)
			next("back in range", nil, 0, 0)
			next("a wrong epoch", func(req *kmsg.FetchRequest) { req.SessionEpoch += 5 }, 0)
			next("a wrong ID", func(req *kmsg.FetchRequest) { req.SessionID = 1 }, 0)
			next("the session is intact", nil, 0)
			send(c, "the other way to name topics", 24-v, &kmsg.FetchRequest{ReplicaID: -1, ReplicaState: kmsg.NewFetchRequestReplicaState(), SessionID: id, SessionEpoch: epoch})
			next("replace the session", func(req *kmsg.FetchRequest) { req.SessionEpoch = 0 }, 1, 1)
			closed := id
			next("close", func(req *kmsg.FetchRequest) { req.SessionEpoch = -1 }, 1, 1)
			id, epoch = closed, 1
			next("a closed session", nil, 0)
			id = 0
		}
	})
}
