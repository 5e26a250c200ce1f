package produce

import "time"

// minOutageDuration is how long a partition must refuse a batch to count as unavailable, if the metadata
// does not say so. It exceeds the refusals during a change of leader.
const minOutageDuration = time.Second

// A refusalStreak tracks the consecutive attempts of a batch that failed for another reason than a slow link.
type refusalStreak struct {
	since time.Time // zero if there is no streak
}

// record adds a failed attempt that began at the given time.
func (s *refusalStreak) record(began time.Time, a *sendAttempt) {
	if !a.failedEarly {
		s.since = time.Time{}
	} else if s.since.IsZero() {
		s.since = began
	}
}

func (s *refusalStreak) showsOutage(now time.Time) bool {
	return !s.since.IsZero() && now.Sub(s.since) >= minOutageDuration
}

// isUnavailableInMetadata reports whether the cluster's metadata shows that the partition accepts no
// records.
func (q *partitionQueue) isUnavailableInMetadata() bool {
	return !q.producer.cluster.AcceptsRecords(q.id, q.producer.cfg.Acks)
}
