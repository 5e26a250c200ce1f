package jobs

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/control"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// cancelAtOwner cancels a job that has entered its topic, and frees its ID unless other groups may read that.
func (g *groupView) cancelAtOwner(ctx context.Context, r ref) (inTime bool, err error) {
	rec, found := g.recordOf(ctx, r) // a wait log forgets it at the cancellation
	if inTime, err = g.changeAtOwner(ctx, control.Cancel, r); err == nil && found {
		scheduler.Discard(ctx, g.client, g.name, jobtable.StatusCanceled, rec)
	}
	return inTime, err
}

// recordOf returns the record of a job, unless no topic of the group has IDs or it cannot be read.
func (g *groupView) recordOf(ctx context.Context, r ref) (_ samsa.Record, found bool) {
	s := g.source(samsa.TopicPartition{Topic: r.topic, Partition: r.partition})
	if s == nil || len(g.scheduledTopics(ctx)) == 0 {
		return samsa.Record{}, false
	}
	start, end, err := g.bounds(ctx, s.Topic, s.Partition)
	if err != nil || r.offset >= end {
		return samsa.Record{}, false
	}
	for rec, err := range g.client.Topic(s.Topic).Partition(s.Partition).Range(ctx, max(r.offset, start), max(r.offset+1, start)) {
		if l, ok := handle.ParseLetter(rec); ok && s.isRequeue {
			rec = l.Record
		}
		return rec, err == nil
	}
	// Retention or compaction has removed it from its topic.
	sel, _ := newSelection(Query{Limit: 1}) // the query is valid
	sel.ref = r.String()
	g.tolerate(g.listStored(ctx, s, sel))
	if len(sel.jobs) == 0 {
		return samsa.Record{}, false
	}
	return sel.jobs[0].Record, true
}
