package jobs

import (
	"bytes"
	"context"
	"math"
	"slices"

	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// listStored selects from the jobs in a partition's wait log.
func (g *groupView) listStored(ctx context.Context, s *source, sel *selection) error {
	if !slices.ContainsFunc(states, func(state State) bool { return s.mayStore(state, sel) }) {
		return nil
	}
	id := []byte(sel.ID)
	stored := func(state State, e *backlog.Entry, key, value []byte) {
		order := s.key(state, e.Source, e.Due)
		if !sel.admits(order) || !bytes.Contains(value, id) {
			return
		}
		p, _ := backlog.ParsePayload(key, value) // adds the headers
		if !p.Requeued {
			p.Record.Topic, p.Record.Partition = s.Topic, s.Partition
		}
		if state == Scheduled {
			p.RetryAt = p.Due
		}
		sel.add(order, s.job(state, p.Source, p.Record, p.State))
		sel.update(order, func(j *selected) { j.storedAs = p.ID })
	}
	updated := func(e *backlog.Entry) {
		order := s.key(s.unlessRunning(Retrying, e), e.Source, 0)
		if !sel.admits(order) {
			return
		}
		sel.update(order, func(j *selected) {
			if j.storedAs != e.ID {
				return
			}
			j.Error = string(e.Error)
			if j.State == Retrying {
				j.Attempts, j.Due = e.Attempts, timeOf(e.RetryAt)
			}
		})
	}
	return g.scanWaitLog(ctx, s, stored, updated)
}

// mayStore reports whether the wait log may have jobs in a state that could enter the selection.
func (s *source) mayStore(state State, sel *selection) bool {
	first, last := s.key(state, 0, 0), s.key(state, math.MaxInt64, math.MaxInt64)
	c := s.commit.Checkpoint
	switch {
	case state == Dead || !sel.overlaps(&first, &last):
		return false
	case c == nil, state == Retrying && c.LastRetryAt != 0: // earlier releases do not count their retries
		return true
	}
	n := s.storedCounts()
	return *n.of(state) > 0
}

func (s *source) unlessRunning(state State, e *backlog.Entry) State {
	if _, ok := s.running[e.Source]; ok {
		return Running
	}
	return state
}

var stateOfPhase = [...]State{backlog.NotDue: Scheduled, backlog.Queued: Waiting, backlog.Attempted: Retrying}

// scanWaitLog calls stored for the payload of each unfinished job, and updated for each state entry, in the
// order of the log. They must not retain their arguments.
func (g *groupView) scanWaitLog(ctx context.Context, s *source, stored func(_ State, _ *backlog.Entry, key, value []byte), updated func(*backlog.Entry)) error {
	if !s.hasWaitLog {
		return nil
	}
	topic := topics.WaitTopic(g.name, s.Topic)
	start, end, err := g.bounds(ctx, topic, s.Partition)
	if err != nil || start == end {
		return err
	}
	survey := backlog.Survey{Takeover: backlog.Takeover{Checkpoint: s.commit.Checkpoint, TopicID: s.topicID, Unfinished: s.commit.Unfinished}}
	if survey.Takeover.SourceStart, _, err = g.bounds(ctx, s.Topic, s.Partition); err != nil {
		return err
	}
	entries := g.router.Range(ctx, topic, s.Partition, start, end)
	for rec, err := range entries {
		if err != nil {
			return err
		}
		survey.Apply(rec.Offset, rec.Key, rec.Value, rec.Headers)
	}
	var e backlog.Entry
	for rec, err := range entries {
		if err != nil {
			return err
		}
		switch e, err = backlog.ParseEntry(rec.Offset, rec.Key, rec.Value, rec.Headers); {
		case err != nil: // handlers ignore foreign records too
		case e.Kind == backlog.Updated:
			updated(&e)
		case e.Kind == backlog.Stored && !s.isDead(e.Source):
			if phase := survey.Classify(&e, g.now.UnixMilli()); phase != backlog.NoJob {
				stored(s.unlessRunning(stateOfPhase[phase], &e), &e, rec.Key, rec.Value)
			}
		}
	}
	return nil
}
