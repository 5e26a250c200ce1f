package control

import (
	"cmp"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A broker that was restored from a snapshot looks like one that crashed, so it stays in the ELR
// although it lacks committed records. A restarted broker can become leader only through the ELR,
// so the controller compares the replicas' logs before it elects from the ELR (rules C19 and C20).

// needsLogComparison reports whether next, the result of c, elects a member of the ELR whose log
// should be compared first. A leader that discards its replica is replaced at once, as rule C14
// requires.
func needsLogComparison(s *partition.State, c partition.Change, next *partition.State) bool {
	fromELR := next.Leader != partition.NoBroker && !slices.Contains(c.ISR, next.Leader)
	return fromELR && len(next.Replicas) > 1 && !slices.Contains(c.Discard, s.Leader)
}

// electFromELR advances the election for a partition with an empty ISR and an active member of the
// ELR.
func (p *plan) electFromELR(id partition.ID, s *partition.State) {
	rec := p.c.recoveries[id]
	if rec == nil || !rec.isELRElection() || rec.epoch != s.PartitionEpoch {
		rec = newUncleanRecovery(s, s.Replicas)
		rec.deadline = p.now.Add(p.c.cfg.Session)
		p.c.recoveries[id] = rec
	}
	if p.dropIncomplete(id, s, rec) || p.now.Before(rec.deadline) && p.awaitsResponses(s, rec) {
		return
	}
	var best *candidate
	for i := range rec.candidates { // in order of leader preference
		cand := &rec.candidates[i]
		if slices.Contains(s.ELR, cand.broker) && p.active(cand.broker) && (best == nil || p.compareCandidates(cand, best) > 0) {
			best = cand
		}
	}
	next, added := s.Change(partition.Change{MinISR: p.minISR(id), Active: p.active, Prefer: best.broker})
	p.changePartition(id, next, added)
}

// awaitsResponses reports whether a member of the ELR has yet to respond. If there is only one
// member, only the other replicas can show that it is incomplete, so they are awaited too.
func (p *plan) awaitsResponses(s *partition.State, rec *uncleanRecovery) bool {
	return slices.ContainsFunc(rec.candidates, func(cand candidate) bool {
		return (len(s.ELR) == 1 || slices.Contains(s.ELR, cand.broker)) && !p.responded(&cand)
	})
}

// responded reports whether cand holds the response of its broker's current, active incarnation.
func (p *plan) responded(cand *candidate) bool {
	b, _ := p.c.table.Broker(cand.broker)
	return cand.responded && cand.epoch == b.Epoch && p.active(cand.broker)
}

// compareCandidates returns a positive number if a is the better leader.
func (p *plan) compareCandidates(a, b *candidate) int {
	usable := func(cand *candidate) bool { return p.responded(cand) && !cand.end.Unusable }
	logs := compareBools(usable(a), usable(b))
	if usable(a) && usable(b) {
		logs = cmp.Or(compareLogs(a.end, b.end), compareBools(!a.end.Damaged, !b.end.Damaged))
	}
	return cmp.Or(logs, compareBools(p.activeWithSpace(a.broker), p.activeWithSpace(b.broker)))
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// dropIncomplete removes a member from the ELR if its log ends below an offset that some replica has
// seen committed. It reports whether it did.
func (p *plan) dropIncomplete(id partition.ID, s *partition.State, rec *uncleanRecovery) bool {
	var committed log.Offset
	for _, cand := range rec.candidates {
		if cand.end.CommittedIn >= s.LossyEpoch {
			committed = max(committed, cand.end.Committed)
		}
	}
	for i := range rec.candidates {
		cand := &rec.candidates[i]
		if !slices.Contains(s.ELR, cand.broker) || !p.responded(cand) || cand.end.Unusable || cand.end.End >= committed {
			continue
		}
		if cand.end.RoleEpoch != s.Epoch {
			cand.responded = false // query again: it may have fetched from a deposed leader since
			continue
		}
		next, _ := s.Change(partition.Change{MinISR: p.minISR(id), Suspect: []partition.BrokerID{cand.broker}})
		if len(next.ELR) == 0 { // any replica may have the longest log, so rule C3 must query all
			next.LastKnownELR = filterBrokers(slices.Sorted(slices.Values(next.Replicas)), func(r partition.BrokerID) bool {
				return slices.Contains(next.LastKnownELR, r) || !slices.Contains(next.Adding(), r)
			})
		}
		p.changePartition(id, next, nil)
		p.addEvent(Event{Kind: ReplicaIncomplete, Broker: cand.broker, Partition: id})
		return true
	}
	return false
}

// expireELRElections marks a partition dirty once its election has waited long enough for absent
// replicas.
func (c *Controller) expireELRElections(now time.Time) {
	for id, rec := range c.recoveries {
		if rec.isELRElection() && !now.Before(rec.deadline) {
			c.markDirty(id)
		}
	}
}
