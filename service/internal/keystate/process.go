package keystate

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/rename"
)

func isProcess(n Names) bool {
	_, role := topics.ParseName(n.Input)
	return role == topics.Inbox
}

// checkNewProcess fails if a process would claim an empty state although it has handled records. It would then discard the
// jobs of its timers as outdated.
func (b *Binding) checkNewProcess(ctx context.Context) error {
	commits, err := rename.StableCommits(ctx, b.client, b.Group, b.Input)
	if err != nil {
		return err
	}
	hasRun := slices.ContainsFunc(commits, func(c window.Commit) bool { return c.Offset > 0 })
	partitions, err := b.client.Topic(b.Input).Partitions(ctx)
	if err != nil {
		return err
	}
	// The group may have been deleted.
	trimmed, err := parallel.Any(ctx, partitions, func(ctx context.Context, p *samsa.Partition) (bool, error) {
		start, _, err := p.Bounds(ctx)
		return start > 0, err
	})
	if err != nil {
		return err
	}
	if !hasRun && !trimmed {
		return b.checkNoOtherState(ctx)
	}
	if c, _, err := b.readOwnerTopic(ctx, -1); err != nil || c != nil { // restored, or another member was faster
		return err
	}
	change := deploy.Change{Current: b.descriptor(), Claim: deploy.NewState}
	return fmt.Errorf("%w: %w", ErrConflict, change.Check())
}

// checkNoOtherState fails if the process has claimed another state, as far as the client may see. Its keys and timers would
// otherwise be split between the two.
func (b *Binding) checkNoOtherState(ctx context.Context) error {
	exists := func(topic string) bool { _, ok := b.router.View.Topic(topic); return ok }
	for c, err := range claims(ctx, b.client) {
		switch {
		case errors.Is(err, samsa.ErrDenied), errors.Is(err, samsa.ErrUnknownTopic):
		case err != nil:
			return err
		case c.Input == b.Input && c.State != b.State && exists(c.State):
			change := deploy.Change{Former: c.descriptor(), Current: b.descriptor(), Claim: deploy.OtherState}
			return fmt.Errorf("%w: %w", ErrConflict, change.Check())
		}
	}
	return nil
}
