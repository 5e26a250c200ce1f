package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/control"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// Cancel removes a job, and lets the next record of its key proceed. ref is a Job.Name or a Job.Ref, or comes
// from [ByID]. If inTime is true, the job was not running, and will never start again, whatever crashes.
//
// Cancel frees the job's ID, unless the job has entered a topic that another group reads, or that cannot be
// ruled out, as while a coordinator is unavailable. The ID then stays in use until its IDWindow ends, so that no group
// handles the job twice, and Cancel warns the client's logger. service.Replace sends such a job again, to all groups.
//
// If the job is running, Cancel discards its output and state, and prevents retries. It also ends the
// handler's context if that has a Timeout, as it does by default in an App, or belongs to a batch. inTime is
// then false, because the handler may have had other effects. If the job has finished or
// never existed, the error matches [ErrUnknownJob].
//
// A job that has not entered its topic yet is canceled for all groups. If it has entered since it was
// listed, inTime is false, and nothing changes; [ByID] follows it. A dead letter is dropped. Of concurrent
// calls for one dead letter, one takes effect, and a killed one holds up the next for up to 30 s.
//
// All other jobs are changed by the member that has their partition, within 30 s. If there is none, the
// error matches [ErrNoHandler], and if a member runs an earlier release, [samsa.ErrUnsupported]. After
// [samsa.ErrOutcomeUnknown], the request may have been executed, but will not be after those 30 s or the
// deadline of ctx.
//
// A job in the group's backlog, whose record the handlers have yet to read, cannot be changed, although [List] finds
// it by its ID. The error matches [samsa.ErrUnsupported], and the job runs when its turn comes.
//
// For the ID, another group reads the topic if it has a commit there, or a member that subscribes to it. Consumers
// without a group do not count, and neither does a group that starts later. Freeing an ID needs the grant
// [samsa.MaySchedule], and on Apache Kafka the ACLs in docs/kafka/migrating.md. To run a job again for one group only,
// use [RunNow] or send its dead letter back, instead of discarding it.
func Cancel(ctx context.Context, client *samsa.Client, group, ref string) (inTime bool, err error) {
	return change(ctx, client, group, control.Cancel, ref)
}

// RunNow ends a job's wait for its retry or its due time, or sends a dead letter back. The job still waits
// for the earlier ones of its key, and for a worker. inTime is false if it was already running.
// The arguments and errors are those of [Cancel].
func RunNow(ctx context.Context, client *samsa.Client, group, ref string) (inTime bool, err error) {
	return change(ctx, client, group, control.RunNow, ref)
}

func change(ctx context.Context, client *samsa.Client, group string, action control.Kind, text string) (inTime bool, err error) {
	r, err := parseRef(text)
	if err != nil {
		return false, wrapError(group, err)
	}
	g, err := describe(ctx, client, group)
	if err == nil {
		inTime, err = g.change(ctx, action, r)
	}
	if err != nil {
		return false, wrapError(group, fmt.Errorf("job %s: %w", r.label(), err))
	}
	return inTime, nil
}

func (g *groupView) change(ctx context.Context, action control.Kind, r ref) (inTime bool, err error) {
	switch {
	case r.kind == idKind:
		return g.changeByID(ctx, action, r)
	case r.kind == nameKind:
		return g.changeByName(ctx, action, r)
	case r.kind == scheduledKind:
		return g.changeScheduled(ctx, action, r)
	case r.topic == topics.DeadLetterTopic(g.name):
		return g.changeDead(ctx, action, r)
	case action == control.Cancel:
		return g.cancelAtOwner(ctx, r)
	}
	return g.changeAtOwner(ctx, action, r)
}

// changeByID looks for jobs in the order in which they move, so that none can slip past it.
func (g *groupView) changeByID(ctx context.Context, action control.Kind, r ref) (inTime bool, err error) {
	g.forEachScheduledTopic(ctx, func(topic string) error {
		if r.topic != "" && r.topic != topic {
			return nil
		}
		return scheduler.ApplyPosted(ctx, g.client, topic, r.name)
	})
	q := Query{Topic: r.topic, ID: r.name, Limit: maxLimit}
	scheduled, _, err := g.changeListed(ctx, action, q, func(sel *selection) {
		for _, topic := range g.scheduledTopics(ctx) {
			g.tolerate(g.listScheduled(ctx, topic, sel))
		}
	})
	if err != nil || scheduled > 0 && action == control.RunNow { // the job would be found again in its topic
		return err == nil, err
	}
	changed, late, err := g.changeListed(ctx, action, q, func(sel *selection) { g.listSources(ctx, sel) })
	if err == nil && scheduled+changed+late == 0 {
		return g.changeDeadByID(ctx, action, q)
	}
	return scheduled+changed > 0 && late == 0, err
}

// changeDeadByID spares the letters with a claim. Their ID was free once they had died, so the caller may mean
// a later job that has finished.
func (g *groupView) changeDeadByID(ctx context.Context, action control.Kind, q Query) (inTime bool, err error) {
	var spared string // the name of the newest one
	hasNoClaim := func(l handle.Letter) bool {
		_, hasClaim := jobtable.ClaimOf(l.Record.Headers)
		if hasClaim {
			spared = cmp.Or(spared, l.ID())
		}
		return !hasClaim
	}
	changed, late, err := g.changeListed(ctx, action, q, func(sel *selection) { g.tolerate(g.listDeadIf(ctx, sel, hasNoClaim)) })
	switch {
	case err != nil || changed+late > 0:
		return changed > 0 && late == 0, err
	case spared != "":
		return false, fmt.Errorf("%w; the dead letter %s has this ID, but may be of an earlier job; to change it, give its name", unknownJobError{}, spared)
	}
	return false, unknownJobError{}
}

// changeListed changes all jobs that list selects, and counts the results.
func (g *groupView) changeListed(ctx context.Context, action control.Kind, q Query, list func(*selection)) (inTime, late int, err error) {
	gone := 0
	for more := true; more; more = q.After != "" {
		sel, err := newSelection(q)
		if err != nil {
			return 0, 0, err
		}
		if list(sel); g.readErr != nil {
			return 0, 0, g.readErr
		}
		page := sel.page()
		for _, job := range slices.Backward(page.Jobs) { // the cancellation of a job starts the next one of its key
			r, err := parseRef(job.Ref)
			if err != nil {
				return 0, 0, err
			}
			switch ok, err := g.change(ctx, action, r); {
			case errors.Is(err, ErrUnknownJob): // it has finished since the group's last commit
				gone++
			case err != nil:
				return 0, 0, err
			case ok:
				inTime++
			default:
				late++
			}
		}
		q.After = page.Next
	}
	if inTime > 0 { // not all jobs with the ID were reached
		late += gone
	}
	return inTime, late, nil
}
