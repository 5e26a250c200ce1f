package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// An automatic change is one that a program makes because it declares a setting, as opposed to calling AlterTopic.
// It never deletes a record that a handler still needs, and never undoes a concurrent change.

// heldCheckTimeout limits how long an unavailable leader delays an automatic change. It outlasts the time for
// which a leader waits for a group's coordinator.
const heldCheckTimeout = positionRequestTimeout + time.Second

// A PostponedError means that an automatic change has been skipped, and may be possible later.
type PostponedError struct{ Reason string }

func (e *PostponedError) Error() string { return e.Reason }

// A Planner compares stored settings with declared ones, like [topics.PlanChanges].
type Planner func(stored, declared partition.TopicConfig) []topics.Change

// Plan returns the changes of plan that have an effect on this cluster.
func (ta TopicAdmin) Plan(t partition.Topic, declared partition.TopicConfig, plan Planner) []topics.Change {
	return slices.DeleteFunc(plan(t.Config, declared), func(c topics.Change) bool {
		if t.Config.Matches(c.Settings) { // it only turns a default into a choice
			return !ta.holdsRecords(t)
		}
		return ta.router.View.Mismatch(t, c.Settings) == nil // a resize has replaced the value
	})
}

// Apply makes an automatic change to t, provided that plan still allows it for the topic's current settings.
// If the metadata level cannot store the choice, it changes only the value, and returns a [*PostponedError].
func (ta TopicAdmin) Apply(ctx context.Context, t partition.Topic, change partition.TopicConfig, plan Planner) (changed bool, err error) {
	levelErr := ta.CheckChoicesStorable(ctx, t.Config, change)
	if levelErr == nil {
		return ta.compareAndSet(ctx, t, change, plan)
	}
	if !t.Config.Matches(change) {
		changed, err = ta.compareAndSet(ctx, t, change.WithoutChoices(), plan)
	}
	return changed, cmp.Or[error](err, &PostponedError{levelErr.Error()})
}

func (ta TopicAdmin) compareAndSet(ctx context.Context, t partition.Topic, change partition.TopicConfig, plan Planner) (changed bool, err error) {
	checked := t.Config.EndedHolds(change)
	if err := ta.checkNothingHeld(ctx, t, checked); err != nil {
		return false, err
	}
	edit := func(current partition.Topic) (_ partition.Topic, err error) {
		allowed := ta.Plan(current, change, plan)
		if changed = len(allowed) > 0 && allowed[0].Refusal == ""; !changed {
			return current, nil
		}
		if ended := current.Config.EndedHolds(change); ended != checked && ended != (partition.Limits{}) {
			return current, &PostponedError{"the topic has just returned to its default"}
		}
		current.Config, err = current.Config.With(change)
		return current, err
	}
	if ta.router.IsKafka() {
		err = ta.compareAndAlter(ctx, t, func(current partition.Topic) (bool, error) {
			_, err := edit(current)
			return changed, err
		}, change)
	} else if err = ta.ReplaceConfig(ctx, t, edit); err == nil && changed {
		ta.warnSuspiciousSettings(change)
	}
	return changed && err == nil, err
}

// compareAndAlter is for Apache Kafka, which has no conditional update. It reads the settings just before the change.
func (ta TopicAdmin) compareAndAlter(ctx context.Context, t partition.Topic, allows func(partition.Topic) (bool, error), change partition.TopicConfig) error {
	if err := ta.router.Sync(ctx); err != nil {
		return err
	}
	if current, exists := ta.router.View.TopicByID(t.ID); exists {
		t = current
	}
	if allowed, err := allows(t); err != nil || !allowed {
		return err
	}
	return ta.Alter(ctx, change)
}

// checkNothingHeld returns a [*PostponedError] unless all leaders confirm that the limits delete no unhandled record.
// A denial is returned as such, because the change itself would be denied too.
func (ta TopicAdmin) checkNothingHeld(ctx context.Context, t partition.Topic, limits partition.Limits) error {
	limited, cancel := context.WithTimeout(ctx, heldCheckTimeout)
	defer cancel()
	held, err := ta.CountHeld(limited, t, limits)
	switch {
	case errors.Is(err, partition.Denied):
		return err
	case err != nil:
		return &PostponedError{fmt.Sprintf("the brokers cannot tell whether the change would delete unhandled records: %v", err)}
	case held.Records > 0:
		return &PostponedError{fmt.Sprintf("the change would delete %v", held)}
	}
	return nil
}
