package service

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// alterTimeout limits how long the inspection of a topic, and then its changes, can delay its first use.
const alterTimeout = 10 * time.Second

// The pause before another attempt at a postponed change doubles between these limits.
const (
	firstChangeRetry   = time.Minute
	longestChangeRetry = time.Hour
)

// reconcile gives an existing topic its declared settings, as far as that is safe. It fails only for those on
// which the program's results depend.
func (a *App) reconcile(ctx context.Context, declared samsa.TopicConfig) error {
	if err := a.ensureCompacted(ctx, declared); err != nil {
		return err
	}
	if stored, exists := unexported.Router(a.client).View.Topic(declared.Name); exists {
		a.applySafeChanges(ctx, stored, declared)
	}
	return a.ensureKeyHistory(ctx, declared)
}

func (a *App) ensureCompacted(ctx context.Context, declared samsa.TopicConfig) error {
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	changed, err := unexported.Router(a.client).TopicAdmin().EnsureCompacted(ctx, declared)
	if changed {
		a.logger.Info("topic setting changed", "topic", declared.Name, "setting", "Compact", "value", true)
	}
	return err
}

// applySafeChanges applies each change by itself, so that a refusal of one does not block the others.
func (a *App) applySafeChanges(ctx context.Context, stored partition.Topic, declared samsa.TopicConfig) {
	stored, changes, plan := a.planForTopic(ctx, stored, declared)
	limited, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	for _, c := range changes {
		if c.Refusal != "" {
			a.warnOfKeptSetting(stored, c, c.Refusal)
			continue
		}
		err := a.applyChange(limited, stored, c, plan)
		if _, postponed := errors.AsType[*cluster.PostponedError](err); postponed {
			a.logger.Warn("topic setting postponed", "topic", declared.Name, "setting", c.Field, "value", c.Value, "reason", err,
				"remedy", "none, because the App tries again")
			a.retryPostponed(ctx, declared)
		} else if err != nil {
			a.warnOfKeptSetting(stored, c, err.Error())
		}
	}
}

func (a *App) warnOfKeptSetting(stored partition.Topic, c topics.Change, reason string) {
	var difference any = c.Field + " is the default, which waits for handlers"
	if mismatch := stored.Config.Mismatch(c.Settings); mismatch != nil {
		difference = mismatch
	}
	a.logger.Warn("topic keeps its stored setting", "topic", stored.Config.Name, "difference", difference, "reason", reason,
		"remedy", "change the declaration or the topic")
}

func (a *App) applyChange(ctx context.Context, stored partition.Topic, c topics.Change, plan cluster.Planner) (err error) {
	admin := unexported.Router(a.client).TopicAdmin()
	var changed bool
	if c.Settings.Partitions != 0 {
		err = admin.Grow(ctx, c.Settings.Name, c.Settings.Partitions)
		changed = err == nil
	} else {
		changed, err = admin.Apply(ctx, stored, c.Settings, plan)
	}
	if changed {
		a.logger.Info("topic setting changed", "topic", c.Settings.Name, "setting", c.Field, "value", c.Value)
	}
	return err
}

type postponedKey struct{ topic string }

// retryPostponed keeps trying to replace the default limits of a topic by the declared ones, until that has
// succeeded or is denied.
func (a *App) retryPostponed(ctx context.Context, declared samsa.TopicConfig) {
	start := func(ctx context.Context) (*sync.WaitGroup, error) {
		running := new(sync.WaitGroup)
		running.Go(func() {
			pause := firstChangeRetry
			for sleep.For(ctx, pause) && !a.applyPostponed(ctx, declared) {
				pause = min(2*pause, longestChangeRetry)
			}
		})
		return running, nil
	}
	_, _ = resource(ctx, a, postponedKey{declared.Name}, start, func(running *sync.WaitGroup) error { // fails only if the App stops
		running.Wait()
		return nil
	})
}

// applyPostponed makes one attempt, and reports whether no other is needed.
func (a *App) applyPostponed(ctx context.Context, declared samsa.TopicConfig) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	router := unexported.Router(a.client)
	stored, exists := router.View.Topic(declared.Name)
	if !exists {
		return true
	}
	done = true
	for _, c := range router.TopicAdmin().Plan(stored, declared, topics.PlanRaises) {
		if stored.Config.EndedHolds(c.Settings) == (partition.Limits{}) {
			continue
		}
		if err := a.applyChange(ctx, stored, c, topics.PlanRaises); errors.Is(err, samsa.ErrDenied) {
			a.warnOfKeptSetting(stored, c, err.Error())
		} else if err != nil {
			done = false
		}
	}
	return done
}
