package differential

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The versions of Produce that are served.
var produceVersions = []int16{3, 11}

// produceBytes returns a request with acks=all that writes records to one partition.
func produceBytes(topic string, partition int32, records []byte) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}}},
	}}
}

// produceBatch returns a request that writes b to partition 0.
func produceBatch(topic string, b kmsg.RecordBatch) *kmsg.ProduceRequest {
	return produceBytes(topic, 0, encodeBatch(b))
}

// appendBatches writes batches to a partition without recording that.
func (c *client) appendBatches(topic string, partition int32, batches ...kmsg.RecordBatch) {
	c.t.Helper()
	for _, b := range batches {
		resp := send(c.unrecorded(), "", 11, produceBytes(topic, partition, encodeBatch(b)))
		require.Zero(c.t, resp.Topics[0].Partitions[0].ErrorCode)
	}
}

// batchWithTimestamps returns a batch with a keyed record for each timestamp.
func batchWithTimestamps(timestamps ...int64) kmsg.RecordBatch {
	var records []kmsg.Record
	for _, timestamp := range timestamps {
		records = append(records, kmsg.Record{TimestampDelta64: timestamp - timestamps[0], Key: []byte("k")})
	}
	return newBatchOf(timestamps[0], records...)
}

func (c *client) compressBatch(b kmsg.RecordBatch, codec kgo.CompressionCodec) kmsg.RecordBatch {
	if codec == kgo.ZstdCompression() { // see decompress
		encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(zstd.MinWindowSize))
		require.NoError(c.t, err)
		b.Records, b.Attributes = encoder.EncodeAll(b.Records, nil), int16(kgo.CodecZstd)
		return b
	}
	compressor, err := kgo.DefaultCompressor(codec)
	require.NoError(c.t, err)
	records, used := compressor.Compress(new(bytes.Buffer), b.Records)
	b.Records, b.Attributes = records, int16(used)
	return b
}

func TestProduceValidBatches(t *testing.T) {
	run(t, func(c *client) {
		orders, t0 := c.createTopic("orders", 2), c.timestamp(0)
		for _, v := range produceVersions {
			send(c, "acks=all", v, produceBatch(orders, newBatch(t0, "a", "b")))
			req := produceBatch(orders, newBatch(t0, "c"))
			req.Acks = 1
			send(c, "acks=1", v, req)
			req.Acks = 0
			send(c, "acks=0", v, req)
		}
		send(c, "null and empty fields", 11, produceBatch(orders, newBatchOf(t0,
			kmsg.Record{Key: []byte{}, Value: []byte{}},
			kmsg.Record{Headers: []kmsg.Header{{Key: "h", Value: []byte("1")}, {Key: "h"}, {}}},
		)))
		for i, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
			send(c, fmt.Sprint("codec ", i+1), 11, produceBatch(orders, c.compressBatch(newBatch(t0, "a", "b"), codec)))
		}
		b := newBatch(t0, "a", "b")
		b.MaxTimestamp, b.PartitionLeaderEpoch = -1, 7
		send(c, "a wrong maximum timestamp and epoch", 11, produceBatch(orders, b))
		b = newBatch(t0, "a", "b")
		b.Attributes = 1 << 3
		send(c, "a batch that claims LogAppendTime", 11, produceBatch(orders, b))
		send(c, "the stored batches", 17, c.fetchFrom(orders, 0))

		req := produceBatch(orders, newBatch(t0, "a"))
		records := req.Topics[0].Partitions[0].Records
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, []kmsg.ProduceRequestTopicPartition{{Partition: 1, Records: records}, {Partition: 2, Records: records}}...)
		req.Topics = append(req.Topics, produceBytes(c.name("missing"), 0, records).Topics...)
		send(c, "good and bad partitions", 11, req)
	})
}

func TestProduceInvalidRequests(t *testing.T) {
	run(t, func(c *client) {
		orders, records := c.createTopic("orders", 1), encodeBatch(newBatch(c.timestamp(0), "a"))
		c.coordinator(groupCoordinator, c.name("group")) // creates the offsets topic
		for _, v := range produceVersions {
			send(c, "an unknown topic", v, produceBytes(c.name("missing"), 0, records))
			send(c, "an invalid topic name", v, produceBytes(c.name("no spaces"), 0, records))
			send(c, "an unknown partition", v, produceBytes(orders, 1, records))
			send(c, "a negative partition", v, produceBytes(orders, -1, records))
			send(c, "the offsets topic", v, produceBytes("__consumer_offsets", 0, records))
			for _, acks := range []int16{2, -2} {
				req := produceBytes(orders, 0, records)
				req.Acks = acks
				send(c, fmt.Sprint("acks=", acks), v, req)
			}
		}
		req := produceBytes(orders, 1, records)
		req.Acks = 0
		one := c.at(1)
		send(one, "an error with acks=0", 11, req)
		send(one, "the next request on that connection", 11, listOffsetsAt(orders, -1))
		send(c, "nothing was written", 11, listOffsetsAt(orders, -1))
	})
}

func TestProduceMalformedBatches(t *testing.T) {
	run(t, func(c *client) {
		t0 := c.timestamp(0)
		good := encodeBatch(newBatch(t0, "a", "b"))
		changed := func(change func(*kmsg.RecordBatch)) []byte {
			b := newBatch(t0, "a", "b")
			change(&b)
			return encodeBatch(b)
		}
		overwritten := func(at int, with ...byte) []byte { return slices.Concat(good[:at], with, good[at+len(with):]) }
		const lengthPos, magicPos = 8, 16
		orders := c.createTopic("orders", 1)
		for _, tt := range []struct {
			label   string
			records []byte
		}{
			{"no records", []byte{}},
			{"half a header", good[:30]},
			{"a truncated batch", good[:len(good)-1]},
			{"two batches", slices.Concat(good, good)},
			{"a wrong checksum", overwritten(len(good)-2, 'x')},
			{"a tiny length", overwritten(lengthPos, 0, 0, 0, 3)},
			{"a negative length", overwritten(lengthPos, 0xff)},
			{"magic 1", overwritten(magicPos, 1)},
			{"magic 3", overwritten(magicPos, 3)},
			{"an empty batch", encodeBatch(newBatch(t0))},
			{"a count that is too high", changed(func(b *kmsg.RecordBatch) { b.NumRecords, b.LastOffsetDelta = 3, 2 })},
			{"a count that is too low", changed(func(b *kmsg.RecordBatch) { b.NumRecords, b.LastOffsetDelta = 1, 0 })},
			{"a wrong last offset", changed(func(b *kmsg.RecordBatch) { b.LastOffsetDelta = 5 })},
			{"a truncated record", changed(func(b *kmsg.RecordBatch) { b.Records = b.Records[:len(b.Records)-1] })},
			{"a record that is too long", changed(func(b *kmsg.RecordBatch) { binary.PutVarint(b.Records, 60) })},
			{"a control batch", changed(func(b *kmsg.RecordBatch) { b.Attributes = 1 << 5 })},
			{"a producer without a sequence", changed(func(b *kmsg.RecordBatch) { b.ProducerID, b.ProducerEpoch = 7, 0 })},
			{"an unknown codec", changed(func(b *kmsg.RecordBatch) { b.Attributes = 7 })},
			{"records that are not gzip", changed(func(b *kmsg.RecordBatch) { b.Attributes = 1 })},
		} {
			for _, v := range produceVersions {
				send(c, tt.label, v, produceBytes(orders, 0, tt.records))
			}
		}
		send(c, "nothing was written", 11, listOffsetsAt(orders, -1))

		send(c, "tolerated: a base offset", 11, produceBytes(c.createTopic("base", 1), 0, changed(func(b *kmsg.RecordBatch) { b.FirstOffset = 5 })))
		send(c, "tolerated: zstd", 3, produceBatch(c.createTopic("zstd", 1), c.compressBatch(newBatch(t0, "a"), kgo.ZstdCompression())))
	})
}

func TestProduceSizeLimitAndKeys(t *testing.T) {
	run(t, func(c *client) {
		t0 := c.timestamp(0)
		small, compacted := c.createTopic("small", 1, "max.message.bytes=1000"), c.createTopic("compacted", 1, "cleanup.policy=compact")
		const overhead = 70 // of a batch with one long record
		for _, v := range produceVersions {
			send(c, "at the limit", v, produceBatch(small, newBatch(t0, strings.Repeat("x", 1000-overhead))))
			send(c, "above the limit", v, produceBatch(small, newBatch(t0, strings.Repeat("x", 1001-overhead))))
			send(c, "below the limit if compressed", v, produceBatch(small, c.compressBatch(newBatch(t0, strings.Repeat("x", 5000)), kgo.GzipCompression())))
			send(c, "an empty key and a tombstone", v, produceBatch(compacted, newBatchOf(t0, kmsg.Record{Key: []byte{}})))
			mixed := newBatchOf(t0, kmsg.Record{Key: []byte("k")}, kmsg.Record{}, kmsg.Record{Key: []byte("k")}, kmsg.Record{})
			send(c, "null keys", v, produceBatch(compacted, mixed))
			send(c, "compressed null keys", v, produceBatch(compacted, c.compressBatch(mixed, kgo.GzipCompression())))
		}
	})
}

func TestProduceTimestamps(t *testing.T) {
	run(t, func(c *client) {
		now, old, soon, future := c.timestamp(time.Hour-time.Minute), c.timestamp(-30*24*time.Hour), c.timestamp(90*time.Minute), c.timestamp(48*time.Hour)
		for _, topic := range []string{
			c.createTopic("defaults", 1, "retention.ms=-1"),
			c.createTopic("strict", 1, "message.timestamp.before.max.ms=600000", "message.timestamp.after.max.ms=600000"),
			c.createTopic("unlimited", 1, "retention.ms=-1", "message.timestamp.after.max.ms=9223372036854775807"),
			c.createTopic("stamped", 1, "message.timestamp.type=LogAppendTime", "message.timestamp.before.max.ms=600000"),
		} {
			short := strings.TrimPrefix(topic, c.prefix)
			send(c, short+": missing", 11, produceBatch(topic, batchWithTimestamps(-1)))
			send(c, short+": old", 11, produceBatch(topic, batchWithTimestamps(now, old)))
			send(c, short+": soon", 3, produceBatch(topic, batchWithTimestamps(soon)))
			send(c, short+": future", 11, produceBatch(topic, batchWithTimestamps(future, now, future)))
			send(c, short+": compressed", 11, produceBatch(topic, c.compressBatch(batchWithTimestamps(old, now, future), kgo.GzipCompression())))
			send(c, short+": stored", 17, c.fetchFrom(topic, 0))
			send(c, short+": lookup", 11, listOffsetsAt(topic, now))
		}
		compacted := c.createTopic("compacted", 1, "cleanup.policy=compact")
		send(c, "a null key and a future timestamp", 11, produceBatch(compacted, newBatchOf(now, kmsg.Record{}, kmsg.Record{Key: []byte("k"), TimestampDelta64: future - now})))
	})
}

// initProducer returns a function that builds the batches of a new idempotent producer.
func (c *client) initProducer() func(epoch int16, sequence int32, values ...string) kmsg.RecordBatch {
	id := send(c.unrecorded(), "", 4, &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}).ProducerID
	return func(epoch int16, sequence int32, values ...string) kmsg.RecordBatch {
		b := newBatch(c.timestamp(0), values...)
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = id, epoch, sequence
		return b
	}
}

func TestProduceIdempotence(t *testing.T) {
	run(t, func(c *client) {
		for _, v := range produceVersions {
			orders, batch := c.createTopic(fmt.Sprint("orders", v), 1), c.initProducer()
			send(c, "the first batch", v, produceBatch(orders, batch(0, 0, "a", "b")))
			send(c, "a duplicate", v, produceBatch(orders, batch(0, 0, "a", "b")))
			send(c, "a gap", v, produceBatch(orders, batch(0, 3, "d")))
			send(c, "an overlap", v, produceBatch(orders, batch(0, 1, "b", "c")))
			for sequence := range int32(5) {
				c.appendBatches(orders, 0, batch(0, 2+sequence, "c"))
			}
			send(c, "a duplicate of the fifth last batch", v, produceBatch(orders, batch(0, 2, "c")))
			send(c, "a repetition of the sixth last batch", v, produceBatch(orders, batch(0, 0, "a", "b")))
			send(c, "a new epoch that continues the sequence", v, produceBatch(orders, batch(1, 7, "e")))
			send(c, "a new epoch", v, produceBatch(orders, batch(1, 0, "e")))
			send(c, "the old epoch", v, produceBatch(orders, batch(0, 7, "f")))
			send(c.unrecorded(), "", 2, deleteRecordsBefore(orders, -1))
			send(c, "after all records are deleted", v, produceBatch(orders, batch(1, 1, "f")))
			send(c, "a new producer that skips sequence 0", v, produceBatch(orders, c.initProducer()(0, 5, "g")))
		}
		stamped, batch := c.createTopic("stamped", 1, "message.timestamp.type=LogAppendTime"), c.initProducer()
		first := send(c, "LogAppendTime", 11, produceBatch(stamped, batch(0, 0, "a")))
		time.Sleep(5 * time.Millisecond)
		again := send(c, "LogAppendTime again", 11, produceBatch(stamped, batch(0, 0, "a")))
		c.note("both have the same time", first.Topics[0].Partitions[0].LogAppendTime == again.Topics[0].Partitions[0].LogAppendTime)
	})
}

func TestInitProducerID(t *testing.T) {
	run(t, func(c *client) {
		send(c, "a new producer", 0, &kmsg.InitProducerIDRequest{})
		id := send(c, "a new producer", 4, &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}).ProducerID
		send(c, "an existing producer", 4, &kmsg.InitProducerIDRequest{ProducerID: id})
		send(c, "an ID without an epoch", 4, &kmsg.InitProducerIDRequest{ProducerID: id, ProducerEpoch: -1})
		send(c, "an epoch without an ID", 4, &kmsg.InitProducerIDRequest{ProducerID: -1})
		send(c, "an empty transactional ID", 4, &kmsg.InitProducerIDRequest{TransactionalID: new(""), ProducerID: -1, ProducerEpoch: -1})
	})
}
