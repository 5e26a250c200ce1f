package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// An isrProposal is an ISR change that has been sent to the controller and is not resolved yet.
type isrProposal struct {
	req                *AlterISR
	responseLost       bool      // there was no response, so the next Tick resends the request
	mayBeInFlightUntil time.Time // until this time an earlier attempt may still reach the controller
}

// markResponseLost records that the last attempt got no response.
func (p *isrProposal) markResponseLost(now time.Time, lag time.Duration) {
	p.responseLost = true
	p.mayBeInFlightUntil = now.Add(lag)
}

// resendLostISRProposal returns the pending proposal, unchanged, if it got no response. Otherwise
// it returns nil.
func (l *Leader) resendLostISRProposal() *AlterISR {
	if l.pendingISRProposal == nil || !l.pendingISRProposal.responseLost {
		return nil
	}
	l.pendingISRProposal.responseLost = false
	return l.pendingISRProposal.req
}

// maybeProposeISRChange returns a new proposal if the ISR should change and no proposal is in
// flight. The catch-up check, the broker epochs and the request all come from the same follower
// state (KAFKA-15221). An added replica joins the maximal ISR immediately, while a removed one
// stays in it until the controller has agreed. The first proposal after an unclean election also
// reports that the leader has recovered, and is made even if the ISR does not change.
func (l *Leader) maybeProposeISRChange(now time.Time, shrink bool) *AlterISR {
	if l.pendingISRProposal != nil {
		return nil
	}
	var drop []partition.BrokerID
	if shrink {
		drop = l.laggingFollowers(now)
	}
	inNewISR := func(p *followerProgress) bool { return p.inISR && !slices.Contains(drop, p.id) || l.canJoinISR(p, now) }
	same := true
	for i := range l.followers {
		same = same && inNewISR(&l.followers[i]) == l.followers[i].inISR
	}
	if same && !l.state.Recovering {
		return nil // the common case after a fetch
	}
	isr := make([]partition.Member, 0, 1+len(l.followers))
	isr = append(isr, partition.Member{ID: l.self, Epoch: l.selfEpoch})
	for i := range l.followers {
		if p := &l.followers[i]; inNewISR(p) {
			isr = append(isr, p.asISRMember())
		}
	}
	slices.SortFunc(isr, func(a, b partition.Member) int { return int(a.ID) - int(b.ID) })
	if l.lastRejectedProposal != nil && l.lastRejectedProposal.PartitionEpoch == l.state.PartitionEpoch && slices.Equal(l.lastRejectedProposal.ISR, isr) {
		return nil // the controller would reject it again
	}
	req := &AlterISR{
		From: l.self, BrokerEpoch: l.selfEpoch, ID: l.id,
		Epoch: l.state.Epoch, PartitionEpoch: l.state.PartitionEpoch, ISR: isr, Recovered: l.state.Recovering,
	}
	l.pendingISRProposal, l.lastRejectedProposal = &isrProposal{req: req}, nil
	for _, m := range isr {
		if p := l.follower(m.ID); p != nil {
			p.inProposedISR = true
		}
	}
	return req
}

// laggingFollowers returns the ISR members that have lagged for too long and can be removed,
// starting with the one that caught up longest ago. It never shrinks the ISR below MinISR, where
// nothing can be committed and a slow follower is better than none.
func (l *Leader) laggingFollowers(now time.Time) []partition.BrokerID {
	var late []*followerProgress
	members := 1
	for i := range l.followers {
		if p := &l.followers[i]; p.inISR {
			members++
			if l.isLagging(p, now) {
				late = append(late, p)
			}
		}
	}
	slices.SortStableFunc(late, func(a, b *followerProgress) int { return a.caughtUpAt.Compare(b.caughtUpAt) })
	var drop []partition.BrokerID
	for _, p := range late[:min(len(late), max(members-l.effectiveMinISR(), 0))] {
		drop = append(drop, p.id)
	}
	return drop
}

// isLagging reports whether an ISR member has been behind the leader for too long.
func (l *Leader) isLagging(p *followerProgress, now time.Time) bool {
	return p.ackedOffset < l.logEnd && !l.recentlyCaughtUp(p, now)
}

// canJoinISR reports whether a follower may be proposed for the ISR. Reaching the high watermark is
// not enough, because a new leader's high watermark may be out of date (KAFKA-7128). The follower
// must also have caught up with the leader's log start, because clients have been told that the
// records below it are gone.
func (l *Leader) canJoinISR(p *followerProgress, now time.Time) bool {
	if p.labelledBehind {
		return false // after a crash, it would count as damaged although the cluster relies on it
	}
	isEligible := p.eligibleForISR() || l.needsSubstitute(p, now)
	return !p.inISR && isEligible && l.recentlyCaughtUp(p, now) && p.ackedOffset >= max(l.highWatermark, l.epochStartOffset) && p.logStart >= l.firstUndeletedOffset()
}

// needsSubstitute reports whether p is one of the [Substitutes], and is ahead of a lagging member that MinISR needs.
// If that member is out of space, it would otherwise block the commits that free space.
func (l *Leader) needsSubstitute(p *followerProgress, now time.Time) bool {
	if !slices.Contains(l.substitutes, p.id) || !p.hasValidAck() || l.exceedsMinISR() {
		return false
	}
	for i := range l.followers {
		if member := &l.followers[i]; member.inISR && member.ackedOffset < p.ackedOffset && l.isLagging(member, now) {
			return true
		}
	}
	return false
}

// handleProposalResult processes the controller's response to a proposal.
func (l *Leader) handleProposalResult(now time.Time, in ProposalResult) {
	if in.Code == partition.OK {
		if in.State.Epoch == l.state.Epoch && in.State.Leader == l.self { // otherwise the metadata will announce the new epoch
			l.applyPartitionState(now, in.State, in.PartitionEpoch)
		}
		return
	}
	p := l.pendingISRProposal
	if p == nil || p.req.PartitionEpoch != in.PartitionEpoch {
		return // a metadata update has already resolved the proposal
	}
	switch in.Code {
	case partition.IneligibleReplica, partition.NotAttempted:
		// This attempt was rejected, but an earlier one may still arrive at a time when its members
		// are eligible. The proposal stays pending until that is impossible.
		if now.Before(p.mayBeInFlightUntil) {
			p.responseLost = true
			break
		}
		l.clearISRProposal()
		l.lastRejectedProposal = p.req
	case partition.FencedEpoch, partition.StalePartitionEpoch, partition.StaleBroker,
		partition.UnknownTopic, partition.UnknownPartition, partition.NewLeaderElected:
		// An earlier attempt may have been applied, so wait for the metadata to resolve the
		// proposal.
	default: // no response, or one that leaves the outcome open
		p.markResponseLost(now, l.maxLag)
	}
}

// handleMetadata applies newer metadata of the same leader epoch.
func (l *Leader) handleMetadata(now time.Time, in MetadataChanged) {
	if in.State.Epoch != l.state.Epoch {
		return // another Leader handles that epoch
	}
	// The metadata may be older than the response to a proposal, but it is still the latest
	// information on brokers and configuration. A stale MinISR is safe; see hasMinISR.
	l.minISR = in.MinISR
	l.substitutes = in.Substitutes
	l.applyPartitionState(now, in.State, -1)
	l.updatePeers(in.Peers)
}

// applyPartitionState adopts a partition state that the controller has committed, unless the leader
// has a newer one. base is the partition epoch of the proposal that s responds to, or -1 if s comes
// from the metadata.
func (l *Leader) applyPartitionState(now time.Time, s partition.State, base partition.PartitionEpoch) {
	if s.PartitionEpoch < l.state.PartitionEpoch {
		return
	}
	if p := l.pendingISRProposal; p != nil && (s.PartitionEpoch > p.req.PartitionEpoch || base == p.req.PartitionEpoch) {
		l.clearISRProposal() // the proposal was either applied or can no longer be
	}
	if s.PartitionEpoch == l.state.PartitionEpoch {
		return
	}
	if !slices.Equal(s.Replicas, l.state.Replicas) {
		l.followers = buildFollowerProgress(&s, l.self, l.followers, l.logEnd)
	}
	l.state = s
	for i := range l.followers {
		p := &l.followers[i]
		was := p.inISR
		p.inISR = slices.Contains(s.ISR, p.id)
		switch {
		case p.inISR && !was:
			p.resetLagTimers(now, l.logEnd)
		case was && !p.inISR:
			// The follower must catch up again before it can hold back the high watermark.
			p.resetLagTimers(time.Time{}, l.logEnd)
		}
	}
}

// clearISRProposal discards the pending proposal.
func (l *Leader) clearISRProposal() {
	l.pendingISRProposal = nil
	for i := range l.followers {
		l.followers[i].inProposedISR = false
	}
}

// updatePeers copies each follower's broker epoch and liveness from the metadata.
func (l *Leader) updatePeers(peers []Peer) {
	for i := range l.followers {
		p := &l.followers[i]
		p.registeredBrokerEpoch, p.brokerActive = 0, false
		for _, peer := range peers {
			if peer.ID == p.id {
				p.registeredBrokerEpoch, p.brokerActive = peer.Epoch, peer.Active
			}
		}
		if p.hasFetched && p.brokerEpoch < p.registeredBrokerEpoch {
			p.reset() // the ack came from an earlier incarnation
		}
	}
}
