package replica

import "fmt"

// Count returns the number of replicas that use full and incremental fetches, and how many of the
// latter are in the leader's session.
func (s *FetchScheduler[C]) Count() (full, incremental, inSession int) {
	return len(s.full), len(s.incremental), len(s.incremental) - len(s.notInSession)
}

// Check returns an error if one of these invariants is violated. Each replica is in exactly the
// loop that its activity tracker names. An incremental replica is either in the leader's session or
// queued for the next incremental fetch. Every loop that has work is running.
func (s *FetchScheduler[C]) Check() error {
	for _, m := range s.full {
		if m.removed || m.inSession || m.activity.current() != Full {
			return fmt.Errorf("replica: hot partition %v: %+v", m.id, *m)
		}
	}
	queued := make(map[*ScheduledReplica[C]]bool, len(s.notInSession))
	for _, m := range s.notInSession {
		queued[m] = true
	}
	for id, m := range s.incremental {
		if m.removed || m.id != id || m.activity.current() != Incremental || m.inSession == queued[m] {
			return fmt.Errorf("replica: cold partition %v, to be named %t: %+v", id, queued[m], *m)
		}
	}
	if len(queued) > len(s.incremental) || len(queued) != len(s.notInSession) {
		return fmt.Errorf("replica: %d partitions to be named of %d cold ones", len(s.notInSession), len(s.incremental))
	}
	for kind, waiting := range [numFetchKinds]int{len(s.full) + len(s.movingToFull), len(s.incremental), len(s.pendingAcks)} {
		if waiting > 0 && !s.loops[kind].running {
			return fmt.Errorf("replica: %d partitions wait for the %v lane, which rests", waiting, FetchKind(kind))
		}
	}
	return nil
}
