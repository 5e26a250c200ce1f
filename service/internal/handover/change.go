package handover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/rename"
)

// describeChange collects the facts for the table.
func (g *Guard) describeChange(ctx context.Context, s survey) (c deploy.Change, err error) {
	c = deploy.Change{Former: g.former(), Current: g.Self, Progress: s.progress, Topics: s.topics, Skips: s.skips, Running: s.running}
	if successor, err := g.findRenamedHandler(ctx, s); err != nil || successor != "" {
		c.Progress = deploy.Renamed
		c.Group = successor
		return c, err
	}
	if lost, err := g.hasLostInputGroup(ctx, s); err != nil || lost {
		c.Progress = deploy.Lost
		c.Topics = g.Self.Inputs
		c.Group = g.Self.ProgressGroup()
		return c, err
	}
	if c.Progress == deploy.Lost {
		c.Group = c.Former.ProgressGroup()
		return c, nil
	}
	if !s.allowsStart() {
		if err := g.checkState(ctx); err != nil {
			return c, err
		}
	}
	moves := c.Progress.Moves()
	if moves && slices.Contains(s.own.subscribed, topics.InboxTopic(g.Self.Name)) {
		c.Running = true
	}
	g.waiting = g.waiting || c.Running || moves
	c.JustStopped = g.waiting && g.emptyFor(c.Running) < takeoverDelays[g.Self.Kind]
	switch {
	case moves && g.Self.Kind == deploy.Process && topics.IsPaused(unexported.Router(g.Client).View, g.Self.Name):
		c.Work = deploy.HeldRecords // they would move to the inbox, and block a rollback
	case moves && (c.Running || c.JustStopped): // reported while the former build can still take them back
		c.Work, c.Group, err = g.findDeadLetters(ctx, s.inputs)
	case moves:
		c.Work, c.Group, err = g.findWork(ctx, s.inputs)
	case len(s.retire) > 0 && s.other.members == 0:
		c.Work, c.Group, _ = g.findWork(ctx, s.inputs) // only for a warning, so it needs no permission
	}
	if errors.Is(err, samsa.ErrDenied) {
		err = fmt.Errorf("%w; keep the grants of the former %s until the %s has taken over", err, c.Former.Kind, c.Current.Kind)
	}
	return c, err
}

// checkState keeps a build that cannot use its state from taking the progress. A process would fill an
// inbox that no build drains. A handler cannot bind its state yet, because that needs the offsets.
func (g *Guard) checkState(ctx context.Context) error {
	if g.Self.State == "" {
		return nil
	}
	names := keystate.Names{Group: g.Self.Name, Input: g.Self.Sources()[0], State: g.Self.State}
	if g.Self.Kind == deploy.Handler {
		return keystate.CheckOwner(ctx, g.Client, names)
	}
	_, err := keystate.Bind(ctx, g.Client, names)
	return err
}

// findRenamedHandler returns the group that has the progress of a process, because the handler with its
// name was renamed. It returns "" if there is none, or if that belongs to another program.
func (g *Guard) findRenamedHandler(ctx context.Context, s survey) (string, error) {
	if g.Self.Kind != deploy.Process || len(s.other.commits) > 0 || len(s.own.liveTopics()) > 0 {
		return "", nil
	}
	holder, err := rename.Handlers{Client: g.Client, Group: g.Self.Name, Topics: g.Self.Inputs}.FindHolder(ctx, "")
	if errors.Is(err, rename.ErrNameReserved) || errors.Is(err, samsa.ErrDenied) {
		return "", nil
	}
	return holder, err
}

// emptyFor returns how long the other side has been seen without members.
func (g *Guard) emptyFor(running bool) time.Duration {
	if running {
		g.emptySince = time.Time{}
		return 0
	}
	if g.emptySince.IsZero() {
		g.emptySince = time.Now()
	}
	return time.Since(g.emptySince)
}
