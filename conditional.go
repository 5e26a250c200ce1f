package samsa

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition/produce"
)

// These types are aliases. Their fields are listed here because go doc does not show the fields of
// an alias.
type (
	// A PartitionEnd is the offset that the next record of a partition gets. It is the condition of
	// [Producer.SendIf]. Get it from [Partition.Bounds] or a [ConflictError].
	//
	//	Topic     string
	//	TopicID   string // distinguishes the topic from deleted ones of the same name; empty matches any
	//	Partition PartitionID
	//	Offset    Offset
	PartitionEnd = produce.PartitionEnd
	// A ConflictError reports that [Producer.SendIf] stored nothing, because the partition has a
	// different end. It matches [ErrConflict].
	//
	//	Expected Offset
	//	End      PartitionEnd // the actual end; all records below it are committed and can be read
	ConflictError = produce.ConflictError
)

// Bounds returns the offset of the oldest retained record, and the end of the committed records.
// Read that range with [Partition.Range], and pass end to [Producer.SendIf]. The last record that
// you read is no substitute for end, because retention and compaction may have removed later ones,
// and transactions use offsets for their markers. Bounds waits for a leader. While the client can reach
// no controller, end may be outdated.
func (p *Partition) Bounds(ctx context.Context) (start Offset, end PartitionEnd, err error) {
	id, start, offset, err := p.topic.router.Bounds(ctx, p.topic.name, p.id)
	if err != nil {
		return 0, PartitionEnd{}, err
	}
	return start, PartitionEnd{Topic: p.topic.name, TopicID: id.Topic.String(), Partition: p.id, Offset: offset}, nil
}

// SendIf stores records at end.Offset, but only if the partition ends there. Of several calls with
// the same end, at most one succeeds, and the others return a [*ConflictError]. Like
// [Producer.SendTogether], it stores all records or none, and they must fit in one batch. It returns
// them with their positions and times filled in. The partition then ends at end.Offset+len(recs).
//
// The records go to the partition of end, whatever their keys, and their Topic may be empty. If the
// topic has been deleted, or deleted and recreated, the error matches [ErrUnknownTopic].
//
// The producer retries after a failover or a lost response, and does not take its own write for a
// conflict. If it gives up with [ErrOutcomeUnknown], call SendIf of the same producer again with the
// same end and records: that succeeds if the earlier call has stored them. If the error also
// matches [ErrOutOfRange], repeating cannot settle the outcome, usually because the record at that
// offset has been deleted.
//
// For each partition, a producer remembers its last 1,024 calls with an unknown outcome.
//
// SendIf needs an idempotent producer, which is the default. If the partition's leader runs an
// earlier release, or Apache Kafka, the error matches [ErrUnsupported].
//
// A repeated call is recognized by its records. If goroutines share a producer, give each event a
// unique ID, or one may take another's success for its own. If repeating cannot resolve the outcome, as
// in a new process, read the partition. After ErrUnknownTopic, discard your state, and start again with
// [Partition.Bounds].
//
// A plain send moves the end, and is never rejected. [Client.AddPartitions] changes the partition of a
// key, but does not move its history.
//
// A producer has one conditional batch in flight per partition, so for throughput, send several records
// per call. In its metrics, the records of a conflict count as failed.
func (p *Producer) SendIf(ctx context.Context, end PartitionEnd, recs []Record) ([]Record, error) {
	in, sent := make([]produce.Record, len(recs)), slices.Clone(recs)
	for i := range sent {
		sent[i].Topic = cmp.Or(sent[i].Topic, end.Topic)
		in[i] = sent[i].toProducerRecord()
	}
	first, err := p.inner.SendIf(ctx, end, in)
	if err != nil {
		return nil, p.explainSendError(ctx, err)
	}
	for i := range sent {
		sent[i].setPosition(first, i)
		sent[i].Time = time.UnixMilli(in[i].Timestamp)
	}
	if first.LogAppendTime {
		setTimes(sent, first.Timestamp)
	}
	return sent, nil
}
