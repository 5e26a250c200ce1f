package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/partition"
)

// checkKeyHistorySupported returns an error that matches Unsupported if cfg has KeyHistory and the
// cluster cannot store it. It must precede each request with cfg, because a controller of an earlier
// release would skip the setting and report success.
func (r *Router) checkKeyHistorySupported(ctx context.Context, cfg partition.TopicConfig) error {
	if !cfg.KeyHistory || r.MetadataLevel() >= partition.LevelOfKeyHistory {
		return nil
	}
	if err := r.Sync(ctx); err != nil {
		return err
	}
	if r.IsKafka() {
		return responseError(partition.Unsupported, "Apache Kafka has no KeyHistory; use Samsa brokers, or a topic without it")
	}
	if err := r.WaitUntil(ctx, func() bool { return !r.mayAwaitFirstLevel() }); err != nil {
		return fmt.Errorf("KeyHistory needs a metadata level that a new cluster gets once all its brokers run: %w", err)
	}
	if r.MetadataLevel() < partition.LevelOfKeyHistory {
		return responseError(partition.Unsupported, "KeyHistory needs a newer metadata level: "+upgrade.Remedy)
	}
	return nil
}

// mayAwaitFirstLevel reports whether the cluster may be new, with brokers that are still starting. Its
// metadata level then rises no later than with the entry that unfences the last of them.
func (r *Router) mayAwaitFirstLevel() bool {
	starting := slices.ContainsFunc(r.View.Brokers(), func(b partition.Broker) bool { return b.Fenced })
	for _, id := range r.View.Voters() {
		if b, registered := r.View.Broker(id); !registered || b.Fenced {
			starting = true
		}
	}
	return starting && r.MetadataLevel() <= upgrade.LastQuickLevel
}

// CheckKeyHistoryChange returns an error if change turns on KeyHistory, and either the cluster does
// not support that or t has had a record. The controller cannot check the latter.
func (r *Router) CheckKeyHistoryChange(ctx context.Context, t partition.Topic, change partition.TopicConfig) error {
	if !change.KeyHistory || t.Config.KeyHistory {
		return nil
	}
	if err := r.checkKeyHistorySupported(ctx, change); err != nil {
		return err
	}
	unused, err := r.IsUnused(ctx, t)
	if unused || err != nil {
		return err
	}
	// The records may be those of another client that has just made the same change.
	if err := r.Sync(ctx); err != nil {
		return err
	}
	if latest, _ := r.View.TopicByID(t.ID); latest.Config.KeyHistory {
		return nil
	}
	return responseError(partition.InvalidTopic, "it has had records, so KeyHistory cannot be turned on; copy them to a new topic that has the setting")
}
