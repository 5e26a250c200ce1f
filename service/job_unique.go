package service

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/scheduler"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// A JobStatus says how far a job of a topic with [Topic.UniqueUntilHandled] has come.
type JobStatus string

// The statuses of a job. The last three are final.
const (
	JobScheduled JobStatus = "scheduled" // it waits for its due time
	JobQueued    JobStatus = "queued"    // it is in its topic, where it waits, runs or is retried
	JobDone      JobStatus = "done"      // its handler has succeeded
	JobDead      JobStatus = "dead"      // it has become a dead letter
	JobCanceled  JobStatus = "canceled"  // before or after its delivery
)

var jobStatuses = map[jobtable.Status]JobStatus{
	jobtable.StatusScheduled: JobScheduled,
	jobtable.StatusQueued:    JobQueued,
	jobtable.StatusDone:      JobDone,
	jobtable.StatusDead:      JobDead,
	jobtable.StatusCanceled:  JobCanceled,
}

var (
	errNotUnique       = fmt.Errorf("%w: only a topic with UniqueUntilHandled knows how far its jobs have come", samsa.ErrUnsupported)
	errUniqueInProcess = errors.New("UniqueUntilHandled cannot name a process; name a handler, or keep the progress in the process's state")
)

// A uniqueness is the comparable form of Topic.UniqueFor.
type uniqueness struct {
	declared bool
	group    string
}

// UniqueUntilHandled returns a copy of t in which a job's [ID] is in use from its Send until the group has finished
// the job, or made it a dead letter, however long that takes. The ID is then free, and [Topic.Status] knows the outcome
// for [Topic.IDWindow]. A job may send its successor under its own ID.
//
// Canceling the job ends it too. A dead letter that is sent back, or a job that is handled again after a reset, does
// not take the ID again, and changes no outcome. [Replace] starts a second job beside a delivered one, and takes its ID.
//
// The group's handlers report each end in a transaction, for which they need the grant [samsa.MaySchedule]. Nothing is
// reported if they lack this declaration, or if a reset or retention skips the job. Its ID is then forgotten within
// IDWindow. The group must be that of [Handle] or [HandleState], and cannot be a [Process].
//
// Declare it with the same group in every App that sends or handles the jobs, and change the name when you rename the
// group. Otherwise the ID is freed by the first group that passes the job, of those that its sender and its handlers
// name. A job that was sent without the declaration has an ordinary ID, which Status and Wait do not know.
//
// The ID stays in use through retries, crashes, a rename of the group and a restore, and counts toward
// [Config.MaxJobIDs]. Of simultaneous sends, one wins. Dropping a dead letter keeps the outcome. Until the group exists,
// an ID lasts as long as its record.
//
// To find the ends that were not reported, the App that delivers the jobs reads the group's unfinished records twice per
// IDWindow, as long as any job has been queued for half of it. That takes at most a quarter of its time, and happens at
// most once per second, so a very short window can be exceeded. An App without the grant [samsa.MayHandle] leaves that to
// another, with a warning.
func (t Topic[T]) UniqueUntilHandled(group string) Topic[T] {
	t.UniqueFor = &group
	return t
}

// Status returns the status of the latest job with an ID. It reflects every Send that has returned. If there is no
// such job, or it has ended more than [Topic.IDWindow] ago or without a report, the error matches [ErrUnknownJob].
//
// Any App may call it, with the grant [samsa.MaySchedule]. It costs as much as the Send of a job, whatever the backlog. If the
// topic lacks [Topic.UniqueUntilHandled], the error matches [samsa.ErrUnsupported]. So it does in a handler for an ID
// that the running call has sent, because that job is stored only after the call.
func (t Topic[T]) Status(ctx context.Context, a *App, id string) (JobStatus, error) {
	return a.queryJob(ctx, t.declaration(), id, "get the status of", (*scheduler.Service).Status)
}

// Wait is like [Topic.Status], but waits until the job is done, dead or canceled, or ctx ends. It outlasts outages, and
// never returns the outcome of a later job with the ID, unless that has taken the ID with [Replace]. A Send after Wait has returned is accepted,
// unless another one comes first. Waiting calls share one request.
//
// It does not poll. It may return [ErrUnknownJob] if its App was cut off for over 90 s, and another job has the ID by
// then.
func (t Topic[T]) Wait(ctx context.Context, a *App, id string) (JobStatus, error) {
	return a.queryJob(ctx, t.declaration(), id, "wait for", (*scheduler.Service).Wait)
}

type jobQuery func(s *scheduler.Service, ctx context.Context, topic, id string) (jobtable.Status, error)

// queryJob runs a query, which verb names in errors.
func (a *App) queryJob(ctx context.Context, d declaration, id, verb string, query jobQuery) (_ JobStatus, err error) {
	defer func() { err = wrapJobError(verb, d.name, id, err) }()
	if !d.unique.declared {
		return "", errNotUnique
	}
	if _, err := a.declare(d); err != nil {
		return "", err
	}
	s, err := a.schedulerFor(ctx, d.name)
	if err != nil {
		return "", err
	}
	status, err := query(s, ctx, d.name, id)
	return jobStatuses[status], err
}

func (u uniqueness) validate() error {
	if !u.declared {
		return nil
	}
	if err := validateGroupName(u.group); err != nil {
		return fmt.Errorf("the group of UniqueUntilHandled: %w", err)
	}
	return nil
}

// registerHandler is registerGroup for the handler of a topic. If that names the group, it reports the ends of its jobs.
func (a *App) registerHandler(d declaration, cfg handle.Config, run func(context.Context) error) {
	reports := d.unique.declared && (d.unique.group == cfg.Group || d.unique.group == cfg.FormerGroup)
	if reports {
		a.need(samsa.Grant{May: samsa.MaySchedule, Name: d.name})
	}
	a.registerGroup(cfg.Group, func(ctx context.Context) error {
		if d.unique.declared && d.unique.group != cfg.Group {
			a.warnIfUniqueGroupIsMissing(ctx, d, cfg)
		}
		if reports {
			ctx = scheduler.WithReporter(ctx, d.name)
		}
		return run(ctx)
	})
}

// warnIfUniqueGroupIsMissing reports a name that is misspelled, or that a rename is about to remove.
func (a *App) warnIfUniqueGroupIsMissing(ctx context.Context, d declaration, cfg handle.Config) {
	if slices.Contains(a.groups, d.unique.group) { // the App is sealed
		return
	}
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	_, err := unexported.Router(a.client).Groups().Describe(ctx, d.unique.group)
	if errors.Is(err, samsa.ErrUnknownGroup) || d.unique.group == cfg.FormerGroup {
		a.logger.Warn("UniqueUntilHandled names a group that does not exist, or is being renamed", "topic", d.name, "named", d.unique.group, "group", cfg.Group,
			"remedy", "correct the name in all Apps, unless that group has yet to start")
	}
}
