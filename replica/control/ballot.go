package control

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	askTime   = 500 * time.Millisecond // after which a broker is asked again
	doubtTime = 5 * time.Second        // after which one with a damaged copy is asked again
	maxAsk    = 4096                   // partitions in one question
)

// A ballot gathers how far the logs of one partition's last known replicas go. It is held while
// the partition has no leader and an empty ISR. Without a leader nothing
// is written, so the answers stay true as long as the partition's state and the broker's
// incarnation do. Only damage may end: once the records that it hit are deleted, the copy is sound.
type ballot struct {
	epoch partition.PartitionEpoch // of the state that it is held in
	votes []vote                   // one for each of LastKnownELR, or of the operator's candidates
	by    *elect                   // the operator's wish that it is held for; nil: the controller's own

	deadline time.Time // of an election from the ELR, which asks all replicas; otherwise zero
}

func (b *ballot) forELR() bool { return !b.deadline.IsZero() }

type vote struct {
	broker partition.BrokerID
	epoch  partition.BrokerEpoch // of the incarnation that was asked
	asked  time.Time
	cast   bool
	end    LogEnd
}

// doubtful reports whether another answer may be better.
func (v *vote) doubtful() bool { return !v.cast || v.end.Damaged || v.end.Unusable }

// due reports whether it is time to ask, for the first time or again.
func (v *vote) due(now time.Time) bool {
	pause := askTime
	if v.cast {
		pause = doubtTime
	}
	return v.doubtful() && (v.asked.IsZero() || !now.Before(v.asked.Add(pause)))
}

func newBallot(s *partition.State, voters []partition.BrokerID) *ballot {
	b := &ballot{epoch: s.PartitionEpoch}
	for _, id := range voters {
		b.votes = append(b.votes, vote{broker: id})
	}
	return b
}

// winner returns the most complete replica once all are here, have answered in
// their present incarnation, and none is damaged. HW has stood still since
// the first of them left, so that each has every acknowledged record, but for what
// it lost; where two are alike the order of preference decides.
func (b *ballot) winner(p *plan, s *partition.State) (partition.BrokerID, bool) {
	damaged := slices.ContainsFunc(b.votes, func(v vote) bool { return !p.active(v.broker) || v.end.Damaged || v.end.Unusable })
	if damaged || !b.cast(p.c.table) {
		return partition.NoBroker, false
	}
	best := b.best(s)
	if best == nil {
		return partition.NoBroker, false
	}
	return best.broker, true
}

// cast reports whether all have answered, in their present incarnation.
func (b *ballot) cast(t *partition.Table) bool {
	return !slices.ContainsFunc(b.votes, func(v vote) bool {
		now, ok := t.Broker(v.broker)
		return !ok || !v.cast || v.epoch != now.Epoch
	})
}

// best returns the most complete of those that can lead at all; of those that are
// alike the first in order of preference. Nil: there is none.
func (b *ballot) best(s *partition.State) *vote {
	compare := compareLogs
	if b.by != nil { // an empty log may be of a history that was given up
		compare = compareEnds
	}
	var best *vote
	for _, id := range s.Replicas {
		i := slices.IndexFunc(b.votes, func(v vote) bool { return v.broker == id && !v.end.Unusable })
		if i >= 0 && (best == nil || compare(b.votes[i].end, best.end) > 0) {
			best = &b.votes[i]
		}
	}
	return best
}

// compareLogs is positive if a is the more complete log. A log whose records have all expired has no
// last epoch, but everything below its end was committed.
func compareLogs(a, b LogEnd) int {
	if a.LastEpoch == log.NoEpoch || b.LastEpoch == log.NoEpoch {
		return cmp.Or(cmp.Compare(a.End, b.End), compareEnds(a, b))
	}
	return compareEnds(a, b)
}

func compareEnds(a, b LogEnd) int {
	return cmp.Or(cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.End, b.End))
}

// logEnds counts the answers of the incarnation that was asked.
func (c *Controller) logEnds(in LogEnds) {
	if !c.leading || in.Code != partition.OK {
		return
	}
	for _, end := range in.Ends {
		b := c.ballots[end.ID]
		if b == nil {
			continue
		}
		for i := range b.votes {
			v := &b.votes[i]
			if v.broker == in.Broker && v.epoch == in.Epoch && v.doubtful() && !v.asked.IsZero() {
				v.cast, v.end = true, end
				c.soil(end.ID)
			}
		}
	}
}

// ask puts the question to all last known replicas of a partition as soon as every
// one of them is active: before that no answer would help. An election from the ELR
// asks each replica as soon as it is active.
func (c *Controller) ask(now time.Time, out *Output) {
	if len(c.ballots) == 0 {
		return
	}
	questions := make(map[partition.BrokerID][]partition.ID)
	for _, id := range slices.SortedFunc(maps.Keys(c.ballots), partition.ID.Compare) {
		b := c.ballots[id]
		if !b.forELR() && !c.complete(b) {
			continue
		}
		for i := range b.votes {
			v := &b.votes[i]
			broker, _ := c.table.Broker(v.broker)
			if v.epoch != broker.Epoch {
				*v = vote{broker: v.broker, epoch: broker.Epoch}
			}
			if !v.due(now) || !c.active(v.broker) {
				continue
			}
			v.asked = now
			questions[v.broker] = append(questions[v.broker], id)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(questions)) {
		b, _ := c.table.Broker(id)
		for ids := range slices.Chunk(questions[id], maxAsk) {
			out.Ask = append(out.Ask, LogEndsRequest{Broker: id, Epoch: b.Epoch, IDs: ids})
		}
	}
}

// complete says that every voter is there and active.
func (c *Controller) complete(b *ballot) bool {
	return !slices.ContainsFunc(b.votes, func(v vote) bool { return !c.active(v.broker) })
}
