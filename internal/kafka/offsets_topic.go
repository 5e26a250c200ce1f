package kafka

import (
	"encoding/binary"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Lag monitors and Kafka's OffsetsMessageFormatter read __consumer_offsets as an ordinary topic. The
// stored commits have Kafka's layout, except that their keys hold a topic ID where Kafka's hold a
// name. The records of group state have Kafka's keys but other values, on which those tools fail.
// Kafka clients therefore get only the commits, with topic names. To them, the other records look as
// if compaction had removed them.

// batchesForClient returns the batches that a leader has returned for read, as a Kafka client must
// see them. The result must pass through dropEmptyBatches.
func (l *Listener) batchesForClient(read partition.ReadPartition, data []byte) []byte {
	if len(data) == 0 {
		return data
	}
	if t, ok := l.router.View.Topic(topics.Offsets); !ok || t.ID != read.ID.Topic {
		return data
	}
	return translateCommits(data, read.From, func(id partition.UUID) (string, bool) {
		t, ok := l.router.View.TopicByID(id)
		return t.Config.Name, ok
	})
}

// translateCommits rewrites batches of the offsets topic. It keeps the commits at or after from whose
// topics exist, at their original offsets. An empty batch marks the omitted end of a batch. The
// first corrupt batch and those after it are left as they are, for the client to report.
func translateCommits(data []byte, from log.Offset, topicName func(partition.UUID) (string, bool)) []byte {
	var out []byte
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		if err != nil || b.Check() != nil {
			break
		}
		translated, err := appendCommits(out, b, from, topicName)
		if err != nil {
			break
		}
		out, data = translated, rest
	}
	return append(out, data...)
}

// appendCommits appends the translation of b to out, as one batch per run of consecutive commits.
func appendCommits(out []byte, b log.Batch, from log.Offset, topicName func(partition.UUID) (string, bool)) ([]byte, error) {
	var run log.Builder
	next := b.First() // the offset after the last record that was kept
	endRun := func() {
		if batch := run.Build(); batch != nil {
			batch.Place(next-log.Offset(batch.Count()), b.Epoch())
			out = append(out, batch...)
			run.Reset(nil)
		}
	}
	for rec, err := range b.Records() {
		if err != nil {
			return nil, err
		}
		key, err := offsets.DecodeKey(rec.Key)
		if err != nil || rec.Offset < from {
			continue
		}
		name, ok := topicName(key.Partition.Topic)
		if !ok {
			continue
		}
		if rec.Offset != next {
			endRun()
		}
		if c, err := offsets.DecodeCommit(rec.Value); err == nil && decodeNegativeCommit(c) != c {
			rec.Value = offsets.EncodeCommit(decodeNegativeCommit(c))
		}
		run.Append(rec.Timestamp, kafkaCommitKey(key, name), rec.Value, nil)
		next = rec.Offset + 1
	}
	endRun()
	if next < b.Next() {
		omitted := kmsg.RecordBatch{
			FirstOffset: int64(b.Last()), Length: batchheader.MinLength, PartitionLeaderEpoch: int32(b.Epoch()),
			Magic: batchheader.Magic, MaxTimestamp: b.MaxTimestamp(),
		}
		out = omitted.AppendTo(out) // needs no checksum, because dropEmptyBatches removes it
	}
	return out, nil
}

// kafkaCommitKey encodes Kafka's OffsetCommitKey.
func kafkaCommitKey(key offsets.Key, topic string) []byte {
	b := binary.BigEndian.AppendUint16(nil, offsets.KeyVersion)
	for _, s := range []string{key.Group, topic} {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
	}
	return binary.BigEndian.AppendUint32(b, uint32(key.Partition.Partition))
}
