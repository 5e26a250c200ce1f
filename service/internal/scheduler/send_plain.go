package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// backlogPollInterval applies while jobs without a due time are pending, which they are only after a pause.
const backlogPollInterval = time.Second

// orderOf returns the order and the call of a handler's context, or nil for any other.
func orderOf(ctx context.Context) (*SendOrder, call) {
	member, ok := ctx.Value(cluster.BufferedOutputKey{}).(interface{ SendOrder() *SendOrder })
	running, _ := ctx.Value(cluster.CallOutputKey{}).(call)
	if !ok || running == nil {
		return nil, nil
	}
	return member.SendOrder(), running
}

// AwaitTurn keeps a handler's plain record from overtaking the jobs of its key that have no due time. If the
// running call has sent one, the record must become a job too. Otherwise AwaitTurn waits for those of
// earlier calls.
//
// commands is the command topic of the record's topic, and must exist.
func (s *Service) AwaitTurn(ctx context.Context, commands string, rec samsa.Record) (mustBeJob bool, err error) {
	order, running := orderOf(ctx)
	if order == nil || order.isInCall(running, commands, rec.Key) {
		return order != nil, nil
	}
	confirm := order.undelivered(commands, rec.Key)
	if confirm == nil {
		return false, nil
	}
	if err = cluster.AwaitBufferedOutput(ctx, commands); err == nil {
		err = s.awaitDeliveries(ctx, namesOf(rec.Topic))
	}
	// A client that may not use the scheduler has sent no job, and a deleted one delivers none. An unknown
	// outcome may wrap the same errors, from a failed takeover.
	hasNoJobs := !errors.Is(err, samsa.ErrOutcomeUnknown) && (errors.Is(err, samsa.ErrDenied) || errors.Is(err, samsa.ErrUnknownTopic))
	if err != nil && !hasNoJobs {
		return false, fmt.Errorf("wait for earlier jobs of the key: %w", err)
	}
	confirm()
	return false, nil
}

// awaitDeliveries waits until all stored jobs without a due time are delivered, dropped or rejected.
func (s *Service) awaitDeliveries(ctx context.Context, n names) error {
	for deadline := time.Now().Add(resultTimeout); ; {
		resp, err := s.roundTrip(ctx, s.candidateFor(n), emptyCommand())
		switch summary := resp.summary; {
		case err != nil:
			return err
		case summary.Pending == 0 || summary.FirstDue > 0:
			return nil
		case time.Now().After(deadline) || !sleep.For(ctx, backlogPollInterval):
			return fmt.Errorf("%w: %s", samsa.ErrTimeout, cmp.Or(summary.Paused, "the scheduler has a backlog"))
		}
	}
}

// emptyCommand changes nothing. Its result shows that the owner has applied all earlier commands.
func emptyCommand() jobtable.Command {
	return jobtable.Command{Op: jobtable.Cancel, ID: cluster.NewUUID().String()}
}
