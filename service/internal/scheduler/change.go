package scheduler

import (
	"context"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// Cancel cancels a job. inTime is false if it has been delivered, and true again for a repeated call. If
// the ID is neither pending nor remembered, the error is [ErrUnknownJob].
func (s *Service) Cancel(ctx context.Context, topic, id string) (inTime bool, err error) {
	return s.change(ctx, topic, jobtable.Command{Op: jobtable.Cancel, ID: id})
}

// Reschedule sets the due time of a job. Its results are those of Cancel, but a canceled job is unknown.
func (s *Service) Reschedule(ctx context.Context, topic, id string, due time.Time) (inTime bool, err error) {
	at, err := dueMillis(due)
	if err == nil {
		err = s.awaitClock(ctx)
	}
	if err != nil {
		return false, err
	}
	return s.change(ctx, topic, jobtable.Command{Op: jobtable.Reschedule, ID: id, Due: at, Immediate: !due.After(s.now())})
}

func (s *Service) change(ctx context.Context, topic string, command jobtable.Command) (inTime bool, err error) {
	c, err := s.useForKnownJob(ctx, topic, command.ID)
	if err != nil {
		return false, err
	}
	if job, ok := c.findUnsent(ctx, command.ID); ok {
		return c.changeUnsent(ctx, job, command)
	}
	outcome, err := s.execute(ctx, c, command)
	return outcome == jobtable.Done, err
}

// useForKnownJob is like use, but returns [ErrUnknownJob] if no job can have the ID. In a handler, it waits for
// the jobs of earlier calls.
func (s *Service) useForKnownJob(ctx context.Context, topic, id string) (*candidate, error) {
	n := namesOf(topic)
	if used, err := n.isUsed(ctx, s.router); err != nil {
		return nil, err
	} else if !used || id == "" || len(id) > jobtable.MaxIDBytes {
		return nil, ErrUnknownJob
	}
	if err := cluster.AwaitBufferedOutput(ctx, n.commands); err != nil {
		return nil, err
	}
	return s.use(ctx, n)
}

// Cancel is [Service.Cancel] for a caller without a service.
func Cancel(ctx context.Context, client *samsa.Client, topic, id string) (inTime bool, err error) {
	return withService(client, func(s *Service) (bool, error) { return s.Cancel(ctx, topic, id) })
}

// Reschedule is [Service.Reschedule] for a caller without a service.
func Reschedule(ctx context.Context, client *samsa.Client, topic, id string, due time.Time) (inTime bool, err error) {
	return withService(client, func(s *Service) (bool, error) { return s.Reschedule(ctx, topic, id, due) })
}

// withService runs a temporary service, which joins the group only if no owner responds quickly.
func withService(client *samsa.Client, do func(*Service) (bool, error)) (bool, error) {
	s, err := New(client, unexported.Router(client).Logger, -1) // its own limit must not bind the owners
	if err != nil {
		return false, err
	}
	defer func() { _ = s.Close() }() // do has reported the result of the only record
	s.joinDelay = 500 * time.Millisecond
	return do(s)
}
