package partition

import (
	"errors"
	"fmt"
	"slices"
)

// A Change holds the controller's desired ISR for a partition, together with its knowledge of the
// brokers. [State.Change] computes the resulting state.
type Change struct {
	// ISR is the desired ISR. Brokers that are not replicas are ignored.
	ISR []BrokerID

	// MinISR is the topic's MinISR. It is capped at the number of replicas.
	MinISR int

	// Active reports whether a broker may be a leader, that is, whether it is registered, unfenced
	// and not stopping. If Active is nil, no broker may.
	Active func(BrokerID) bool

	// Suspect lists replicas that may have lost records. They cannot enter the ELR.
	Suspect []BrokerID

	// Discard lists replicas that are about to discard their logs. They may already have
	// acknowledged records in those logs, so they leave the ISR and ELR and the leader epoch is
	// incremented. As a result, no earlier acknowledgement or ISR proposal counts for the rebuilt
	// replica.
	Discard []BrokerID

	// Replicas, if not nil, immediately replaces the list of replicas. It is in order of
	// preference.
	Replicas []BrokerID

	// Target, if not nil, starts a reassignment to these replicas, replacing any ongoing one. The
	// reassignment completes once the added replicas are in sync.
	Target []BrokerID

	// Prefer is elected if it is eligible, even if the partition already has a leader. NoBroker
	// means no preference.
	Prefer BrokerID

	// Balanced indicates that ISR was chosen by comparing the logs of all members of LastKnownELR,
	// or by an operator. The ELR and LastKnownELR are cleared.
	Balanced bool

	// Unclean indicates that an operator chose ISR, a single replica that may be incomplete. It
	// implies Balanced.
	Unclean bool

	// Recovered indicates that the leader has reported taking over after an unclean election.
	Recovered bool
}

// Change returns the state that results from applying c to s. It also returns the brokers that the
// change adds to the ISR or elects, in ascending order. The change is valid only as long as those
// brokers stay unfenced and keep their broker epochs.
//
// Change first completes a reassignment if possible, then updates the ELR, elects a leader and sets
// the leader epoch. Each step uses the result of the previous one.
//
// Unless c.Prefer is eligible, the current leader stays if it is eligible, and otherwise the first
// eligible replica is elected. A replica is eligible if it is active and in the ISR or, if the ISR
// is empty, in the ELR; a leader from the ELR becomes the only member of the ISR. If no replica is
// eligible, the partition has no leader.
//
// The partition epoch is always incremented. The leader epoch is incremented if the leader changes,
// a replica is removed, or a replica discards its log.
func (s State) Change(c Change) (State, []BrokerID) {
	next := s
	c.ISR, c.Suspect = setDifference(c.ISR, c.Discard), union(c.Suspect, c.Discard)
	if c.Replicas != nil {
		next.Replicas = c.Replicas
	}
	if c.Target != nil {
		next = next.startReassignment(c.Target)
	}
	next = next.completeReassignment(c.ISR, c.MinISR)
	next = next.withISR(c.ISR, c.MinISR, c.Suspect)
	if c.Balanced || c.Unclean {
		next.ELR, next.LastKnownELR = nil, nil
		next.LossyEpoch = s.Epoch + 1
	}
	next.Recovering = c.Unclean || s.Recovering && !c.Recovered
	next = next.electLeader(c.MinISR, c.Prefer, c.Active)
	discards := len(c.Discard) > 0
	if next.Leader != s.Leader || discards || len(setDifference(s.Replicas, next.Replicas)) > 0 {
		next.Epoch++
	}
	return next, next.newISRMembersAndLeader(s)
}

// newISRMembersAndLeader returns the brokers that joined the ISR or became the leader between old
// and s.
func (s State) newISRMembersAndLeader(old State) []BrokerID {
	added := setDifference(s.ISR, old.ISR)
	if s.Leader != NoBroker && s.Leader != old.Leader {
		added = union(added, []BrokerID{s.Leader})
	}
	return added
}

// withISR returns s with the given ISR and the ELR that follows from it. It does not elect a
// leader.
//
// If the ISR has at least MinISR members, the high watermark can advance, so no replica outside the
// ISR is known to be complete. If the ISR is smaller, the high watermark is frozen, so a replica
// that leaves the ISR still holds every committed record (KIP-966).
func (s State) withISR(isr []BrokerID, minISR int, suspect []BrokerID) State {
	next := s
	next.PartitionEpoch++
	next.ISR = intersect(isr, s.Replicas)
	if len(next.ISR) >= s.effectiveMinISR(minISR) {
		next.ELR, next.LastKnownELR = nil, nil
		return next
	}
	last := intersect(union(s.ELR, s.ISR), s.Replicas)
	next.ELR = setDifference(setDifference(last, next.ISR), suspect)
	last = union(last, intersect(s.LastKnownELR, s.Replicas))
	next.LastKnownELR = setDifference(setDifference(last, next.ISR), next.ELR)
	return next
}

// electLeader sets the leader, and the ISR if the leader comes from the ELR.
func (s State) electLeader(minISR int, prefer BrokerID, active func(BrokerID) bool) State {
	candidates := s.ISR
	if len(s.ISR) == 0 {
		candidates = s.ELR
	}
	eligible := func(id BrokerID) bool {
		return id != NoBroker && active != nil && slices.Contains(candidates, id) && active(id)
	}
	switch {
	case eligible(prefer):
		s.Leader = prefer
	case !eligible(s.Leader):
		s.Leader = NoBroker
		if i := slices.IndexFunc(s.Replicas, eligible); i >= 0 {
			s.Leader = s.Replicas[i]
		}
	}
	if s.Leader == NoBroker || len(s.ISR) > 0 {
		return s
	}
	s.ISR = []BrokerID{s.Leader}
	s.ELR = setDifference(s.ELR, s.ISR)
	if s.effectiveMinISR(minISR) <= 1 { // the high watermark can advance again
		s.ELR, s.LastKnownELR = nil, nil
	}
	return s
}

// OnlyReplicaMayBeIncomplete reports whether the partition is leaderless because its only replica may have lost
// records. That replica is re-elected shortly, unless it is damaged.
func (s State) OnlyReplicaMayBeIncomplete() bool {
	return len(s.ISR) == 0 && len(s.ELR) == 0 && len(s.Replicas) == 1
}

// effectiveMinISR returns the topic's MinISR capped at the number of replicas, and at least 1.
func (s State) effectiveMinISR(minISR int) int { return max(1, min(minISR, len(s.Replicas))) }

// withPossiblyIncompleteReplica returns s after broker id has re-registered and may have lost
// records. It does not elect a new leader; the controller does that in a separate record.
func (s State) withPossiblyIncompleteReplica(id BrokerID, minISR int) State {
	next := s.withISR(setDifference(s.ISR, []BrokerID{id}), minISR, []BrokerID{id})
	if next.Leader == id {
		next.Leader = NoBroker
		next.Epoch++
	}
	return next
}

// withMinISR returns s after the topic's MinISR has changed to minISR. The ELR was only valid for
// the old value (KAFKA-16540), so it is cleared. Unless the ISR satisfies the new value, the ELR
// members move to LastKnownELR, whose logs are compared if no other candidate remains. The
// partition epoch is incremented, so that ISR changes from a leader that does not know the new
// value are rejected.
func (s State) withMinISR(minISR int) State {
	next := s
	next.PartitionEpoch++
	next.LastKnownELR = union(s.ELR, s.LastKnownELR)
	next.ELR = nil
	if len(s.ISR) >= s.effectiveMinISR(minISR) {
		next.LastKnownELR = nil
	}
	return next
}

// Validate returns an error that lists every invariant that s violates, or nil. [Table.Apply] uses
// it to decide whether to skip a record, so it must never become stricter: existing metadata logs
// would replay differently.
func (s State) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	seen := make(map[BrokerID]bool, len(s.Replicas))
	for _, id := range s.Replicas {
		if id < 1 {
			bad("Replicas has %d, which is no broker's id", id)
		}
		if seen[id] {
			bad("Replicas has %d twice", id)
		}
		seen[id] = true
	}
	if len(s.Replicas) == 0 {
		bad("Replicas is empty")
	}
	memberOf := make(map[BrokerID]string, len(s.Replicas))
	for _, set := range []struct {
		name string
		ids  []BrokerID
	}{{"ISR", s.ISR}, {"ELR", s.ELR}, {"LastKnownELR", s.LastKnownELR}} {
		for i, id := range set.ids {
			if i > 0 && set.ids[i-1] >= id {
				bad("%s does not rise at %d", set.name, id)
			}
			if !seen[id] {
				bad("%s has %d, which is no replica", set.name, id)
			}
			if other := memberOf[id]; other != "" && other != set.name {
				bad("%d is in %s and in %s", id, other, set.name)
			}
			memberOf[id] = set.name
		}
	}
	if (s.Origin == nil) != (s.Target == nil) || s.Target != nil && len(setDifference(union(s.Origin, s.Target), s.Replicas)) > 0 || hasDuplicates(s.Origin) || hasDuplicates(s.Target) {
		bad("Replicas %v are not those of a reassignment from %v to %v", s.Replicas, s.Origin, s.Target)
	}
	if s.Recovering && len(s.ISR) > 1 {
		bad("ISR has %d members while Recovering", len(s.ISR))
	}
	if s.Leader != NoBroker && !slices.Contains(s.ISR, s.Leader) {
		bad("Leader %d is not in the ISR", s.Leader)
	}
	if s.Epoch < 0 {
		bad("Epoch is %d", s.Epoch)
	}
	if s.LossyEpoch < 0 || s.LossyEpoch-1 > s.Epoch {
		bad("LossyEpoch is %d, Epoch %d", s.LossyEpoch, s.Epoch)
	}
	if s.PartitionEpoch < 0 {
		bad("PartitionEpoch is %d", s.PartitionEpoch)
	}
	if len(errs) > 0 {
		return fmt.Errorf("impossible partition state: %w", errors.Join(errs...))
	}
	return nil
}

// isValidSuccessorOf reports whether s is a valid direct successor of before: the partition epoch
// increases by one, and the leader epoch either increases by one or stays the same with the same
// leader.
func (s State) isValidSuccessorOf(before State) bool {
	if s.PartitionEpoch-1 != before.PartitionEpoch || s.Validate() != nil {
		return false
	}
	return s.Epoch-1 == before.Epoch || s.Epoch == before.Epoch && s.Leader == before.Leader
}
