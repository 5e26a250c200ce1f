package handle

import (
	"context"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/service/internal/letterclaim"
)

// withoutAbortedLetters is for a consumer with ReadUncommitted. It removes the records that an
// aborted transaction has left in a requeue topic, because they will be requeued again. It waits
// for the verdict, and keeps the records if it cannot learn that.
func (m *member) withoutAbortedLetters(recs []samsa.Record) []samsa.Record {
	unconfirmed := make(map[samsa.TopicPartition]map[samsa.Offset]bool)
	for _, rec := range recs {
		tp := partitionOfRecord(&rec)
		if unconfirmed[tp] != nil {
			unconfirmed[tp][rec.Offset] = true
		} else if group.IsRequeueTopic(m.cfg.Group, rec.Topic) {
			unconfirmed[tp] = map[samsa.Offset]bool{rec.Offset: true}
		}
	}
	if len(unconfirmed) == 0 {
		return recs
	}
	ctx, cancel := context.WithTimeout(m.readCtx, letterclaim.Lifetime)
	defer cancel()
	for tp, offsets := range unconfirmed {
		sorted := slices.Sorted(maps.Keys(offsets))
		for rec, err := range m.client.Topic(tp.Topic).Partition(tp.Partition).Range(ctx, sorted[0], slices.Max(sorted)+1) {
			if err != nil {
				clear(offsets)
			}
			delete(offsets, rec.Offset)
		}
	}
	return slices.DeleteFunc(recs, func(rec samsa.Record) bool { return unconfirmed[partitionOfRecord(&rec)][rec.Offset] })
}

func partitionOfRecord(rec *samsa.Record) samsa.TopicPartition {
	return samsa.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}
}
