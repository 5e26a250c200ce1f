package handle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/denial"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// Each key has a home: a partition number that never changes. Only the owner of that partition of the
// input handles the key. A record that turns up elsewhere, because it was sent back, partitions were added
// or its producer chose so, moves in a transaction to the same partition number of the forward topic.
//
// The coordinator gives both partitions to one member. Kafka and earlier releases do so only with the range
// assignor. That matters only for progress: a forwarded record waits until its member owns the home, and
// commits together with the home's position.

const (
	stateAssignor = "range"

	// stateCommitRetention exempts the group from Config.GroupExpiry, because the values outlive that too.
	stateCommitRetention = 100 * 365 * 24 * time.Hour

	minStateBackoff      = 50 * time.Millisecond
	maxStateBackoff      = 10 * time.Second
	stateRefusalInterval = 10 * time.Minute // between log messages
)

// A stateLayout describes the topics of RunState for one group membership. It is immutable.
type stateLayout struct {
	*keystate.Binding
	forward partition.Topic
}

// isCurrent reports whether the layout still matches the metadata.
func (l *stateLayout) isCurrent(router *cluster.Router) bool {
	unchanged := func(t partition.Topic) bool {
		now, _ := router.View.TopicByID(t.ID)
		return len(now.Partitions) == len(t.Partitions)
	}
	return l.Check() == nil && unchanged(l.InputTopic()) && unchanged(l.forward)
}

// homeOf returns the partition of the input whose keys may be handled in tp, if there is one.
func (l *stateLayout) homeOf(tp samsa.TopicPartition) (home samsa.TopicPartition, ok bool) {
	ok = int(tp.Partition) < l.Partitions && (tp.Topic == l.Input || tp.Topic == l.forward.Config.Name)
	return samsa.TopicPartition{Topic: l.Input, Partition: tp.Partition}, ok
}

// warnOfMixedInputs reports the replacements that are past, so that a pause would prevent nothing.
func (l *stateLayout) warnOfMixedInputs(logger *slog.Logger) {
	for _, input := range l.MixedInputs {
		logger.Warn("state has continued on a replaced input; its values may count events that are gone",
			"group", l.Group, "state", l.State, "topic", input, "remedy", l.RebuildRemedy())
	}
}

// A stateBinder prepares the topics before each group membership of one call of RunState.
type stateBinder struct {
	names       keystate.Names
	inputs      []string // of the handler, or of its process
	formerGroup string

	// layout is from the latest successful attempt. After the first, a conflict no longer ends RunState, because an
	// operator has caused it.
	layout *stateLayout
}

// precondition keeps the handlers out of their group until the state can be used, so that an operator can reset it.
func (b *stateBinder) precondition(client *samsa.Client, pause *pauseReporter) precondition {
	attempt := func(ctx context.Context, w *wait) (readiness, error) {
		_, w.wake = unexported.Router(client).View.Changed()
		layout, err := b.bind(ctx, client)
		switch isFirst := b.layout == nil; {
		case err == nil:
			if isFirst {
				layout.warnOfMixedInputs(pause.Logger)
			}
			b.layout = layout
		case errors.Is(err, keystate.ErrForeignClaim) && b.wasRenamed(ctx, client):
			return fatal, fmt.Errorf("%w: %w", errRejoin, err)
		case readinessOf(err) == fatal, isFirst && (errors.Is(err, keystate.ErrConflict) || isRefusal(err)):
			return fatal, fmt.Errorf("handle: group %q: %w", b.names.Group, err)
		}
		return readinessOf(err), err
	}
	report := func(ctx context.Context, w *wait, cause error) {
		if w.delay <= time.Second {
			return
		}
		logStateRefusal(ctx, pause.Logger, &w.log, b.names, cause)
		if isRefusal(cause) { // a health check cannot find that out by itself
			pause.Publish(pause.grants.Explain(cause))
		}
	}
	return precondition{attempt: attempt, report: report, maxBackoff: maxStateBackoff}
}

func (b *stateBinder) bind(ctx context.Context, client *samsa.Client) (_ *stateLayout, err error) {
	l := new(stateLayout)
	if l.Binding, err = keystate.Bind(ctx, client, b.names, b.inputs...); err != nil {
		return nil, err
	}
	forward := topics.Forward.Settings(topics.ForwardTopic(l.Group, l.Input))
	forward.Partitions = max(len(l.InputTopic().Partitions), keystate.MinForwardPartitions)
	if l.forward, err = keystate.FindOrCreate(ctx, client, topics.Forward, forward, l.Input); err != nil {
		return nil, err
	}
	if l.forward, err = keystate.Grow(ctx, client, l.forward, forward.Partitions); err != nil {
		return nil, err
	}
	return l, nil
}

// takeClaim takes the state over from another group, together with its progress.
func (b *stateBinder) takeClaim(ctx context.Context, client *samsa.Client, holder string) error {
	former, err := keystate.FindClaimed(ctx, client, keystate.Names{Group: holder, Input: b.names.Input, State: b.names.State})
	if err != nil || former == nil { // another member may have been faster
		return err
	}
	return former.Rename(ctx, b.names.Group)
}

// wasRenamed reports whether the claim has passed to a group from which the handlers may take it.
func (b *stateBinder) wasRenamed(ctx context.Context, client *samsa.Client) bool {
	holder, _ := keystate.FindHolder(ctx, client, b.names, b.formerGroup) // after an error, the conflict stands
	return holder != ""
}

// checkStateProgress returns an error that makes the member leave its group, unless it may start at these
// commits. It covers losses since the stateBinder's check, which then reports them.
func (m *member) checkStateProgress(ctx context.Context, commits ...samsa.Position) error {
	if m.layout == nil {
		return nil
	}
	if err := m.layout.CheckProgress(ctx, commits...); err != nil {
		return fmt.Errorf("%w: %w", errRejoin, err)
	}
	return nil
}

// logStateRefusal reports why no handler runs. It is an ERROR if the cause does not pass by itself.
func logStateRefusal(ctx context.Context, logger *slog.Logger, limiter *loglimit.Limiter, names keystate.Names, err error) {
	level := slog.LevelWarn
	if readinessOf(err) == needsOperator {
		level = slog.LevelError
	}
	if limiter.Allow(stateRefusalInterval) {
		err = denial.Handler{Group: names.Group, Topics: []string{names.Input}, State: names.State}.Explain(err)
		logger.Log(ctx, level, "state not usable; its handlers are paused", "group", names.Group, "state", names.State, "error", err)
	}
}
