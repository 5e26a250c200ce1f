package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// optionalRaiseTimeout limits how long a change that keeps no records can delay [TopicAdmin.Ensure].
const optionalRaiseTimeout = 10 * time.Second

// Ensure is like [TopicAdmin.CreateIfAbsent], but applies [topics.PlanRaises] to an existing topic.
// It fails if it cannot make a change that keeps records, and only logs any other failure.
func (ta TopicAdmin) Ensure(ctx context.Context, cfg partition.TopicConfig) error {
	existed, err := ta.createIfAbsent(ctx, cfg)
	if err != nil || !existed {
		return err
	}
	t, visible := ta.router.visibleTopic(cfg.Name)
	if !visible {
		return ta.checkHiddenLimits(ctx, cfg)
	}
	for _, c := range topics.PlanRaises(t.Config, cfg) {
		if ta.router.View.Mismatch(t, c.Settings) == nil {
			continue // a resize has replaced the value
		}
		if err := ta.raiseLimit(ctx, c, c.KeepsRecords(t.Config)); err != nil {
			return err
		}
	}
	ta.warnOfDifferences(cfg)
	return nil
}

// raiseLimit applies a change. Unless it is required, only the end of ctx is an error.
func (ta TopicAdmin) raiseLimit(ctx context.Context, c topics.Change, required bool) error {
	limited := ctx
	if !required {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, optionalRaiseTimeout)
		defer cancel()
	}
	switch err := ta.Alter(limited, c.Settings); {
	case err == nil:
		ta.router.Logger.Info("topic setting changed", "topic", c.Settings.Name, "setting", c.Field, "value", c.Value)
	case required || ctx.Err() != nil:
		return notRaisedError(c, err)
	default:
		ta.router.Logger.Warn("topic setting not raised", "topic", c.Settings.Name, "setting", c.Field, "error", err)
	}
	return nil
}

func notRaisedError(c topics.Change, cause error) error {
	return fmt.Errorf("%w; %s must be raised to %v, so alter the topic, or ask for its current settings", cause, c.Field, c.Value)
}

// checkHiddenLimits fails if a topic that the client may neither describe nor alter lacks a limit of cfg
// that keeps more records than the default. A create request is the only way to compare its settings.
func (ta TopicAdmin) checkHiddenLimits(ctx context.Context, cfg partition.TopicConfig) error {
	_, denial := ta.router.Find(ctx, cfg.Name)
	if !errors.Is(denial, partition.Denied) { // it was deleted, or has become visible
		return ta.Ensure(ctx, cfg)
	}
	assumed := partition.TopicConfig{Name: cfg.Name}.WithDefaults(1, false)
	if cfg.Compact || cfg.CompactAndDelete {
		policy := partition.TopicConfig{Name: cfg.Name, Compact: true, CompactAndDelete: cfg.CompactAndDelete}
		if ta.CreateTopic(ctx, policy) == nil {
			assumed.Compact, assumed.CompactAndDelete = true, cfg.CompactAndDelete
		}
	}
	for _, c := range topics.PlanRaises(assumed, cfg) {
		if !c.KeepsRecords(assumed) {
			continue
		}
		if err := ta.CreateTopic(ctx, c.Settings); errors.Is(err, partition.TopicExists) {
			return notRaisedError(c, WrapError("alter topic", denial))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// CreateIfAbsent is like [TopicAdmin.CreateUserTopic], but accepts an existing topic with any
// configuration, and sends no create request for it.
func (ta TopicAdmin) CreateIfAbsent(ctx context.Context, cfg partition.TopicConfig) error {
	existed, err := ta.createIfAbsent(ctx, cfg)
	if err == nil && existed {
		ta.warnOfDifferences(cfg)
	}
	return err
}

// createIfAbsent also reports whether it has found a topic, whose configuration may differ from cfg.
func (ta TopicAdmin) createIfAbsent(ctx context.Context, cfg partition.TopicConfig) (existed bool, err error) {
	for {
		_, existed, err = ta.lookUpBeforeCreate(ctx, cfg.Name)
		switch {
		case err != nil:
			return false, err
		case existed:
			if err = WrapError(fmt.Sprintf("create topic %q", cfg.Name), ta.router.awaitRestored(ctx, cfg.Name)); err == nil {
				err = ta.awaitLeadersServing(ctx, cfg.Name)
			}
		default:
			err = ta.CreateTopic(ctx, cfg)
		}
		if errors.Is(err, partition.TopicExists) && ta.router.visibility().everEnforced {
			if _, err := ta.router.Find(ctx, cfg.Name); errors.Is(err, partition.Denied) {
				return true, nil // no lookup will ever show it
			}
		}
		// Another client may have created or deleted the topic since the lookup.
		if !errors.Is(err, partition.TopicExists) && !errors.Is(err, partition.TopicDeleted) {
			return existed, err
		}
		_ = ta.router.Pause(ctx, nil) // if ctx is done, the next lookup reports that
	}
}

func (ta TopicAdmin) warnOfDifferences(cfg partition.TopicConfig) {
	t, visible := ta.router.visibleTopic(cfg.Name)
	if differs := ta.router.View.Mismatch(t, cfg); visible && differs != nil {
		ta.router.Logger.Warn("existing topic keeps its configuration", "topic", cfg.Name, "difference", differs,
			"remedy", "pass the topic's settings, or change them with Client.AlterTopic")
	}
}
