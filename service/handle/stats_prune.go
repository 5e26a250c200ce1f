package handle

import (
	"time"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition/topics"
)

// obsoleteCounterRetention gives a metrics collector the time to read the final values.
const obsoleteCounterRetention = time.Hour

// prune drops the counters of deleted topics, and of stopped groups whose own topics have been removed.
// It returns when it must be called again even if the metadata does not change, or zero. s may be nil.
func (s *Stats) prune(now time.Time, view cluster.View) (next time.Time) {
	if s == nil {
		return next
	}
	exists := func(topic string) bool { _, ok := view.Topic(topic); return ok }
	clusterID := view.Cluster()
	s.mu.Lock()
	defer s.mu.Unlock()
	running := make(map[string]bool)
	for r := range s.runners {
		running[r.cfg.Group] = true
	}
	for key, c := range s.counters {
		switch {
		case c.cluster != clusterID:
			continue
		case exists(key.topic) && (running[key.group] || exists(topics.RequeueTopic(key.group))):
			c.dropAt = time.Time{}
		case c.dropAt.IsZero():
			c.dropAt = now.Add(obsoleteCounterRetention)
		case !now.Before(c.dropAt):
			delete(s.counters, key)
			continue
		}
		next = times.Earlier(next, c.dropAt)
	}
	return next
}
