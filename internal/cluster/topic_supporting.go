package cluster

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// EnsureSupporting creates one of Samsa's own topics, with [TopicAdmin.FollowSources] for the topics that sources
// names or matches. cfg comes from [topics.Role.Settings].
//
// It accepts an existing topic with any settings, also if the client may not create topics. The exception is a role
// with [topics.Role.NeedsClaim], for which it always sends the request, and returns the controller's refusal.
func (ta TopicAdmin) EnsureSupporting(ctx context.Context, role topics.Role, cfg partition.TopicConfig, sources ...string) error {
	if _, exists := ta.router.View.Topic(cfg.Name); exists && !role.NeedsClaim() {
		return nil
	}
	if (role.OfHandlers() || role.OfScheduler()) && !ta.router.IsKafka() { // Kafka removes no topics, and keeps its own segment size
		cfg = topics.Sign(cfg)
	}
	// Until a group has both of its dead-letter topics, a pattern may match the other one.
	group, _ := topics.ParseName(cfg.Name)
	matched := slices.DeleteFunc(ta.ReplicationSources(sources...), func(c partition.TopicConfig) bool {
		owner, _ := topics.ParseName(c.Name)
		return owner == group && !slices.Contains(sources, c.Name)
	})
	err := ta.CreateUserTopic(ctx, ta.FollowSources(cfg, matched))
	if !role.NeedsClaim() && (errors.Is(err, partition.TopicExists) || errors.Is(err, partition.Denied)) {
		if _, findErr := ta.router.Find(ctx, cfg.Name); findErr == nil { // the cached metadata was behind
			return nil
		}
	}
	return err
}

// FollowSources returns the configuration of a supporting topic with the replication and the key hash
// of its sources. If their hashes differ, or the topic exists, the hash in cfg stays.
func (ta TopicAdmin) FollowSources(cfg partition.TopicConfig, sources []partition.TopicConfig) partition.TopicConfig {
	cfg = topics.WithReplicationOf(cfg, sources)
	if ta.router.IsKafka() { // Kafka stores no hash, so the transport decides
		cfg.KeyHash = 0
		return cfg
	}
	_, exists := ta.router.View.Topic(cfg.Name)
	differs := func(s partition.TopicConfig) bool { return s.KeyHash != sources[0].KeyHash }
	if !exists && len(sources) > 0 && !slices.ContainsFunc(sources, differs) {
		cfg = cfg.WithKeyHashOf(sources[0])
	}
	return cfg
}
