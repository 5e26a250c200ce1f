package jobs

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/notbefore"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

// maxSkippedOffsets is the distance to the next wanted record from which a new fetch is cheaper than reading on.
const maxSkippedOffsets = 1000

// List returns a page of a group's jobs, ordered by state. Scheduled jobs are ordered by due time, dead
// ones newest first, and the others by topic, partition and offset. A page also ends at 32 MiB. A job that
// changes its state between two pages may appear on both, or on neither.
//
// List scans the parts of the wait topics that can contribute to the page, with little memory. If it
// cannot read a partition, it says so in Page.Incomplete. So it does after waiting 2 s for an App to schedule
// the delayed jobs that have just been sent. If the group does not exist, the error matches
// [samsa.ErrUnknownGroup], unless Query.Topic names a topic with jobs. List then returns the scheduled ones, so a
// test can see them before any handler has run.
func List(ctx context.Context, client *samsa.Client, group string, q Query) (Page, error) {
	sel, err := newSelection(q)
	if err != nil {
		return Page{}, wrapError(group, err)
	}
	g, err := describe(ctx, client, group)
	if errors.Is(err, samsa.ErrUnknownGroup) {
		g, err = describeUnstarted(ctx, client, group, q.Topic, err)
	}
	if err != nil {
		return Page{}, wrapError(group, err)
	}
	if sel.admitsState(Scheduled) {
		g.awaitPosted(ctx, sel.Topic)
	}
	g.listSources(ctx, sel)
	g.forEachScheduledTopic(ctx, func(topic string) error { return g.listScheduled(ctx, topic, sel) })
	g.tolerate(g.listDead(ctx, sel))
	if err := ctx.Err(); err != nil {
		return Page{}, wrapError(group, g.explainReadTimeout(ctx, err))
	}
	page := sel.page()
	page.Incomplete = g.incomplete
	return page, nil
}

// listSources selects from the jobs that belong to the owners of partitions.
func (g *groupView) listSources(ctx context.Context, sel *selection) {
	if sel.State != Running { // an attempt includes the write of its dead letter
		g.tolerate(g.resolveIntents(ctx))
	}
	queues := topics.Queues(g.name, sel.Topic)
	g.forEachSource(func(s *source) {
		if sel.Topic == "" || slices.Contains(queues, s.Topic) {
			g.tolerate(g.listOpen(ctx, s, sel))
			g.tolerate(g.listStored(ctx, s, sel))
			g.tolerate(g.listUnread(ctx, s, sel))
		}
	})
}

// listOpen selects from the jobs outside the wait log, whose records it reads from their topic.
func (g *groupView) listOpen(ctx context.Context, s *source, sel *selection) error {
	open, _ := s.openJobs()
	open = slices.DeleteFunc(open, func(j openJob) bool {
		mayBeScheduled := j.state == Retrying && j.stored.Attempts == 0
		return !sel.admits(s.key(j.state, j.offset, 0)) && !(mayBeScheduled && sel.admitsState(Scheduled))
	})
	if len(open) == 0 {
		return nil
	}
	start, end, err := g.bounds(ctx, s.Topic, s.Partition)
	if err != nil {
		return err
	}
	skipTo := func(offset samsa.Offset) {
		for ; len(open) > 0 && open[0].offset < offset; open = open[1:] {
			g.note("topic %q no longer has the records of some jobs", s.Topic)
			g.addOpen(s, sel, open[0], samsa.Record{Topic: s.Topic, Partition: s.Partition, Offset: open[0].offset})
		}
	}
	for skipTo(start); len(open) > 0 && open[0].offset < end; {
		n := 1
		for n < len(open) && open[n].offset-open[n-1].offset <= maxSkippedOffsets {
			n++
		}
		to := min(open[n-1].offset+1, end)
		for rec, err := range g.client.Topic(s.Topic).Partition(s.Partition).Range(ctx, open[0].offset, to) {
			if err != nil {
				return err
			}
			if skipTo(rec.Offset); open[0].offset == rec.Offset {
				g.addOpen(s, sel, open[0], rec)
				open = open[1:]
			}
		}
		skipTo(to)
	}
	skipTo(math.MaxInt64)
	return nil
}

// listUnread serves a query for an ID, or for the name of a job that was sent back, which may have arrived after
// the last commit. It waits for open transactions, because one of them may be delivering the job.
func (g *groupView) listUnread(ctx context.Context, s *source, sel *selection) error {
	if sel.ID == "" && (sel.record == nil || !s.isRequeue) || !sel.admitsState(Waiting) && !sel.admitsState(Scheduled) {
		return nil
	}
	start, end, err := g.bounds(ctx, s.Topic, s.Partition)
	if err != nil {
		return err
	}
	_, unread := s.openJobs()
	for rec, err := range g.client.Topic(s.Topic).Partition(s.Partition).Range(ctx, min(max(start, unread), end), -1) {
		if err != nil {
			return err
		}
		if _, running := s.running[rec.Offset]; !running && (sel.ID == "" || scheduler.IDOf(rec.Headers) == sel.ID) {
			g.addOpen(s, sel, openJob{offset: rec.Offset, state: Waiting}, rec)
		}
	}
	return nil
}

func (g *groupView) addOpen(s *source, sel *selection, j openJob, rec samsa.Record) {
	if s.isRequeue {
		if l, ok := handle.ParseLetter(rec); ok {
			rec = l.Record
		}
	} else if due, _ := notbefore.Parse(rec.Headers); due.After(g.now) && j.state != Running && j.stored.Attempts == 0 {
		j.state, j.stored.RetryAt = Scheduled, backlog.Millis(due)
	}
	sel.add(s.key(j.state, j.offset, j.stored.RetryAt), s.job(j.state, j.offset, rec, j.stored))
}

func (s *source) key(state State, offset samsa.Offset, due int64) sortKey {
	if state != Scheduled {
		due = 0
	}
	return sortKey{Rank: state.rank(), Due: due, Topic: s.Topic, Partition: s.Partition, Offset: offset}
}

// job describes the record at an offset. For a scheduled one, stored.RetryAt is its due time.
func (s *source) job(state State, offset samsa.Offset, rec samsa.Record, stored backlog.State) Job {
	j := Job{
		Name: nameOf(rec), Ref: s.ref(offset).String(), ID: scheduler.IDOf(rec.Headers), State: state, Record: rec,
		Attempts: stored.Attempts, Error: s.errors[offset], Due: timeOf(stored.RetryAt), Member: s.owner,
	}
	if attempt := s.running[offset]; state == Running {
		j.Attempts, j.Started, j.Due = attempt.Failed, timeOf(attempt.Started), time.Time{}
	}
	return j
}

// timeOf is the inverse of backlog.Millis.
func timeOf(millis int64) time.Time {
	if millis == 0 {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}
