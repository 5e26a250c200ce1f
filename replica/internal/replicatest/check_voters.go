package replicatest

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/quorum"
)

// quorumMembers is the committed membership of the quorum. A broker ID appears once for each of its
// directories.
type quorumMembers struct {
	voters, learners []partition.BrokerID
	changedAt        log.Offset // index of the latest change
}

// count returns the number of voters and learners that have the given ID.
func (m quorumMembers) count(id partition.BrokerID) (voters, learners int) {
	for _, v := range m.voters {
		voters += boolToInt(v == id)
	}
	for _, l := range m.learners {
		learners += boolToInt(l == id)
	}
	return voters, learners
}

func brokerIDs(voters []quorum.Voter) (ids []partition.BrokerID) {
	for _, v := range voters {
		ids = append(ids, v.ID)
	}
	return ids
}

// onQuorumEntryCommitted records the membership after one of the quorum's own entries. p is the
// first process to apply the entry.
func (o *invariantChecker) onQuorumEntryCommitted(p *brokerProcess, index log.Offset) {
	st, old := p.quorumEngine.Status(), o.members
	next := quorumMembers{brokerIDs(st.Voters), brokerIDs(st.Learners), index}
	if slices.Equal(old.voters, next.voters) && slices.Equal(old.learners, next.learners) {
		return
	}
	o.members = next
	o.w.logDiagnostic("entry %d: voters %v, learners %v", index, next.voters, next.learners)
	for _, b := range o.w.brokers {
		votersBefore, learnersBefore := old.count(b.id)
		voters, learners := next.count(b.id)
		if voters != votersBefore || learners != learnersBefore {
			b.onMembersChanged()
		}
		o.counts.Promotions += boolToInt(voters > votersBefore)
	}
	o.checkMemberEntitlements()
}

// checkMemberEntitlements checks that only an operator adds a broker ID to the quorum (I37) or
// removes one from it (I38). Either state is allowed while a request is in progress.
func (o *invariantChecker) checkMemberEntitlements() {
	for _, b := range o.w.brokers {
		voters, learners := o.members.count(b.id)
		switch isMember := voters+learners > 0; {
		case b == o.w.voterRequest.broker && !o.w.voterRequest.confirmed:
		case isMember && !b.isEntitledToVote():
			o.w.reportViolation("I37", "broker %d is a member of the quorum, although it was removed or never added", b.id)
		case !isMember && b.isEntitledToVote():
			o.w.reportViolation("I38", "broker %d is no longer a member of the quorum, although nobody removed it", b.id)
		}
	}
}

// isEntitledToVote reports whether the configuration, or else the operator's latest request, makes
// the broker a voter.
func (b *simBroker) isEntitledToVote() bool {
	if r := b.w.voterRequest; r.broker == b {
		return r.add
	}
	return b.mayVote()
}

// checkLearnerIsRegistered checks that a process becomes a learner only if the controller has
// accepted its directory for its broker ID (I39).
func (o *invariantChecker) checkLearnerIsRegistered(p *brokerProcess) {
	if p.quorumEngine.Status().Role == quorum.Learner && !o.registeredDirectories[p.dir.ID()] {
		o.w.reportViolation("I39", "a process with ID %d is a learner, although its directory has never been registered", p.id)
	}
}

// hasVote reports whether the broker's running process is the only member with its ID, and a voter.
func (o *invariantChecker) hasVote(b *simBroker) bool {
	if voters, learners := o.members.count(b.id); voters != 1 || learners != 0 || !o.isRegistered(b) {
		return false
	}
	st := b.p.quorumEngine.Status()
	return (st.Role == quorum.Follower || st.Role == quorum.Leader) && st.Leader != partition.NoBroker && st.Applied >= o.members.changedAt
}

// describeMissingVote names a broker whose role does not match its entitlement (I38), or returns ""
// if there is none.
func (w *World) describeMissingVote() string {
	if r := w.voterRequest; r.broker != nil && !r.confirmed {
		return fmt.Sprintf("the operator's request for voter %d has not completed", r.broker.id)
	}
	for _, b := range w.brokers {
		if b.p == nil {
			return fmt.Sprintf("broker %d is down", b.id)
		}
		st := b.p.quorumEngine.Status()
		observes := st.Role == quorum.Stranger || st.Role == quorum.Observer
		if b.isEntitledToVote() && !w.checker.hasVote(b) || !b.isEntitledToVote() && !observes {
			return fmt.Sprintf("broker %d is a %v, with voters %v and learners %v", b.id, st.Role, w.checker.members.voters, w.checker.members.learners)
		}
	}
	return ""
}
