package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/control"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// describeUnstarted returns the view of a group that does not exist yet, and will read a topic. If that has no
// scheduler, it returns unknown with a remedy.
func describeUnstarted(ctx context.Context, client *samsa.Client, group, topic string, unknown error) (*groupView, error) {
	g := &groupView{client: client, router: unexported.Router(client), name: group, now: time.Now(), futureTopics: []string{topic}}
	if topic == "" || len(g.scheduledTopics(ctx)) == 0 {
		return nil, fmt.Errorf("%w; until its handlers have run, it has only the scheduled jobs of a topic that the query names", unknown)
	}
	return g, nil
}

// scheduledTopics returns the topics of the group that have a scheduler.
func (g *groupView) scheduledTopics(ctx context.Context) []string {
	names := slices.Clone(g.futureTopics)
	for _, s := range g.sources {
		if !s.isRequeue {
			names = append(names, s.Topic)
		}
	}
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, ok := g.lookUp(ctx, topics.JobTableTopic(name))
		return !ok
	})
}

// forEachScheduledTopic calls do for several of the scheduledTopics at a time, and tolerates its errors.
func (g *groupView) forEachScheduledTopic(ctx context.Context, do func(topic string) error) {
	names := g.scheduledTopics(ctx)
	parallel.ForEach(len(names), parallel.MaxRequests, func(i int) { g.tolerate(do(names[i])) })
}

// awaitPosted lets the schedulers' tables cover all jobs whose Send has returned, or notes that they do not.
func (g *groupView) awaitPosted(ctx context.Context, onlyTopic string) {
	g.forEachScheduledTopic(ctx, func(topic string) error {
		if onlyTopic != "" && onlyTopic != topic {
			return nil
		}
		if err := scheduler.AwaitPosted(ctx, g.client, topic); err != nil {
			g.note("%v", err)
		}
		return nil
	})
}

func (g *groupView) listScheduled(ctx context.Context, topic string, sel *selection) error {
	if !sel.admitsState(Scheduled) || !sel.matches(topic, sel.ID) {
		return nil
	}
	if _, _, err := g.bounds(ctx, topics.JobTableTopic(topic), 0); err != nil { // the scheduler would wait for a leader
		return err
	}
	keyOf := func(j scheduler.Job) sortKey {
		return sortKey{Rank: Scheduled.rank(), Due: j.Order().At, Topic: topic, Partition: -1, Offset: samsa.Offset(j.Order().Sequence)}
	}
	add := func(j scheduler.Job) (more bool) {
		key, name := keyOf(j), ref{kind: scheduledKind, topic: topic, name: j.ID}.String()
		sel.add(key, Job{
			Name: name, Ref: name, ID: j.ID, State: Scheduled, Record: j.Record,
			Attempts: j.Attempts, Error: j.Error, Due: j.Due,
		})
		return sel.precedesHorizon(key)
	}
	if sel.ID != "" {
		j, ok, err := scheduler.Get(ctx, g.client, topic, sel.ID)
		if ok {
			add(j)
		}
		return err
	}
	limit := jobtable.MaxUpcoming // so many need no scan
	if sel.after.Rank < Scheduled.rank() {
		limit = min(limit, sel.Limit+1)
	}
	visited, latest := 0, sortKey{Rank: -1}
	err := scheduler.VisitFirst(ctx, g.client, topic, limit, func(j scheduler.Job) {
		visited++
		if key := keyOf(j); key.compare(&latest) > 0 {
			latest = key
		}
		add(j)
	})
	if err != nil || visited < limit || !sel.precedesHorizon(latest) {
		return err
	}
	return scheduler.VisitAfter(ctx, g.client, topic, sel.after.inScheduler(topic), add)
}

// inScheduler converts a cursor to a position among the jobs of a topic's scheduler.
func (a *sortKey) inScheduler(topic string) scheduler.Order {
	switch {
	case a.Topic < topic || a.Rank < Scheduled.rank():
		return scheduler.Order{At: a.Due, Sequence: math.MinInt64}
	case a.Topic == topic && a.Partition == -1:
		return scheduler.Order{At: a.Due, Sequence: int64(a.Offset)}
	}
	return scheduler.Order{At: a.Due, Sequence: math.MaxInt64}
}

func (g *groupView) changeScheduled(ctx context.Context, action control.Kind, r ref) (inTime bool, err error) {
	switch process, role := topics.ParseName(r.topic); {
	case !slices.Contains(g.scheduledTopics(ctx), r.topic):
		return false, cmp.Or[error](g.readErr, unknownJobError{})
	case action == control.Cancel && role == topics.Timers: // the timer would stay set, and rely on that job
		return false, fmt.Errorf("%w: it is a timer, which only process %q can clear; send that a record for which it calls ClearTimer", samsa.ErrUnsupported, process)
	case action == control.Cancel:
		inTime, err = scheduler.Cancel(ctx, g.client, r.topic, r.name)
	default:
		inTime, err = scheduler.Reschedule(ctx, g.client, r.topic, r.name, g.now)
	}
	if errors.Is(err, scheduler.ErrUnknownJob) {
		return false, unknownJobError{}
	}
	return inTime, err
}
