package handle

import (
	"context"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/service/internal/letterclaim"
)

// withoutAbortedLetters is for a consumer with ReadUncommitted. It removes the records of a SendBack
// whose transaction aborts, because their dead letters stay and will be sent back again. It waits
// for the verdict, and keeps the records if it cannot learn that.
func (m *member) withoutAbortedLetters(recs []samsa.Record) []samsa.Record {
	topic := topics.RequeueTopic(m.cfg.Group)
	var offsets []samsa.Offset
	for i := range recs {
		if recs[i].Topic == topic {
			offsets = append(offsets, recs[i].Offset)
		}
	}
	if len(offsets) == 0 {
		return recs
	}
	ctx, cancel := context.WithTimeout(m.readCtx, letterclaim.Lifetime)
	defer cancel()
	committed := make(map[samsa.Offset]bool)
	for rec, err := range m.client.Topic(topic).Partition(0).Range(ctx, slices.Min(offsets), slices.Max(offsets)+1) {
		if err != nil {
			return recs
		}
		committed[rec.Offset] = true
	}
	return slices.DeleteFunc(recs, func(rec samsa.Record) bool { return rec.Topic == topic && !committed[rec.Offset] })
}
