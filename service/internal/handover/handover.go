package handover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/rename"
)

// commitTimeout limits the age of the positions that a move commits.
const commitTimeout = 30 * time.Second

// takeoverDelays is how long the other side must be without members before a kind takes its progress,
// because it may be about to join. They differ, so that two sides which start together do not alternate.
var takeoverDelays = map[deploy.Kind]time.Duration{
	deploy.Process: 2 * time.Second,
	deploy.Handler: 5 * time.Second,
}

var (
	errNotOwner       = errors.New("a handler or process with the same name has the progress")
	errCommitsChanged = errors.New("the offsets have changed during the handover")
)

// A Guard keeps one group of a handler or a process from running while the other kind has the progress.
// It is not safe for concurrent use.
type Guard struct {
	Client *samsa.Client
	Logger *slog.Logger
	Self   deploy.Descriptor
	Group  string // Self's name or its ProgressGroup

	// HasDeadLetter reports whether a group has a dead letter from one of the topics.
	HasDeadLetter func(ctx context.Context, group string, sources []string) (bool, error)

	foundRetired bool      // an assignment has had a retired commit
	waiting      bool      // the other side has had members or the progress, since the last start
	emptySince   time.Time // when the wait first found that side without members, or zero
	storedPause  string
	storedAt     time.Time // of storedPause
}

// former returns the descriptor of the other side, as far as it is known.
func (g *Guard) former() deploy.Descriptor {
	if g.Self.Kind == deploy.Process {
		return deploy.Descriptor{Name: g.Self.Name, Kind: deploy.Handler}
	}
	return deploy.Descriptor{Name: g.Self.Name, Kind: deploy.Process}
}

// readsInputs is false for the main group of a process. That waits for a move only because its members
// would keep the handler's commits from being retired.
func (g *Guard) readsInputs() bool { return g.Group == g.Self.ProgressGroup() }

// isNeeded spares a handler all requests unless a process has had its name.
func (g *Guard) isNeeded() bool {
	_, hasInbox := unexported.Router(g.Client).View.Topic(topics.InboxTopic(g.Self.Name))
	return hasInbox || g.foundRetired || g.Self.Kind == deploy.Process
}

// CheckAssignment returns an error if a member must leave its group instead of starting at these
// positions (H1). The client's metadata must be current.
func (g *Guard) CheckAssignment(ctx context.Context, positions []samsa.Position) error {
	if slices.ContainsFunc(positions, func(p samsa.Position) bool { return deploy.IsRetired(p.Metadata) }) {
		g.foundRetired = true
		return errNotOwner
	}
	if !g.readsInputs() || !g.isNeeded() {
		return nil
	}
	s, err := g.survey(ctx)
	if err == nil && !s.allowsStart() {
		g.waiting = true
		return errNotOwner
	}
	return err
}

// Step returns nil if the group may start, after moving the progress if necessary. Otherwise the error
// is a *[deploy.Verdict], a conflict of the state, or that of a request.
func (g *Guard) Step(ctx context.Context) error {
	if !g.isNeeded() {
		return nil
	}
	s, err := g.survey(ctx)
	if err != nil {
		return err
	}
	change, err := g.describeChange(ctx, s)
	if err != nil {
		return err
	}
	if change.Progress == deploy.Lost && !g.readsInputs() { // the inbox can still be handled
		return nil
	}
	if err := change.Check(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if err := g.copyCommits(ctx, s); err != nil {
		return err
	}
	g.waiting = false
	g.emptySince = time.Time{}
	if change.Work == "" && s.other.members == 0 {
		g.retireCommits(ctx, s.retire)
	}
	change.LogWarnings(g.Logger)
	return nil
}

// copyCommits is the first step of H3.
func (g *Guard) copyCommits(ctx context.Context, s survey) error {
	if len(s.copy) == 0 {
		return nil
	}
	// The search for work may have taken long, and another instance may have moved the progress meanwhile.
	if now, err := g.survey(ctx); err != nil {
		return err
	} else if now.running || len(now.copy) != len(s.copy) {
		return errCommitsChanged
	}
	if err := g.checkStable(ctx, s.copy); err != nil {
		return err
	}
	var positions []samsa.Position
	for _, c := range s.copy {
		pos, ok := c.ForAnotherGroup()
		if !ok { // findWork has seen no jobs
			return errCommitsChanged
		}
		pos.Epoch = c.Epoch
		positions = append(positions, pos)
	}
	from := g.former().ProgressGroup()
	if err := rename.CommitMoved(ctx, g.Client, g.Self.ProgressGroup(), positions); err != nil {
		return fmt.Errorf("take over the offsets of group %q: %w", from, err)
	}
	g.Logger.Info("progress taken over", "group", g.Self.ProgressGroup(), "former_group", from)
	if g.Self.Kind == deploy.Process {
		g.warnOfPauses()
	}
	return nil
}

// warnOfPauses reports the groups of a process that an operator has paused for a rollback.
func (g *Guard) warnOfPauses() {
	for _, group := range []string{topics.InputGroup(g.Self.Name), topics.TimerGroup(g.Self.Name)} {
		if topics.IsPaused(unexported.Router(g.Client).View, group) {
			deploy.Change{Former: g.former(), Current: g.Self, Work: deploy.HeldRecords, Group: group}.LogWarnings(g.Logger)
		}
	}
}

// retireCommits is the second step of H3. If it fails, H4 applies, and the next start tries again.
func (g *Guard) retireCommits(ctx context.Context, commits []commit) {
	if len(commits) == 0 {
		return
	}
	var positions []samsa.Position
	for _, c := range commits {
		c.Metadata = deploy.Retire(c.Metadata)
		positions = append(positions, c.Position)
	}
	group := g.former().ProgressGroup()
	err := g.checkStable(ctx, commits)
	if err == nil {
		err = g.Client.Group(group).Commit(ctx, positions...)
	}
	if err != nil {
		g.Logger.Debug("former offsets not retired", "group", group, "error", err)
	}
}
