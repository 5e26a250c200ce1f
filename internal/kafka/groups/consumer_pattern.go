package groups

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// Each member evaluates its pattern at its own heartbeat, so the first one to match a new topic is
// briefly its only subscriber and is assigned all of it. If its client learned of that, it would
// start to consume partitions that it must revoke a moment later. A new match is therefore withheld
// from the client until the other members have had time to match it too.
const (
	newMatchDelay    = 2 * heartbeatInterval // since the latest match, so that topics created together arrive together
	maxNewMatchDelay = 5 * heartbeatInterval // since the first, in case topics are created all the time
)

// withheldTopics holds the new topics that a member subscribes to, but whose partitions its client
// must not be sent yet.
type withheldTopics struct {
	names       map[string]bool
	first, last time.Time // when the first and the latest were added
}

func (w *withheldTopics) add(now time.Time, name string) {
	if w.names == nil {
		w.names, w.first = map[string]bool{}, now
	}
	w.names[name], w.last = true, now
}

// expire releases all topics if their delay has passed.
func (w *withheldTopics) expire(now time.Time) {
	if now.Sub(w.last) >= newMatchDelay || now.Sub(w.first) >= maxNewMatchDelay {
		w.names = nil
	}
}

// withholdNewMatches takes the topics that match the member's unchanged pattern, and withholds those
// that it does not subscribe to yet, unless no other member could match them.
func (m *memberProxy) withholdNewMatches(topics []string) {
	m.mu.Lock()
	added := slices.DeleteFunc(slices.Clone(topics), func(name string) bool {
		_, subscribed := slices.BinarySearch(m.subscribedTopics, name)
		return subscribed
	})
	m.mu.Unlock()
	if len(added) == 0 || !m.hasPeerWithPattern() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range added {
		m.consumer.withheld.add(time.Now(), name)
	}
}

// hasPeerWithPattern reports whether another member of the group subscribes to a pattern. It checks
// only this listener, because FindCoordinator directs all of a group's clients to the same one.
func (m *memberProxy) hasPeerWithPattern() bool {
	m.mgr.mu.Lock()
	members := slices.Collect(maps.Values(m.mgr.members))
	m.mgr.mu.Unlock()
	return slices.ContainsFunc(members, func(peer *memberProxy) bool {
		if peer == m || peer.groupID != m.groupID {
			return false
		}
		peer.mu.Lock()
		defer peer.mu.Unlock()
		return peer.consumer.topicPattern != nil
	})
}

// reportedPatterns returns [group.HeartbeatRequest.Patterns]. It omits a pattern that is longer than a name.
func (m *memberProxy) reportedPatterns() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if pattern := m.consumer.topicPattern; pattern != nil && !NameTooLong(pattern.String()) {
		return []string{pattern.String()}
	}
	return nil
}

// consumerAssignment returns clientAssignment without the withheld topics. The caller must hold m.mu.
func (m *memberProxy) consumerAssignment() []partition.ID {
	m.consumer.withheld.expire(time.Now())
	return slices.DeleteFunc(m.clientAssignment(), func(id partition.ID) bool {
		t, _ := m.mgr.router.View.TopicByID(id.Topic)
		return m.consumer.withheld.names[t.Config.Name]
	})
}
