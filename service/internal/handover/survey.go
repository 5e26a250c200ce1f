package handover

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/rename"
)

// A survey is the state of both sides, and the plan that follows from it.
type survey struct {
	inputs     []string // the existing topics among the guard's inputs
	own, other side
	plan
}

func (g *Guard) survey(ctx context.Context) (s survey, err error) {
	for _, t := range unexported.Router(g.Client).View.Topics() {
		if topics.MatchAny(g.Self.Inputs, t.Config.Name) {
			s.inputs = append(s.inputs, t.Config.Name)
		}
	}
	// A concurrent move to this side retires the other's commits last, so those are read first.
	if s.other, err = g.readSide(ctx, g.former().ProgressGroup()); err != nil {
		return s, err
	}
	if s.own, err = g.readSide(ctx, g.Self.ProgressGroup()); err != nil {
		return s, err
	}
	s.plan = newPlan(s.inputs, s.own, s.other)
	if s.allowsStart() && len(s.retire) > 0 {
		err = g.checkStable(ctx, s.retire)
	}
	return s, err
}

// readSide describes a group. One that the client may not describe counts as empty, so that neither
// kind needs a grant of the other. A retired commit then causes a pause.
func (g *Guard) readSide(ctx context.Context, name string) (side, error) {
	router := unexported.Router(g.Client)
	info, err := router.Groups().Describe(ctx, name)
	switch {
	case errors.Is(err, samsa.ErrUnknownGroup):
		return side{}, nil
	case errors.Is(err, samsa.ErrDenied):
		return side{exists: true}, nil
	case err != nil:
		return side{}, err
	}
	s := side{exists: true, members: len(info.Members), commits: make(map[samsa.TopicPartition]commit)}
	for _, m := range info.Members {
		s.subscribed = append(s.subscribed, m.Topics...)
	}
	for _, c := range info.Commits {
		t, known := router.View.TopicByID(c.ID.Topic)
		isInput := known && topics.MatchAny(g.Self.Inputs, t.Config.Name)
		if !isInput || group.IsRequeueTopic(name, t.Config.Name) { // a pattern may match those
			continue
		}
		tp := samsa.TopicPartition{Topic: t.Config.Name, Partition: c.ID.Partition}
		metadata, retired := deploy.CutRetired(c.Commit.Metadata)
		pos := samsa.Position{TopicPartition: tp, Offset: c.Commit.Offset, Epoch: c.Commit.Epoch, Metadata: metadata}
		s.commits[tp] = commit{Commit: window.ParseCommit(pos), retired: retired, timestamp: c.Commit.Timestamp}
	}
	return s, nil
}

// checkStable fails unless the other side still has these commits, and no transaction may change them.
func (g *Guard) checkStable(ctx context.Context, commits []commit) error {
	var names []string
	expected := make(map[samsa.TopicPartition]samsa.Position)
	for _, c := range commits {
		expected[c.TopicPartition] = c.Position
		if !slices.Contains(names, c.Topic) {
			names = append(names, c.Topic)
		}
	}
	stable, err := rename.StableCommits(ctx, g.Client, g.former().ProgressGroup(), names...)
	for _, c := range stable {
		metadata, _ := deploy.CutRetired(c.Metadata)
		if want, ok := expected[c.TopicPartition]; ok && (c.Offset != want.Offset || metadata != want.Metadata) {
			return errCommitsChanged
		}
	}
	return err
}

// hasLostInputGroup reports whether the input group of a process has copied records, and no longer
// exists. A new group would copy them again.
func (g *Guard) hasLostInputGroup(ctx context.Context, s survey) (bool, error) {
	if g.Self.Kind != deploy.Process || s.own.exists {
		return false, nil
	}
	if used, err := hasHadRecords(ctx, g.Client.Topic(topics.InboxTopic(g.Self.Name))); !used {
		return false, err
	}
	own, err := g.readSide(ctx, g.Self.ProgressGroup()) // another instance may just have started
	return !own.exists, err
}

// hasHadRecords ignores aborted records, which a first run may leave behind without a commit.
func hasHadRecords(ctx context.Context, inbox *samsa.Topic) (bool, error) {
	partitions, err := inbox.Partitions(ctx)
	if errors.Is(err, samsa.ErrUnknownTopic) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	return parallel.Any(ctx, partitions, func(ctx context.Context, p *samsa.Partition) (bool, error) {
		start, end, err := p.Bounds(ctx)
		if err != nil || start > 0 {
			return err == nil, err
		}
		for _, err := range p.Range(ctx, start, end.Offset) {
			return err == nil, err
		}
		return false, nil
	})
}
