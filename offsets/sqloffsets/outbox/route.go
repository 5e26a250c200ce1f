package outbox

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
	"github.com/samsalog/samsa/partition"
)

// A rotation spreads the records of one batch that have no key over each topic's partitions. It starts at random, so
// that small batches are spread too.
type rotation struct {
	first int
	taken map[string]int // by topic
}

func newRotation() *rotation {
	return &rotation{first: rand.IntN(1 << 30), taken: make(map[string]int)}
}

// take returns the turn of a record that the partitioner has left unassigned. Those with a key stay together.
func (r *rotation) take(rec *samsa.Record) int {
	if rec.Key != nil {
		return r.first
	}
	r.taken[rec.Topic]++
	return r.first + r.taken[rec.Topic]
}

// route returns the record of a row, ready to be sent, and stores its partition in the row. The relay
// chooses partitions itself, because consumers recognize a repeat only in the partition of the original.
// The records that the partitioner leaves unassigned go to an available partition, which turns selects.
//
// A new row becomes part of batch. A kept row that cannot return to its partition is no longer pinned.
func (r *relay) route(ctx context.Context, row *row, batch int64, turns *rotation) (samsa.Record, error) {
	rec, err := row.record()
	if err != nil {
		return rec, err
	}
	origin.Remove(&rec) // the application may have copied the headers of a record that it has consumed
	topic, err := r.router().Find(ctx, rec.Topic)
	if err != nil {
		return rec, err
	}
	row.pinned = row.pinned && row.partition < int64(len(topic.Partitions))
	if !row.pinned {
		rec.Partition, err = r.choosePartition(&rec, &topic, turns)
		if err != nil {
			return rec, err
		}
		row.partition = int64(rec.Partition)
	}
	from := origin.Origin{Source: r.source, Sequence: origin.Sequence{Batch: batch, Row: row.id}}
	switch {
	case row.pinned:
		from.Sequence.Batch, from.Round = row.batch, r.plan.round
	case row.batch != 0 || !r.keeping:
		return rec, r.validate(ctx, &rec)
	}
	identified := from.Add(rec)
	if row.pinned { // consumers may skip it, but not a record that copies its headers
		identified = origin.Seal(identified)
	}
	err = r.validate(ctx, &identified)
	if errors.Is(err, samsa.ErrTooLarge) { // Add accepts records up to the topic's limit
		return rec, r.validate(ctx, &rec)
	}
	return identified, err
}

func (o *Outbox) choosePartition(rec *samsa.Record, topic *partition.Topic, turns *rotation) (part samsa.PartitionID, err error) {
	defer callback.Recover("ProducerConfig.Partitioner", &err)
	partitions, chosen := len(topic.Partitions), true
	switch p := o.cfg.Producer.Partitioner; p {
	case nil, samsa.ByKey:
		part, chosen = topic.Config.KeyHash.Partition(rec.Key, partitions)
	case samsa.Manual:
		part = rec.Partition
	default:
		part, chosen = p.Partition(rec.Key, partitions)
	}
	switch {
	case !chosen:
		return o.router().PartitionForKeyless(*topic, turns.take(rec)), nil
	case part < 0 || int(part) >= partitions:
		return 0, fmt.Errorf("%w: %d; the topic has %d partitions", samsa.ErrUnknownPartition, part, partitions)
	}
	return part, nil
}
