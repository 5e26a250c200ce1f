package jobs

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/lettercount"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

const maxDeadCounted = 10_000

func (g *groupView) hasDeadLetterTopic() bool {
	_, ok := g.router.View.Topic(topics.DeadLetterTopic(g.name))
	return ok
}

// scanDead calls visit for the matching dead letters, newest first, until it returns
// false. It remembers only the keys of those, and of the deleted ones that await compaction.
func (g *groupView) scanDead(ctx context.Context, matches func(*samsa.Record) bool, visit func(ref, handle.Letter) bool) error {
	topic := topics.DeadLetterTopic(g.name)
	if _, ok := g.lookUp(ctx, topic); !ok {
		return nil
	}
	start, end, err := g.bounds(ctx, topic, 0)
	if err != nil || lettercount.AllDeleted(ctx, g.client, topic, start, end) {
		return err
	}
	seen := make(map[string]bool)
	for rec, err := range gaps.Backward(ctx, g.client.Topic(topic).Partition(0), start, end) {
		if err != nil {
			return err
		}
		if seen[string(rec.Key)] {
			continue
		}
		l, ok := handle.ParseLetter(rec)
		if ok && !matches(&l.Record) {
			continue
		}
		seen[string(rec.Key)] = true
		if ok && !visit(positionRef(topic, rec.StoredPartition().TopicID, 0, rec.Offset), l) {
			break
		}
	}
	return nil
}

var deadCounts = lettercount.Memo{Limit: maxDeadCounted}

func (g *groupView) countDead(ctx context.Context, n *Counts) error {
	name := topics.DeadLetterTopic(g.name)
	if _, ok := g.lookUp(ctx, name); !ok {
		return nil
	}
	start, end, err := g.bounds(ctx, name, 0)
	if err != nil {
		return err
	}
	count, err := deadCounts.Get(ctx, g.client, name, start, end, func() (c lettercount.Count, complete bool, err error) {
		bytes := 0
		err = g.scanDead(ctx, func(*samsa.Record) bool { return true }, func(_ ref, l handle.Letter) bool {
			if c.More = c.Letters == maxDeadCounted || bytes > maxPageBytes; !c.More {
				c.Letters, bytes = c.Letters+1, bytes+recordBytes(&l.Record)
			}
			return !c.More
		})
		return c, err == nil, err
	})
	n.Dead, n.MoreDead = count.Letters, count.More
	return err
}

func (g *groupView) listDead(ctx context.Context, sel *selection) error {
	return g.listDeadIf(ctx, sel, func(handle.Letter) bool { return true })
}

func (g *groupView) listDeadIf(ctx context.Context, sel *selection, admits func(handle.Letter) bool) error {
	if !sel.admitsState(Dead) {
		return nil
	}
	return g.scanDead(ctx, sel.matchesRecord, func(r ref, l handle.Letter) bool {
		if !admits(l) {
			return true
		}
		key := sortKey{Rank: Dead.rank(), Offset: -r.offset}
		sel.add(key, Job{
			Name: l.ID(), Ref: r.String(), ID: scheduler.IDOf(l.Record.Headers), State: Dead, Record: l.Record, Attempts: l.Attempts, Error: l.Error, Died: l.Time,
		})
		return key.compare(&sel.horizon) < 0
	})
}
