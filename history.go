package samsa

import (
	"bytes"
	"context"
	"iter"
	"slices"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition/produce"
)

// History returns an iterator over the committed records of one key, from an offset on and in order. It has all
// records that were committed before the iteration began, and then ends. Its cost depends on those records, not on the
// size of the partition. Deleted and expired records count as absent. If a transaction commits during the iteration,
// that may end between two of its records.
//
// The topic must have TopicConfig.KeyHistory. Otherwise the error matches [ErrInvalidTopic]. If from follows a record
// that a restore has lost, it matches [ErrOutOfRange].
//
// History waits for a leader. It waits for an open transaction only if that has written the key before a committed
// record. In a handler, it waits until the output of earlier calls is committed, and so does
// [Producer.SendIfUnchanged]. If ctx ends first, the iterator yields an error that matches the context's.
//
// An open transaction delays only the keys that it has written. If it commits during the call, the history can end
// between two of its records. A conditional send after such a read conflicts.
func (t *Topic) History(ctx context.Context, key []byte, from Offset) iter.Seq2[Record, error] {
	return convertRecords(t.afterRecovery(ctx, cluster.Scanner{Router: t.router}.History(ctx, t.name, bytes.Clone(key), from)))
}

// SendIfUnchanged stores records that have one topic and key, but only if the key's latest record is at the offset
// last. Pass -1 for a key without records. It stores all records or none, and they must fit in one batch. It returns
// them with their positions and times filled in. The topic must have TopicConfig.KeyHistory.
//
// If the key has a later record, the error matches [ErrConflict], and a [Topic.History] that starts afterwards shows
// that record. Of several calls with the same last, at most one succeeds. Other keys never conflict. If last is not
// the offset of one of the key's records, as after a restore, the error matches [ErrOutOfRange]. Records that have been
// deleted count as absent, so any offset below the partition's start is like -1.
//
// The call waits while an open transaction has written the key. It delays no other send meanwhile, and may overtake
// records that [Producer.SendAsync] has not delivered yet.
//
// The producer retries after a failover or a lost response, and does not take its own write for a conflict. If it
// gives up with [ErrOutcomeUnknown], call SendIfUnchanged of the same producer again with the same arguments: that
// succeeds if the earlier call has stored the records. For each partition, a producer remembers its last 65,536 such
// calls. It recognizes them by their records, so if goroutines share a producer, give each event a unique ID.
//
// Limit the repeats, because the outcome can stay unknown, as after [Producer.Close]. Another producer must first look
// for the ID in the key's whole history, including the part that a snapshot covers.
//
// Like [Producer.SendIf], it needs an idempotent producer, which is the default. It ignores the producer's Partitioner.
func (p *Producer) SendIfUnchanged(ctx context.Context, last Offset, recs []Record) ([]Record, error) {
	in := make([]produce.Record, len(recs))
	for i := range recs {
		in[i] = recs[i].toProducerRecord()
	}
	if len(recs) > 0 {
		if err := cluster.AwaitBufferedOutput(ctx, recs[0].Topic); err != nil {
			return nil, wrapSendError(p.inner.FailSendIfUnchanged(last, in, err))
		}
	}
	first, err := p.inner.SendIfUnchanged(ctx, last, in)
	if err != nil {
		return nil, p.explainSendError(ctx, err)
	}
	return withPositions(slices.Clone(recs), in, first), nil
}
