package control

import (
	"cmp"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A broker that was restored from a snapshot looks like one that crashed, so it keeps its place in
// the ELR although it lacks committed records. A restarted broker can lead only by way of the ELR.
// So the controller compares the replicas' logs before it elects from there (rules C19 and C20).

// needsBallot reports whether next, the result of c, elects a member of the ELR whose log should be
// compared first. A leader that discards its copy is replaced at once, as rule C14 requires.
func needsBallot(s *partition.State, c partition.Change, next *partition.State) bool {
	fromELR := next.Leader != partition.NoBroker && !slices.Contains(c.ISR, next.Leader)
	return fromELR && len(next.Replicas) > 1 && !slices.Contains(c.Discard, s.Leader)
}

// electFromELR advances the election for a partition with an empty ISR and an active member of the
// ELR.
func (p *plan) electFromELR(id partition.ID, s *partition.State) {
	b := p.c.ballots[id]
	if b == nil || !b.forELR() || b.epoch != s.PartitionEpoch {
		b = newBallot(s, s.Replicas)
		b.deadline = p.now.Add(p.c.cfg.Session)
		p.c.ballots[id] = b
	}
	if p.dropIncomplete(id, s, b) || p.now.Before(b.deadline) && p.awaitsVotes(s, b) {
		return
	}
	var best *vote
	for i := range b.votes { // in order of preference
		v := &b.votes[i]
		if slices.Contains(s.ELR, v.broker) && p.active(v.broker) && (best == nil || p.compareCandidates(v, best) > 0) {
			best = v
		}
	}
	next, added := s.Change(partition.Change{MinISR: p.minISR(id), Active: p.active, Prefer: best.broker})
	p.changePartition(id, next, added)
}

// awaitsVotes reports whether a member of the ELR has yet to respond. If there is only one member,
// the other replicas are the only witnesses, so they are awaited too.
func (p *plan) awaitsVotes(s *partition.State, b *ballot) bool {
	return slices.ContainsFunc(b.votes, func(v vote) bool {
		return (len(s.ELR) == 1 || slices.Contains(s.ELR, v.broker)) && !p.responded(&v)
	})
}

// responded reports whether v holds the response of its broker's current, active incarnation.
func (p *plan) responded(v *vote) bool {
	b, _ := p.c.table.Broker(v.broker)
	return v.cast && v.epoch == b.Epoch && p.active(v.broker)
}

// compareCandidates is positive if a is the better leader.
func (p *plan) compareCandidates(a, b *vote) int {
	usable := func(v *vote) bool { return p.responded(v) && !v.end.Unusable }
	logs := compareBools(usable(a), usable(b))
	if usable(a) && usable(b) {
		logs = cmp.Or(compareLogs(a.end, b.end), compareBools(!a.end.Damaged, !b.end.Damaged))
	}
	return cmp.Or(logs, compareBools(p.roomy(a.broker), p.roomy(b.broker)))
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
func (p *plan) dropIncomplete(id partition.ID, s *partition.State, b *ballot) bool {
	var committed log.Offset
	for _, v := range b.votes {
		if v.end.CommittedIn >= s.LossyEpoch {
			committed = max(committed, v.end.Committed)
		}
	}
	for i := range b.votes {
		v := &b.votes[i]
		if !slices.Contains(s.ELR, v.broker) || !p.responded(v) || v.end.Unusable || v.end.End >= committed {
			continue
		}
		if v.end.RoleEpoch != s.Epoch {
			v.cast = false // it may have fetched from a deposed leader since, so it is asked again
			continue
		}
		next, _ := s.Change(partition.Change{MinISR: p.minISR(id), Suspect: []partition.BrokerID{v.broker}})
		if len(next.ELR) == 0 { // any replica may have the longest log now, so rule C3 must ask all
			next.LastKnownELR = those(slices.Sorted(slices.Values(next.Replicas)), func(r partition.BrokerID) bool {
				return slices.Contains(next.LastKnownELR, r) || !slices.Contains(next.Adding(), r)
			})
		}
		p.changePartition(id, next, nil)
		p.tell(Event{Kind: ReplicaIncomplete, Broker: v.broker, Partition: id})
		return true
	}
	return false
}

// expireBallots schedules the elections that have waited long enough for absent replicas.
func (c *Controller) expireBallots(now time.Time) {
	for id, b := range c.ballots {
		if b.forELR() && !now.Before(b.deadline) {
			c.soil(id)
		}
	}
}
