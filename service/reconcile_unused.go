package service

import (
	"context"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// isSafeWhileUnused reports whether a refused change may be applied to a topic that has never had a record, which a
// reader may have created without knowing the sender's settings. A limit is lowered only from its default, so that
// of two declared values the higher one wins in any order.
func isSafeWhileUnused(c topics.Change, stored samsa.TopicConfig, role topics.Role) bool {
	if role != topics.Application { // the settings are those of its owner
		return role == topics.Cron && c.Field != "Partitions" && isSafeWhileUnused(c, stored, topics.Application)
	}
	if c.Field == "Partitions" {
		return c.Settings.Partitions > stored.Partitions && !stored.KeyHistory
	}
	if stored.Retention == 0 { // a client of Kafka sees zeros if it may not read the settings
		return false
	}
	defaults := samsa.TopicConfig{}.WithDefaults(1, false)
	switch c.Field {
	case "Compact", "LogAppendTime":
		return true
	case "CompactAndDelete":
		return !stored.Compact
	case "Retention":
		return stored.Retention == defaults.Retention
	case "RetentionBytes":
		return stored.RetentionBytes == defaults.RetentionBytes || stored.RetentionBytes == samsa.TopicConfig{}.WithDefaults(1, true).RetentionBytes
	case "TombstoneRetention":
		return stored.Matches(samsa.TopicConfig{TombstoneRetention: partition.DefaultTombstoneRetention})
	case "MaxTimestampAge":
		return stored.Matches(samsa.TopicConfig{MaxTimestampAge: -1})
	case "MaxTimestampAhead":
		return stored.Matches(samsa.TopicConfig{MaxTimestampAhead: partition.MaxAhead})
	}
	return false
}

// planForTopic is [topics.PlanChanges] without the refusals that an unused topic does not need. It also returns the
// topic that the changes refer to.
func (a *App) planForTopic(ctx context.Context, stored partition.Topic, declared samsa.TopicConfig) (partition.Topic, []topics.Change) {
	router := unexported.Router(a.client)
	_, role := topics.Classify(stored.Config, func(name string) bool { _, exists := router.View.Topic(name); return exists })
	needsUnused := func(c topics.Change) bool { return c.Refusal != "" && isSafeWhileUnused(c, stored.Config, role) }
	if changes := topics.PlanChanges(stored.Config, declared); !slices.ContainsFunc(changes, needsUnused) {
		return stored, topics.PlanChanges(stored.Config, topics.WithoutCompaction(stored.Config, declared))
	}

	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	var claimErr error
	if declared.Partitions > len(stored.Partitions) {
		claimErr = keystate.CheckUnclaimed(ctx, a.client, declared.Name)
	}
	unused, err := router.TopicAdmin().IsUnused(ctx, stored)
	if err == nil {
		// The first records may be those of another instance that has just made these changes. This one must
		// then send with the new number of partitions too.
		err = router.Sync(ctx)
	}
	if current, exists := router.View.TopicByID(stored.ID); exists {
		if unused && err == nil && len(current.Partitions) > len(stored.Partitions) {
			unused, err = router.TopicAdmin().IsUnused(ctx, current)
		}
		stored = current
	}
	if err != nil || !unused {
		declared = topics.WithoutCompaction(stored.Config, declared)
	}
	changes := topics.PlanChanges(stored.Config, declared)
	for i := range changes {
		switch c := &changes[i]; {
		case !needsUnused(*c):
		case err != nil:
			c.Refusal = "the topic may have records: " + err.Error()
		case !unused:
		case c.Field == "Partitions" && claimErr != nil:
			c.Refusal = claimErr.Error()
		default:
			c.Refusal = ""
		}
	}
	return stored, changes
}
