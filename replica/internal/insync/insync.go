// Package insync decides, from the metadata alone, whether a broker's replicas are in sync, and
// whether a broker should wait for another replica before it stops. It does no I/O and reads no
// clock.
package insync

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// gracePeriod is how long a replica may be out of the ISR before a broker that was in sync stops
// counting as in sync. A burst of writes can shrink ISRs on all brokers at once, and must not take
// them all out of service.
const gracePeriod = 10 * time.Second

// A Tracker follows the ISR membership of one broker's replicas. The grace period applies only
// after a check at which the broker was in sync, and until a check at which it was not. It
// therefore never applies to a broker that is catching up after a restart.
//
// A Tracker is not safe for concurrent use.
type Tracker struct {
	self partition.BrokerID
	// graceEnds has an entry for each replica outside the ISR. The map is nil while the grace period
	// does not apply.
	graceEnds map[partition.ID]time.Time
}

// NewTracker returns the tracker of a broker that has just started.
func NewTracker(self partition.BrokerID) *Tracker { return &Tracker{self: self} }

// Reset withdraws the grace period. The caller must call it when a snapshot replaces the table.
func (k *Tracker) Reset() { k.graceEnds = nil }

// Applied records the partitions that a metadata entry has changed.
func (k *Tracker) Applied(now time.Time, t *partition.Table, changed []partition.ID) {
	if k.graceEnds == nil {
		return
	}
	if !canJoinISR(t, k.self) {
		k.Reset() // this is no brief lag
		return
	}
	for _, id := range changed {
		if !outOfISR(t, id, k.self) {
			delete(k.graceEnds, id)
		} else if _, known := k.graceEnds[id]; !known {
			k.graceEnds[id] = now.Add(gracePeriod)
		}
	}
}

// Check returns the partitions whose replicas must catch up before the broker is in sync, ordered
// by topic name and partition number.
func (k *Tracker) Check(now time.Time, t *partition.Table) []partition.ID {
	if k.graceEnds != nil && !k.graceExpired(now, t) {
		return nil
	}
	var lagging []partition.ID
	graceEnds := make(map[partition.ID]time.Time)
	for id := range t.All() {
		if mustCatchUp(t, id, k.self) {
			lagging = append(lagging, id)
		} else if outOfISR(t, id, k.self) {
			graceEnds[id] = time.Time{} // it was not in sync, so it gets no grace once it has a leader
		}
	}
	if k.graceEnds = nil; len(lagging) == 0 {
		k.graceEnds = graceEnds
	}
	return lagging
}

func (k *Tracker) graceExpired(now time.Time, t *partition.Table) bool {
	for id, end := range k.graceEnds {
		if mustCatchUp(t, id, k.self) && !now.Before(end) {
			return true
		}
	}
	return false
}

// AwaitedPartition returns a partition for which a broker should delay its shutdown: without the
// broker it has fewer than MinISR in-sync replicas, and enough running replicas are catching up to
// change that. It returns false if there is none, or if waiting would not help.
func AwaitedPartition(t *partition.Table, self partition.BrokerID) (partition.ID, bool) {
	for id, s := range t.All() {
		if !slices.Contains(s.ISR, self) {
			continue
		}
		missing := t.MinISR(id) - (len(s.ISR) - 1)
		if missing <= 0 {
			continue
		}
		for _, b := range s.Replicas {
			if mustCatchUp(t, id, b) && canJoinISR(t, b) {
				missing--
			}
		}
		if missing <= 0 {
			return id, true
		}
	}
	return partition.ID{}, false
}

// IsInitialCopy reports whether a reassignment is adding the broker's replica, which has not joined
// the ISR yet. The partition does not depend on such a copy, because it keeps all its original replicas
// meanwhile. That excludes the missing replicas of the offsets topic, which the controller creates with
// too few while brokers are down, and completes by a reassignment.
func IsInitialCopy(topic string, s *partition.State, b partition.BrokerID) bool {
	if topic == topics.Offsets && len(s.ISR) < len(s.Target) {
		return false
	}
	return s.Target != nil && !slices.Contains(s.Origin, b) && !slices.Contains(s.ISR, b) && !slices.Contains(s.ELR, b)
}

// outOfISR reports whether the broker has a replica that the partition's fault tolerance counts on,
// and that is not in sync.
func outOfISR(t *partition.Table, id partition.ID, b partition.BrokerID) bool {
	s, ok := t.Partition(id)
	if !ok || !slices.Contains(s.Replicas, b) || slices.Contains(s.ISR, b) {
		return false
	}
	topic, _ := t.TopicByID(id.Topic)
	return !IsInitialCopy(topic.Config.Name, s, b)
}

// mustCatchUp is like outOfISR, but excludes a partition without a leader. No replica can catch up
// with it, and stopping another broker does not make it less available.
func mustCatchUp(t *partition.Table, id partition.ID, b partition.BrokerID) bool {
	s, ok := t.Partition(id)
	return ok && s.Leader != partition.NoBroker && outOfISR(t, id, b)
}

// canJoinISR reports whether the controller would admit the broker to an ISR.
func canJoinISR(t *partition.Table, id partition.BrokerID) bool {
	b, ok := t.Broker(id)
	return ok && !b.Fenced && !b.Stopping && !b.Full
}
