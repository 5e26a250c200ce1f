package consume

import (
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/chans"
)

// subscription is the set of topics that Config.Topics currently stands for. It is guarded by the
// consumer's mu.
type subscription struct {
	pending bool          // the patterns have not been resolved yet, so the consumer must not join
	names   []string      // replaced as a whole
	changed chan struct{} // capacity 1; wakes watchTopics
}

func newSubscription(cfg Config) subscription {
	if cfg.Matcher != nil {
		return subscription{pending: true, changed: make(chan struct{}, 1)}
	}
	return subscription{names: cfg.Topics}
}

// subscribe replaces the subscription. The first call makes the consumer join its group.
func (c *Consumer) subscribe(names []string) {
	c.mu.Lock()
	c.subscription.names = names
	c.mu.Unlock()
	if c.membership.session != nil {
		c.stepGroupSession(group.Subscribe{Topics: names})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscription.pending = false
	chans.Notify(c.subscription.changed)
	chans.Notify(c.checkAllPartitions)
}

func (c *Consumer) subscribedTopics() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subscription.names
}

// dropUnmatchedPartitions stops a consumer without a group from reading topics that are not among
// the sorted names. It forgets the partitions of a deleted topic. Those of a forbidden topic keep
// their positions, because the permission may return. The caller must hold mu.
func (c *Consumer) dropUnmatchedPartitions(names []string) {
	var deleted []*partitionState
	for _, p := range c.partitions {
		_, matched := slices.BinarySearch(names, p.name.Topic)
		if p.revoking = !matched; matched {
			continue
		}
		if topics, _ := c.cluster.Topics([]string{p.name.Topic}); topics[0].ID != p.id.Topic {
			deleted = append(deleted, p)
		}
	}
	c.removePartitions(deleted)
}
