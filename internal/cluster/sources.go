package cluster

import (
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// TopicConfig returns the configuration of a topic in the cached metadata.
func (r *Router) TopicConfig(name string) (partition.TopicConfig, bool) {
	t, ok := r.View.Topic(name)
	return t.Config, ok
}

// ReplicationSources returns the topics that a subscription to the given names and patterns reads, for
// [topics.WithReplicationOf] and [topics.FindMismatch]. It uses the cached metadata.
//
// It returns none during a resize, which changes one topic after another. A new topic would otherwise
// keep an outdated MinISR, or wait for brokers that are leaving.
func (ta TopicAdmin) ReplicationSources(entries ...string) (sources []partition.TopicConfig) {
	if ta.router.Resize().InProgress() {
		return nil
	}
	exists := func(name string) bool { _, ok := ta.router.View.Topic(name); return ok }
	for _, t := range ta.router.View.Topics() {
		name := t.Config.Name
		if topics.IsInternal(name) || !topics.MatchAny(entries, name) {
			continue
		}
		if _, role := topics.Classify(t.Config, exists); role == topics.Application || slices.Contains(entries, name) {
			sources = append(sources, t.Config)
		}
	}
	return sources
}
