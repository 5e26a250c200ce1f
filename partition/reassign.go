package partition

import "slices"

// A reassignment moves a partition to other replicas without losing records. At first the partition
// has both the old and the new replicas. The new ones catch up and join the ISR like any other
// follower. Once all of them have joined, and enough target replicas are in the ISR, the same
// change removes the old replicas. That change increments the leader epoch, which fences any fetch
// from a removed replica.

// startReassignment returns s with an ongoing reassignment to target. If it replaces an earlier
// reassignment, Origin is preserved, and replicas that the earlier one added but target omits are
// removed on completion like the others.
func (s State) startReassignment(target []BrokerID) State {
	if s.Origin == nil {
		s.Origin = s.Replicas
	}
	s.Target = target
	s.Replicas = slices.Concat(target, slices.DeleteFunc(slices.Clone(s.Replicas), func(id BrokerID) bool {
		return slices.Contains(target, id)
	}))
	return s
}

// completeReassignment completes the ongoing reassignment if isr contains all added replicas and at
// least MinISR target replicas. Otherwise it returns s unchanged.
func (s State) completeReassignment(isr []BrokerID, minISR int) State {
	if s.Target == nil {
		return s
	}
	done := s
	done.Replicas, done.Origin, done.Target = s.Target, nil, nil
	stays := intersect(isr, s.Target)
	if len(stays) < done.effectiveMinISR(minISR) || len(setDifference(s.Adding(), stays)) > 0 {
		return s
	}
	return done
}

// CanCancel reports whether the ongoing reassignment can be reverted immediately, which requires at
// least MinISR of the original replicas to be in the ISR. The state of the added replicas is
// irrelevant.
func (s State) CanCancel(minISR int) bool {
	before := State{Replicas: s.Origin}
	return len(intersect(s.ISR, s.Origin)) >= before.effectiveMinISR(minISR)
}
