package handle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/service/internal/handover"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/pause"
)

const (
	handoverStepTimeout  = 5 * time.Minute // allows for a search through millions of jobs
	handoverPollInterval = time.Second
)

func newHandoverGuard(client *samsa.Client, cfg Config, self deploy.Descriptor) *handover.Guard {
	return &handover.Guard{
		Client: client,
		Logger: cfg.Logger,
		Self:   self,
		Group:  cfg.Group,
		HasDeadLetter: func(ctx context.Context, group string, sources []string) (bool, error) {
			return hasDeadLetter(ctx, client, group, func(l Letter) bool { return slices.Contains(sources, l.Record.Topic) })
		},
	}
}

// hasDeadLetter reports whether a group has a dead letter for which counts is true.
func hasDeadLetter(ctx context.Context, client *samsa.Client, group string, counts func(Letter) bool) (bool, error) {
	for letter, err := range NewestLetters(ctx, client, group) {
		switch {
		case errors.Is(err, errHandlersNeverRan):
		case err != nil:
			return false, err
		case counts(letter):
			return true, nil
		}
	}
	return false, nil
}

// awaitHandover returns nil once no handler or process with the same name has the group's progress.
func awaitHandover(ctx context.Context, guard *handover.Guard) error {
	paused := &pause.Reporter{Client: guard.Client, Logger: guard.Logger, Group: guard.Group, Stateless: guard.Group == guard.Self.Name}
	defer paused.Clear()
	wait := newDeployWait(paused, "handlers wait for the former build")
	for {
		began := time.Now()
		stepCtx, cancel := context.WithTimeout(ctx, handoverStepTimeout)
		err := guard.Step(stepCtx)
		cancel()
		switch {
		case err == nil, ctx.Err() != nil:
			return cmp.Or(ctx.Err(), err)
		case !pause.IsObstacle(err), errors.Is(err, keystate.ErrForeignClaim):
			return fmt.Errorf("handle: group %q: %w", guard.Group, err)
		}
		delay, isProblem := wait.report(err)
		if isProblem {
			guard.StorePause(ctx, err)
		}
		interval := max(handoverPollInterval, 10*time.Since(began)) // a costly step is repeated less often
		sleep.For(ctx, min(delay, interval))
	}
}

// checkHandover returns an error that makes the member leave its group, unless it may start at these commits.
func (m *member) checkHandover(positions []samsa.Position) error {
	if err := m.handover.CheckAssignment(m.readCtx, positions); err != nil {
		return fmt.Errorf("%w: %w", errRejoin, err)
	}
	return nil
}
