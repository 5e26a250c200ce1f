package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// optionalRaiseTimeout limits how long a change that keeps no records can delay [Router.EnsureTopic].
const optionalRaiseTimeout = 10 * time.Second

// EnsureTopic is like [Router.CreateIfAbsent], but applies [topics.PlanRaises] to an existing topic.
// It fails if it cannot make a change that keeps records, and only logs any other failure.
func (r *Router) EnsureTopic(ctx context.Context, cfg partition.TopicConfig) error {
	existed, err := r.createIfAbsent(ctx, cfg)
	if err != nil || !existed {
		return err
	}
	t, visible := r.visibleTopic(cfg.Name)
	if !visible {
		return r.checkHiddenLimits(ctx, cfg)
	}
	for _, c := range topics.PlanRaises(t.Config, cfg) {
		if r.View.Mismatch(t, c.Settings) == nil {
			continue // a resize has replaced the value
		}
		if err := r.raiseLimit(ctx, c, c.KeepsRecords(t.Config)); err != nil {
			return err
		}
	}
	r.warnOfDifferences(cfg)
	return nil
}

// raiseLimit applies a change. Unless it is required, only the end of ctx is an error.
func (r *Router) raiseLimit(ctx context.Context, c topics.Change, required bool) error {
	limited := ctx
	if !required {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, optionalRaiseTimeout)
		defer cancel()
	}
	switch err := r.AlterTopic(limited, c.Settings); {
	case err == nil:
		r.Logger.Info("topic setting changed", "topic", c.Settings.Name, "setting", c.Field, "value", c.Value)
	case required || ctx.Err() != nil:
		return notRaisedError(c, err)
	default:
		r.Logger.Warn("topic setting not raised", "topic", c.Settings.Name, "setting", c.Field, "error", err)
	}
	return nil
}

func notRaisedError(c topics.Change, cause error) error {
	return fmt.Errorf("%w; %s must be raised to %v, so alter the topic, or ask for its current settings", cause, c.Field, c.Value)
}

// checkHiddenLimits fails if a topic that the client may neither describe nor alter lacks a limit of cfg
// that keeps more records than the default. A create request is the only way to compare its settings.
func (r *Router) checkHiddenLimits(ctx context.Context, cfg partition.TopicConfig) error {
	_, denial := r.Find(ctx, cfg.Name)
	if !errors.Is(denial, partition.Denied) { // it was deleted, or has become visible
		return r.EnsureTopic(ctx, cfg)
	}
	assumed := partition.TopicConfig{Name: cfg.Name}.WithDefaults(1, false)
	if cfg.Compact || cfg.CompactAndDelete {
		policy := partition.TopicConfig{Name: cfg.Name, Compact: true, CompactAndDelete: cfg.CompactAndDelete}
		if r.CreateTopic(ctx, policy) == nil {
			assumed.Compact, assumed.CompactAndDelete = true, cfg.CompactAndDelete
		}
	}
	for _, c := range topics.PlanRaises(assumed, cfg) {
		if !c.KeepsRecords(assumed) {
			continue
		}
		if err := r.CreateTopic(ctx, c.Settings); errors.Is(err, partition.TopicExists) {
			return notRaisedError(c, WrapError("alter topic", denial))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// CreateIfAbsent is like [Router.CreateUserTopic], but accepts an existing topic with any
// configuration, and sends no create request for it.
func (r *Router) CreateIfAbsent(ctx context.Context, cfg partition.TopicConfig) error {
	existed, err := r.createIfAbsent(ctx, cfg)
	if err == nil && existed {
		r.warnOfDifferences(cfg)
	}
	return err
}

// createIfAbsent also reports whether it has found a topic, whose configuration may differ from cfg.
func (r *Router) createIfAbsent(ctx context.Context, cfg partition.TopicConfig) (existed bool, err error) {
	for {
		_, existed, err = r.lookUpBeforeCreate(ctx, cfg.Name)
		switch {
		case err != nil:
			return false, err
		case existed:
			if err = WrapError(fmt.Sprintf("create topic %q", cfg.Name), r.awaitRestored(ctx, cfg.Name)); err == nil {
				err = r.awaitLeadersServing(ctx, cfg.Name)
			}
		default:
			err = r.CreateTopic(ctx, cfg)
		}
		if errors.Is(err, partition.TopicExists) && r.visibility().everEnforced {
			if _, err := r.Find(ctx, cfg.Name); errors.Is(err, partition.Denied) {
				return true, nil // no lookup will ever show it
			}
		}
		// Another client may have created or deleted the topic since the lookup.
		if !errors.Is(err, partition.TopicExists) && !errors.Is(err, partition.TopicDeleted) {
			return existed, err
		}
		_ = r.Pause(ctx, nil) // if ctx is done, the next lookup reports that
	}
}

func (r *Router) warnOfDifferences(cfg partition.TopicConfig) {
	t, visible := r.visibleTopic(cfg.Name)
	if differs := r.View.Mismatch(t, cfg); visible && differs != nil {
		r.Logger.Warn("existing topic keeps its configuration", "topic", cfg.Name, "difference", differs,
			"remedy", "pass the topic's settings, or change them with Client.AlterTopic")
	}
}
