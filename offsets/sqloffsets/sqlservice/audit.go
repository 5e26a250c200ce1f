package sqlservice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/jobs"
)

// A census describes the records that a group may still pass to its handler without an offset reset.
type census struct {
	committed   map[samsa.TopicPartition]samsa.Offset
	jobs        map[samsa.TopicPartition][]samsa.Offset // sorted; of dead letters and unfinished records
	republished map[samsa.TopicPartition]bool           // one of the jobs stands for a record at an earlier offset
}

func (c *census) hasJob(p samsa.TopicPartition, from, to samsa.Offset) bool {
	i, _ := slices.BinarySearch(c.jobs[p], from)
	return i < len(c.jobs[p]) && c.jobs[p][i] < to
}

// audit compares the ledger with the group's progress. It reports the records that the group has passed without
// applying them, and closes the gaps whose records exist neither in the log nor as jobs. done is false if that has
// to wait.
func (h *handler) audit(ctx context.Context) (done bool, err error) {
	c, err := h.takeCensus(ctx)
	if c == nil || len(c.committed) == 0 { // before a rename has ended, it is too early to choose the ledger
		return false, err
	}
	l, err := h.openLedger(ctx)
	if err != nil {
		return false, err
	}
	ranges, err := l.Ranges(ctx) // after the census, so that it has the jobs that have finished
	if err != nil {
		h.ledger.Store(nil)
		return false, err
	}
	h.reportLostEvents(ctx, ranges)
	logs := logReader{client: h.client}
	err = errors.Join(h.reportUnapplied(ctx, l, c, ranges, &logs), l.Merge(ctx, ranges, func(g ledger.Gap) bool {
		p, log := samsa.TopicPartition{Topic: g.Topic, Partition: g.Partition}, logs.open(ctx, g.StoredPartition)
		removed := g.To <= log.start || log.compacted && g.To < log.end && log.next(ctx, g.From) >= g.To
		return (log.deleted || removed && g.To <= c.committed[p]) && log.err == nil && !c.hasJob(p, g.From, g.To) && !c.republished[p]
	}), logs.err())
	h.inserted.Store(true) // the previous process may have left rows to merge
	return err == nil, err
}

// reportUnapplied logs each partition's first record that is behind the group, is no job, and is not in the ledger.
// The ledger remembers how far it has been checked, so a restored database is checked from the time of its backup.
func (h *handler) reportUnapplied(ctx context.Context, l *ledger.Ledger, c *census, ranges map[samsa.StoredPartition][]ledger.Range, logs *logReader) error {
	before, err := l.Audited(ctx)
	if err != nil {
		h.ledger.Store(nil)
		return err
	}
	loop, err := h.loopOffsets(ctx, l)
	if err != nil {
		return err
	}
	after := make(map[string]samsa.Offset)
	for p, committed := range c.committed {
		t, _ := routerOf(h.client).View.Topic(p.Topic)
		stored := samsa.StoredPartition{Topic: p.Topic, TopicID: t.ID.String(), Partition: p.Partition}
		key, log, rows := fmt.Sprintf("%s/%d", stored.TopicID, p.Partition), logs.open(ctx, stored), ranges[stored]
		pos, err := loop.Read(ctx, stored)
		if err != nil {
			return err
		}
		for at := max(before[key], pos.Next); at < min(committed, log.end) && log.err == nil; {
			if len(rows) > 0 && rows[0].First <= at {
				at, rows = max(at, rows[0].Last+1), rows[1:]
			} else if next := log.next(ctx, at); next > at {
				at = next
			} else if c.hasJob(p, at, at+1) {
				at++
			} else if log.err == nil {
				h.cfg.Logger.Warn("the group has passed records whose effects are not in the database", "group", h.cfg.Group, "topic", p.Topic,
					"partition", p.Partition, "first_offset", at, "remedy", "if the database was restored, reset the group to that offset or earlier, "+
						"which applies only the missing records; none if they were dropped, canceled or skipped on purpose, or handled before the group used sqlservice.Handle")
				break
			}
		}
		if after[key] = committed; log.err != nil {
			after[key] = before[key]
		}
	}
	return l.SetAudited(ctx, after)
}

// takeCensus returns nil if jobs may be missing. It lists them twice, because a listing can miss a job that changes
// its state, such as a dead letter that is being sent back.
func (h *handler) takeCensus(ctx context.Context) (*census, error) {
	c := &census{make(map[samsa.TopicPartition]samsa.Offset), make(map[samsa.TopicPartition][]samsa.Offset), make(map[samsa.TopicPartition]bool)}
	for round := range 3 {
		info, err := h.client.Group(h.cfg.Group).Info(ctx)
		if errors.Is(err, samsa.ErrUnknownGroup) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		hasScheduled := false
		for _, p := range info.Partitions {
			if _, role := topics.ParseName(p.Topic); role == topics.Requeue || role == topics.Forward {
				if _, unread := window.Unread(p); unread > 0 || p.End < 0 {
					return nil, nil
				}
			} else if round == 0 && p.Committed >= 0 {
				c.committed[p.TopicPartition] = p.Committed
			}
			scheduled, _ := window.Scheduled(p)
			hasScheduled = hasScheduled || scheduled > 0
		}
		if round < 2 {
			if complete, err := h.listJobs(ctx, c, hasScheduled); !complete {
				return nil, err
			}
		}
	}
	for _, offsets := range c.jobs {
		slices.Sort(offsets)
	}
	return c, nil
}

// listJobs adds the group's jobs to c. Without hasScheduled, it skips the scheduled ones, which are not in the topic yet.
func (h *handler) listJobs(ctx context.Context, c *census, hasScheduled bool) (complete bool, err error) {
	for q := (jobs.Query{Limit: 1000}); ; {
		page, err := jobs.List(ctx, h.client, h.cfg.Group, q)
		if err != nil || slices.ContainsFunc(page.Incomplete, mayHideJobs) {
			return false, err
		}
		for _, job := range page.Jobs {
			p := samsa.TopicPartition{Topic: job.Record.Topic, Partition: job.Record.Partition}
			c.jobs[p], c.republished[p] = append(c.jobs[p], job.Record.Offset), c.republished[p] || isRepublished(&job.Record)
		}
		if q.After = page.Next; q.After == "" {
			return true, nil
		} else if n := len(page.Jobs); n > 0 && page.Jobs[n-1].State == jobs.Scheduled && !hasScheduled {
			q.State, q.After = jobs.Dead, ""
		}
	}
}

// mayHideJobs is false for the reasons that concern only the members' reports, which have the details of jobs.
func mayHideJobs(reason string) bool {
	return !strings.HasPrefix(reason, "a member ") && !strings.HasPrefix(reason, "running jobs and recent errors are unknown: ")
}
