package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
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

func handoverPrecondition(guard *handover.Guard) precondition {
	reporter := &pause.Reporter{Client: guard.Client, Logger: guard.Logger, Group: guard.Group, Stateless: guard.Group == guard.Self.Name}
	attempt := func(ctx context.Context, _ *wait) (readiness, error) {
		ctx, cancel := context.WithTimeout(ctx, handoverStepTimeout)
		defer cancel()
		err := guard.Step(ctx)
		if err != nil && !pause.IsObstacle(err) || errors.Is(err, keystate.ErrForeignClaim) {
			return fatal, fmt.Errorf("handle: group %q: %w", guard.Group, err)
		}
		return readinessOf(err), err
	}
	report := func(ctx context.Context, w *wait, cause error) {
		if w.reportDeploy(reporter, "handlers wait for the former build", cause) {
			guard.StorePause(ctx, cause)
		}
		w.delay = min(w.delay, max(handoverPollInterval, 10*time.Since(w.attemptBegan))) // a costly step is repeated less often
	}
	return precondition{attempt: attempt, report: report, maxBackoff: maxDeployBackoff}
}

// checkHandover returns an error that makes the member leave its group, unless it may start at these commits.
func (m *member) checkHandover(positions []samsa.Position) error {
	if err := m.handover.CheckAssignment(m.readCtx, positions); err != nil {
		return fmt.Errorf("%w: %w", errRejoin, err)
	}
	return nil
}
