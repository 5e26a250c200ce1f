package service

import (
	"context"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/keystate"
)

// isSafeWhileUnused reports whether a refused change may be applied to a topic that has never had a record, which a
// reader may have created without knowing the sender's settings. A limit is lowered only from its default, so that
// of two declared values the higher one wins in any order.
func isSafeWhileUnused(c topics.Change, stored samsa.TopicConfig, role topics.Role, isKafka bool) bool {
	if role != topics.Application { // the settings are those of its owner
		return role == topics.Cron && c.Field != "Partitions" && isSafeWhileUnused(c, stored, topics.Application, isKafka)
	}
	if c.Field == "Partitions" {
		return c.Settings.Partitions > stored.Partitions && !stored.KeyHistory
	}
	if stored.Retention == 0 { // a client of Kafka sees zeros if it may not read the settings
		return false
	}
	switch c.Field {
	case "LogAppendTime":
		return true
	case "Retention":
		return stored.HasDefaultRetention()
	case "RetentionBytes":
		return stored.Defaults.RetentionBytes != 0
	case "TombstoneRetention": // Kafka reports its default as a value
		return stored.TombstoneRetention == 0 || (isKafka && stored.TombstoneRetention == partition.DefaultTombstoneRetention)
	case "MaxTimestampAge":
		return stored.MaxTimestampAge == 0
	case "MaxTimestampAhead":
		return stored.MaxTimestampAhead == 0
	}
	return false
}

// planForTopic is [topics.PlanChanges] without the refusals that an unused topic does not need. It also returns the
// topic that the changes refer to, and the planner that repeats the decision for newer settings.
func (a *App) planForTopic(ctx context.Context, stored partition.Topic, declared samsa.TopicConfig) (partition.Topic, []topics.Change, cluster.Planner) {
	router := unexported.Router(a.client)
	_, role := topics.Classify(stored.Config, func(name string) bool { _, exists := router.View.Topic(name); return exists })
	needsUnused := func(c topics.Change, stored samsa.TopicConfig) bool {
		return c.Refusal != "" && isSafeWhileUnused(c, stored, role, router.IsKafka())
	}
	changes := router.TopicAdmin().Plan(stored, declared, topics.PlanChanges)
	if !slices.ContainsFunc(changes, func(c topics.Change) bool { return needsUnused(c, stored.Config) }) {
		return stored, changes, topics.PlanChanges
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
	plan := func(stored, declared samsa.TopicConfig) []topics.Change {
		changes := topics.PlanChanges(stored, declared)
		for i := range changes {
			switch c := &changes[i]; {
			case !needsUnused(*c, stored):
			case err != nil:
				c.Refusal = "the topic may have records: " + err.Error()
			case !unused:
			case c.Field == "Partitions" && claimErr != nil:
				c.Refusal = claimErr.Error()
			default:
				c.Refusal = ""
			}
		}
		return changes
	}
	return stored, router.TopicAdmin().Plan(stored, declared, plan), plan
}
