package replicatest

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/quorum"
)

// This file has the faults and operator actions that concern the voters. None of them may leave the
// quorum without a majority of intact voters (see canLoseVote).

// wipeDiskTwice replaces a broker's disk, and replaces it again at a random step of the restoration
// of its vote.
func (w *World) wipeDiskTwice(f Fault, b *simBroker) {
	if w.wipeDisk(b, false) {
		b.memberChangesUntilWipe = 1 + f.newRand().IntN(3)
	}
}

// onMembersChanged is called when a member with the broker's ID was added, promoted or removed.
func (b *simBroker) onMembersChanged() {
	if b.memberChangesUntilWipe--; b.memberChangesUntilWipe != 0 {
		return
	}
	b.w.schedule(0, nil, noPrecondition, "wipe again", func() {
		if !b.w.faultsEnded {
			b.w.wipeDisk(b, false)
		}
	})
}

// duplicateAddr is the address of the second process that has a broker's ID.
const duplicateAddr = "duplicate"

// startDuplicate runs a second process with a broker's ID for a while, on an empty disk and at
// another address. In half of the cases the first process is paused for long enough to lose its ID.
//
// The duplicate registers, sends heartbeats, votes and may become the controller. It opens no
// replicas, because the checker models one disk per broker ID.
func (w *World) startDuplicate(f Fault, b *simBroker) {
	if w.duplicate != nil && !w.duplicate.decommissioned || !w.canLoseVote(b) {
		return
	}
	b.isVoter = false // the vote may move to the duplicate, and be lost with its disk
	d := &simBroker{w: w, id: b.id, addr: duplicateAddr}
	if w.duplicate != nil {
		d.incarnation = w.duplicate.incarnation
	}
	d.installEmptyDisk()
	w.duplicate = d
	d.boot()
	if f.magnitude < 0.5 {
		b.pausedUntil = w.now + sessionTimeout + f.For/2
	}
	w.schedule(2*sessionTimeout+f.For, nil, noPrecondition, "duplicate ends", d.decommission)
}

// noteDeletionsConfirmedByDuplicate is called when p confirms deletions for a disk that it does not have.
// If the real broker then resumes from a snapshot, it cannot tell that its topics were deleted rather
// than lost, and must keep their replicas.
func (w *World) noteDeletionsConfirmedByDuplicate(p *brokerProcess) {
	deleted := p.metadata.UnconfirmedDeletions(p.id)
	for _, b := range w.brokers {
		for id, m := range b.replicaModels {
			m.mayBeOrphaned = m.mayBeOrphaned || b.id == p.id && deleted[id.Topic]
		}
	}
}

// decommission stops a machine for good.
func (b *simBroker) decommission() {
	b.decommissioned = true
	b.kill(false, nil)
}

// A voterRequest is the operator's latest request to add or remove a voter. All requests of a run
// concern the same broker, whose vote the faults then no longer rely on.
type voterRequest struct {
	broker    *simBroker // nil before the first request
	add       bool
	confirmed bool // the controller has reported that the request is in effect
}

// toggleVoter has an operator remove a broker's vote, or give it one. Sometimes the broker loses its
// disk first, so that the request races with the restoration of its vote.
func (w *World) toggleVoter(f Fault, b *simBroker) {
	r := &w.voterRequest
	switch {
	case r.broker == nil && w.countIntactVoters(b) > w.countPossibleVoters(b)/2:
		b.isVoter = false
		*r = voterRequest{broker: b, add: !slices.Contains(w.config.voters, b.id)}
	case r.confirmed:
		r.add, r.confirmed = !r.add, false
	default:
		return
	}
	var delay time.Duration
	if f.magnitude < 0.6 && w.wipeDisk(r.broker, false) {
		delay = randomDuration(f.newRand(), 0, 6*quorumTickInterval)
	}
	w.schedule(delay, nil, noPrecondition, "voter request", w.sendVoterRequest)
}

// sendVoterRequest passes the operator's request to the quorum's leader, and repeats it until it
// is in effect, as node.Node and its client do.
func (w *World) sendVoterRequest() {
	r, b := &w.voterRequest, w.findController()
	// A leader that has applied every committed entry would pass the read barrier of a real request.
	if b != nil && b.blockedUntil(needsResponsiveDisk) <= w.now && int(b.p.lastAppliedIndex) == len(w.checker.quorumEntries) {
		p, change := b.p, quorum.Change{Remove: r.broker.id}
		if registered, _ := p.metadata.Broker(r.broker.id); r.add {
			change = quorum.Change{Add: quorum.Member{ID: r.broker.id, Directory: registered.Directory, Addr: registered.Addr}}
		}
		p.runQuorumEngine(func() {
			if !r.add && b == r.broker {
				_ = p.quorumEngine.Transfer(partition.NoBroker)
				return
			}
			_, err := p.quorumEngine.ChangeVoters(change)
			r.confirmed = errors.Is(err, quorum.ErrNoChange)
		})
	}
	if r.confirmed {
		w.checker.counts.VoterRequests++
		w.checker.checkMemberEntitlements()
		return
	}
	w.schedule(quorumTickInterval/2, nil, noPrecondition, "voter request", w.sendVoterRequest)
}

// mayVote reports whether the broker has, or may get, a vote.
func (b *simBroker) mayVote() bool {
	return slices.Contains(b.w.config.voters, b.id) || b.w.voterRequest.broker == b
}

// countPossibleVoters returns the largest size that the quorum can have, if it may also include
// extra.
func (w *World) countPossibleVoters(extra *simBroker) (n int) {
	for _, b := range w.brokers {
		n += boolToInt(b.mayVote() || b == extra)
	}
	return n
}

// countIntactVoters returns the number of brokers other than except whose votes can be relied on.
func (w *World) countIntactVoters(except *simBroker) (n int) {
	w.noteRestoredVotes()
	for _, b := range w.brokers {
		n += boolToInt(b != except && b.isVoter && !b.diskCorruptOrRolledBack)
	}
	return n
}

// canLoseVote reports whether a majority of the voters would be intact without the broker.
func (w *World) canLoseVote(b *simBroker) bool {
	return w.countIntactVoters(b) > w.countPossibleVoters(nil)/2 || !b.isVoter
}

// noteRestoredVotes counts a broker as a voter again once it has its vote back, and all other
// voters know that.
func (w *World) noteRestoredVotes() {
	unaware := func(b *simBroker) bool {
		return b.isVoter && (b.p == nil || b.p.lastAppliedIndex < w.checker.members.changedAt)
	}
	if slices.ContainsFunc(w.brokers, unaware) {
		return
	}
	for _, b := range w.brokers {
		hasDuplicate := w.duplicate != nil && w.duplicate.id == b.id && !w.duplicate.decommissioned
		if !b.isVoter && b.mayVote() && b != w.voterRequest.broker && !hasDuplicate && w.checker.hasVote(b) {
			b.isVoter = true
		}
	}
}
