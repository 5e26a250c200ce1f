package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/denial"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

var (
	// ErrUnknownJob means that no job with the ID is pending, or has ended within [Topic.IDWindow].
	ErrUnknownJob = scheduler.ErrUnknownJob

	// ErrTooManyJobs means that a job was refused, because an App that may deliver it has reached
	// [Config.MaxJobIDs] with the IDs that are pending or within [Topic.IDWindow]. It matches
	// [samsa.ErrLimitExceeded]. If a handler returns it, its record is retried after a minute, without
	// using up an attempt. Several senders can exceed the limit by about a second's jobs.
	ErrTooManyJobs = scheduler.ErrTooManyJobs

	// ErrRepeatedJob means that a job with [RejectRepeat] was dropped, because its [ID] is in use.
	ErrRepeatedJob = scheduler.ErrRepeatedJob
)

var errRejectRepeatInHandler = fmt.Errorf("%w: RejectRepeat in a handler, whose job is compared with others only after the handler has returned; "+
	"remove the option, or send with a context that is not the handler's", samsa.ErrUnsupported)

const tooManyJobsDelay = time.Minute

// A SendOption adds a [Header] to a record, or turns it into a job. A job waits in front of its topic, and enters it
// exactly once when it is due, with its ID in the header "samsa-job-id". The topic's Retention starts then.
//
// Outside a handler, [Topic.Send] of a job that is not yet due returns once the job is stored, after one fsync. It
// then runs unless it is a repeat. Send waits up to 90 s for a transaction too, which takes two more fsyncs that
// concurrent calls share:
//
//   - if the job is due, which that transaction delivers;
//   - with [RejectRepeat], near [Config.MaxJobIDs], with enforced ACLs, and on Apache Kafka;
//   - for an App's first job of a topic, after each 1,024 others, and after the App has failed to deliver jobs.
//
// Send fails if the topic would reject the record. If it fails with [samsa.ErrOutcomeUnknown], send the job again with
// the same [ID]. A repeat can deliver a job twice only if it has no ID, or has [Replace] and is due.
//
// In a handler, the job is part of the handler's transaction. If it has no due time, it keeps its position
// among the records that [Topic.Send] sends with its key: those of the same call become jobs too, with
// generated IDs, and a later call waits for its delivery. A record of handle.Send can overtake it.
//
// # Delivery
//
// One process at a time delivers a topic's jobs, and needs about 110 bytes of memory per ID; see
// [Config.MaxJobIDs]. That can be any running App in the cluster, or one that has sent a job or is waiting
// in Cancel or Reschedule. To exclude an App, deny it the group "<topic>.schedule-<hash>"; it tries again
// at least hourly. That group only elects the process, so it may be deleted or reset. On Apache Kafka, a
// takeover after a crash takes Kafka's session timeout.
//
// A record gets the time of its delivery. Stored cancellations and replacements take effect before
// overdue jobs are delivered, also after an outage.
//
// The clock of the delivering process counts, unless the other brokers outvote its embedded one.
// Brokers refuse a process that is over an hour ahead of them, and another takes over. If the clock of
// a single binary jumps ahead, jobs are delivered and IDs forgotten early.
//
// # Storage
//
// The first job creates two topics with one partition and the topic's MinISR. "<topic>.commands-<hash>"
// has Retention and RetentionBytes of -1, and keeps commands for a minute or two after they are
// applied. The job table "<topic>.jobs-<hash>" is compacted, with a MinCompactionLag of 90 s. The hash
// is the first 16 hexadecimal digits of the SHA-256 of the topic's name, which may have 223 bytes. A
// client that may send jobs can read all pending ones. Samsa's brokers, unlike Kafka's, refuse writes
// to these two topics from a client that may not write to the topic itself.
//
// A restore returns the jobs to the same point as their topic, unless the job table still exists. They
// follow a renamed topic, but not a copy beside its original. Jobs and IDs also move with their topic
// to or from Kafka; first stop all Apps that may deliver them.
type SendOption func(*jobOptions)

type jobOptions struct{ request scheduler.Request }

// Header adds a header to the record. A handler finds it in the record of [handle.Current].
func Header(key, value string) SendOption {
	return func(o *jobOptions) {
		o.request.Record.Headers = append(slices.Clip(o.request.Record.Headers), samsa.Header{Key: key, Value: []byte(value)})
	}
}

// ID names a job, in at most 1,024 bytes. While that job is pending, and for [Topic.IDWindow] after its
// delivery, Send drops any other with the ID, and returns nil unless it has [RejectRepeat]. The ID belongs to
// the topic, whatever the job's key, value or sender. It is free again once the job is canceled before its
// delivery, or the topic is recreated. Canceling the delivered job or dropping its dead letter frees it only if no
// other group reads the topic. Otherwise a repeat is dropped with a warning, and needs [Replace].
//
// A job may send its successor under its own ID, with its handler's context and a due time. That successor gives
// way to a pending job that has got the ID since. Without a due time or Replace, it is a repeat, so that a cycle
// ends, and the App logs a warning.
//
// [Topic.UniqueUntilHandled] gives an ID another meaning: it is in use until its job has ended.
//
// An empty ID counts as none: a job with a due time then gets a unique one, which is remembered for a
// minute, and any other record is sent directly.
func ID(id string) SendOption { return func(o *jobOptions) { o.request.ID = id } }

// At delays a job until t. Jobs with equal times are delivered in the order in which they were sent.
func At(t time.Time) SendOption {
	return func(o *jobOptions) { o.request.Due, o.request.Delay = t, 0 }
}

// After delays a job by d from the call of Send.
func After(d time.Duration) SendOption {
	return func(o *jobOptions) {
		o.request.Due = time.Time{}
		o.request.Delay = d
		o.request.HasDelay = true
	}
}

// Replace makes a job replace the pending one with its [ID], which must not be empty. If there is none,
// it is a new job, even within [Topic.IDWindow].
func Replace() SendOption { return func(o *jobOptions) { o.request.Replace = true } }

// RejectRepeat makes Send fail with [ErrRepeatedJob] if it drops the job, which needs an [ID] that is not empty.
// After [samsa.ErrOutcomeUnknown], the job that has the ID may be the caller's own. In a handler, Send fails with
// [samsa.ErrUnsupported], because the job takes effect only after the handler has returned.
func RejectRepeat() SendOption { return func(o *jobOptions) { o.request.RejectRepeat = true } }

// Cancel cancels the job with an ID, and frees the ID. If inTime is true, no consumer will ever see the job,
// and a repeated call reports that too. If it is false, the job has been delivered. [Topic.IDWindow] after
// either, or if there has been no such job, the error matches [ErrUnknownJob].
//
// In a handler, Cancel takes effect at once, even if the handler then fails. It also finds the jobs that
// this call and earlier ones have sent.
func (t Topic[T]) Cancel(ctx context.Context, a *App, id string) (inTime bool, err error) {
	return a.cancelJob(ctx, t.Codec.Name, id)
}

func (a *App) cancelJob(ctx context.Context, topic, id string) (inTime bool, err error) {
	s, err := a.schedulerFor(ctx, topic)
	if err == nil {
		inTime, err = s.Cancel(ctx, topic, id)
	}
	return inTime, wrapJobError("cancel", topic, id, err)
}

// Reschedule sets the due time of a pending job. If that time has passed, it waits for the delivery. It
// otherwise works like [Topic.Cancel], and a canceled job counts as unknown.
func (t Topic[T]) Reschedule(ctx context.Context, a *App, id string, due time.Time) (inTime bool, err error) {
	return a.rescheduleJob(ctx, t.Codec.Name, id, due)
}

func (a *App) rescheduleJob(ctx context.Context, topic, id string, due time.Time) (inTime bool, err error) {
	s, err := a.schedulerFor(ctx, topic)
	if err == nil {
		inTime, err = s.Reschedule(ctx, topic, id, due)
	}
	return inTime, wrapJobError("reschedule", topic, id, err)
}

// schedulerFor returns the App's scheduler, and records that the App needs the grant for a topic's jobs.
func (a *App) schedulerFor(ctx context.Context, topic string) (*scheduler.Service, error) {
	a.need(samsa.Grant{May: samsa.MaySchedule, Name: topic})
	return a.scheduler(ctx)
}

func isJob(r scheduler.Request) bool {
	return r.ID != "" || hasDueTime(r) || r.Replace || r.RejectRepeat
}

func hasDueTime(r scheduler.Request) bool { return !r.Due.IsZero() || r.Delay != 0 }

func (a *App) submitJob(ctx context.Context, req scheduler.Request) error {
	s, err := a.scheduler(ctx)
	if err != nil {
		return err
	}
	a.prepareSuccessor(ctx, &req)
	if !a.inHandler(ctx) {
		return s.Send(ctx, req)
	}
	if req.RejectRepeat {
		return errRejectRepeatInHandler
	}
	command, err := s.Command(ctx, req)
	if errors.Is(err, ErrTooManyJobs) { // the record is not at fault
		return handle.Later(tooManyJobsDelay, err)
	} else if err != nil {
		return err
	}
	return a.send(ctx, command)
}

func wrapJobError(verb, topic, id string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("service: %s job %.64q of topic %.300q: %w", verb, id, topic, denial.Explain(err, samsa.MaySchedule, topic))
}

type schedulerKey struct{}

func (a *App) scheduler(ctx context.Context) (*scheduler.Service, error) {
	open := func(context.Context) (*scheduler.Service, error) {
		return scheduler.New(a.client, a.logger, a.deployment.maxJobIDs)
	}
	return resource(ctx, a, schedulerKey{}, open, (*scheduler.Service).Close)
}

// deliverJobs is the part that resumes the delivery of stored jobs.
func (a *App) deliverJobs(ctx context.Context) error {
	s, err := a.scheduler(ctx)
	if err == nil {
		s.Watch(ctx)
	} else if errors.Is(err, samsa.ErrClosed) { // Run reports the cause
		return nil
	}
	return err
}
