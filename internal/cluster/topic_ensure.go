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

// Ensure is like [TopicAdmin.CreateIfAbsent], but applies [TopicAdmin.EnsureCompacted] and [topics.PlanRaises]
// to an existing topic. It fails if it cannot make a change that keeps records, unless that is only postponed.
// It logs any other failure.
func (ta TopicAdmin) Ensure(ctx context.Context, cfg partition.TopicConfig) error {
	existed, err := ta.createIfAbsent(ctx, cfg)
	if err != nil || !existed {
		return err
	}
	if _, visible := ta.router.visibleTopic(cfg.Name); !visible {
		return ta.checkHiddenLimits(ctx, cfg)
	}
	if changed, err := ta.EnsureCompacted(ctx, cfg); err != nil {
		return WrapError("ensure topic", err)
	} else if changed {
		ta.router.Logger.Info("topic setting changed", "topic", cfg.Name, "setting", "Compact", "value", true)
	}
	t, _ := ta.router.visibleTopic(cfg.Name)
	for _, c := range ta.Plan(t, cfg, topics.PlanRaises) {
		if postponed, err := ta.raiseLimit(ctx, t, c); err != nil {
			return err
		} else if postponed { // the warning below would advise AlterTopic, which deletes the held records
			cfg = withoutLimit(cfg, c.Field)
		}
	}
	ta.warnOfDifferences(cfg)
	return nil
}

func withoutLimit(cfg partition.TopicConfig, field string) partition.TopicConfig {
	switch field {
	case "Retention":
		cfg.Retention = 0
	case "RetentionBytes":
		cfg.RetentionBytes = 0
	case "TombstoneRetention":
		cfg.TombstoneRetention = 0
	}
	return cfg
}

// raiseLimit applies a change. Unless it keeps records, only the end of ctx is an error.
func (ta TopicAdmin) raiseLimit(ctx context.Context, t partition.Topic, c topics.Change) (postponed bool, _ error) {
	limited, required := ctx, c.KeepsRecords(t.Config)
	if !required {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, optionalRaiseTimeout)
		defer cancel()
	}
	changed, err := ta.Apply(limited, t, c.Settings, topics.PlanRaises)
	if changed {
		ta.router.Logger.Info("topic setting changed", "topic", c.Settings.Name, "setting", c.Field, "value", c.Value)
	}
	_, postponed = errors.AsType[*PostponedError](err)
	switch {
	case err == nil:
	case postponed && ctx.Err() != nil:
		return false, notRaisedError(c, context.Cause(ctx))
	case postponed:
		ta.router.Logger.Warn("topic setting postponed", "topic", c.Settings.Name, "setting", c.Field, "value", c.Value, "reason", err,
			"remedy", "call EnsureTopic again later")
	case required || ctx.Err() != nil:
		return false, notRaisedError(c, err)
	default:
		ta.router.Logger.Warn("topic setting not raised", "topic", c.Settings.Name, "setting", c.Field, "error", err)
	}
	return postponed, nil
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
		} else {
			ta.router.Logger.Warn("topic may lack its compaction; the client may not read its settings", "topic", cfg.Name,
				"remedy", "check it with `samsa topic show`")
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
	if err := cfg.CheckNoUseDefault(); err != nil {
		return false, WrapError(fmt.Sprintf("create topic %q", cfg.Name), err)
	}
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
