package quorum

import (
	"slices"

	"go.etcd.io/raft/v3"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A broker that is not a member follows the committed entries as an observer. It fetches from one
// voter, its source, which then pushes further updates as entries are committed. An observer
// persists only the identity of its cluster, so after a restart it starts over from its source's
// snapshot or first entry. Only committed entries are served, so an observer never has to truncate.
// A source that lags or is partitioned merely delays it. If the source does not respond, the
// observer switches to another.

// An observer tracks the sources from which a non-member fetches.
type observer struct {
	fetchSources             []Member // tried in round-robin order
	fetchSourceIndex         int
	fetchSourceHealthy       bool    // the current source has responded, and named a leader, since the last poll
	consecutiveFetchFailures int     // number of consecutive sources that have failed
	voterAddressHints        []Voter // voters' addresses learned from a non-member or an invitation
	voterHintsCommitIndex    uint64  // commit index at which hints were current

	indexAtLastPoll uint64 // of the last applied entry

	followsLeader      bool // the latest update has named a leader, and no fetch has failed since
	hasSeenLeader      bool // followsLeader has been true
	ticksWithoutLeader int  // since it last was
}

// observerPollTicks is the interval at which an observer polls its source. It bounds the delay
// caused by a lost update.
const observerPollTicks = 5

// isLeaderlessObserver reports whether this broker fetches, and does not hear of a leader that way.
func (e *Engine) isLeaderlessObserver() bool {
	return e.err == nil && e.observer != nil && !e.observer.followsLeader
}

// startObserving starts fetching from the known voters, unless this broker already does.
func (e *Engine) startObserving() {
	if e.observer != nil {
		return
	}
	e.observer = &observer{fetchSourceHealthy: true}
	e.refreshFetchSources()
	e.pollFetchSource()
}

// refreshFetchSources rebuilds the list of sources from the known voters. The configured voters
// always stay in the list, because all the others may have disappeared.
func (e *Engine) refreshFetchSources() {
	var sources []Member
	for _, v := range slices.Concat(e.status.Voters, e.observer.voterAddressHints, e.cfg.Voters) {
		m := Member{ID: v.ID, Addr: v.Addr}
		if v.ID != e.cfg.Self && v.Addr != "" && !slices.Contains(sources, m) {
			sources = append(sources, m)
		}
	}
	o := e.observer
	if len(sources) == 0 || slices.Equal(sources, o.fetchSources) {
		return
	}
	current := o.currentFetchSource()
	o.fetchSources = sources
	o.fetchSourceIndex = max(0, slices.Index(sources, current))
}

// pollFetchSource sends a fetch, first switching to the next source if the current one has been
// unresponsive since the last poll, or has withheld an expected entry.
func (e *Engine) pollFetchSource() {
	o := e.observer
	if o == nil {
		return
	}
	isStuck := e.stateMachineIndex < e.expectedIndex.Load() && e.stateMachineIndex == o.indexAtLastPoll && e.snapshotDownload == nil
	if !o.fetchSourceHealthy || isStuck {
		e.rotateFetchSource()
	}
	o.indexAtLastPoll = e.stateMachineIndex
	o.fetchSourceHealthy = false
	e.host.Wake(observerPollTicks * e.cfg.Tick)
	if e.isConfiguredVoter() && e.raftNode == nil {
		e.sendHellos() // let the voters know that this broker is waiting to be admitted
	}
	e.sendFetch()
}

// ExpectEntry notifies an observer that an entry is committed. A voter that gets the leader's heartbeats but not
// its entries looks like a good source, so the observer would otherwise stay with it. Any goroutine may call it.
func (e *Engine) ExpectEntry(index log.Offset) { e.expectedIndex.Store(uint64(max(index, 0))) }

// ExpectEntry calls [Engine.ExpectEntry].
func (q *Quorum) ExpectEntry(index log.Offset) { q.runner.engine.ExpectEntry(index) }

func (e *Engine) sendFetch() {
	o := e.observer
	if len(o.fetchSources) == 0 || e.snapshotDownload != nil {
		return
	}
	s := o.fetchSources[o.fetchSourceIndex]
	f := fetchRequest{cluster: e.status.Cluster, from: e.self, afterIndex: e.stateMachineIndex}
	e.host.Send(Message{To: s.ID, Addr: s.Addr, kind: kindFetchRequest, body: encodeFetchRequest(f)})
}

func (e *Engine) rotateFetchSource() {
	if o := e.observer; len(o.fetchSources) > 0 {
		o.fetchSourceIndex = (o.fetchSourceIndex + 1) % len(o.fetchSources)
	}
}

// tryNextFetchSource switches to the next source after a failure. It fetches immediately, unless
// all sources have failed in a row, in which case it backs off.
func (e *Engine) tryNextFetchSource() {
	o := e.observer
	if o == nil {
		return
	}
	o.followsLeader = false
	e.rotateFetchSource()
	if o.consecutiveFetchFailures++; o.consecutiveFetchFailures < len(o.fetchSources) {
		e.sendFetch()
		return
	}
	o.consecutiveFetchFailures = 0
	if !e.status.hasCluster() {
		e.status.Problem = "none of the voters has answered as a member of a cluster yet"
	}
	o.fetchSourceHealthy = true // keep the next poll from skipping this source
	e.host.Wake(max(minRetryBackoff, e.cfg.Tick))
}

// handleFetchResponse processes the response to a fetchRequest.
func (e *Engine) handleFetchResponse(m Message, response []byte, err error) {
	o := e.observer
	if o == nil || o.currentFetchSource() != (Member{ID: m.To, Addr: m.Addr}) {
		return // the response is from a previous source, which may be the same voter before it moved
	}
	u, err := decodeResponse(kindObserverUpdate, response, err, decodeObserverUpdate)
	if err != nil {
		e.reportIfRejectedByOtherCluster(response, nil)
		e.tryNextFetchSource()
		return
	}
	if e.status.hasCluster() && u.Cluster != e.status.Cluster {
		e.reportOtherClusterBroker(m.To, u.Cluster)
		e.tryNextFetchSource()
		return
	}
	if u.voterAddressesOnly {
		e.acceptVoterAddressHints(u)
		e.tryNextFetchSource()
		return
	}
	o.consecutiveFetchFailures = 0
	before := e.stateMachineIndex
	e.applyObserverUpdate(u)
	if e.observer != nil && e.snapshotDownload == nil && e.stateMachineIndex > before && e.stateMachineIndex < u.commitIndex {
		e.sendFetch()
	}
}

// acceptVoterAddressHints adds the voters in u to the fetch sources. It accepts only newer hints.
// Otherwise two non-members that remember different voters could redirect this broker to each other
// forever.
func (e *Engine) acceptVoterAddressHints(u observerUpdate) {
	if o := e.observer; u.commitIndex > o.voterHintsCommitIndex {
		o.voterAddressHints, o.voterHintsCommitIndex = votersSortedByID(u.membership.voters), u.commitIndex
		e.refreshFetchSources()
	}
}

// handlePushedUpdate applies an update that a member has pushed, and returns the ack.
func (e *Engine) handlePushedUpdate(body []byte) ([]byte, error) {
	u, err := decodeObserverUpdate(body)
	if err != nil {
		return nil, err
	}
	if e.err == nil && u.voterAddressesOnly {
		response := e.handleInvitation(u)
		return response, e.err
	}
	if e.err != nil || e.observer == nil || u.Cluster != e.status.Cluster {
		// The rejection makes the sender drop this subscription.
		return e.rejectMisaddressedMessage(Member{ID: u.leader.ID, Addr: u.leader.Addr}, u.Cluster, false), e.err
	}
	e.applyObserverUpdate(u)
	return encodeFixedSizeMessage(kindObserverUpdateAck, observerUpdateAck{e.status.Cluster, e.stateMachineIndex}), e.err
}

// currentFetchSource returns the broker that is being polled, or the zero Member if there is none.
func (o *observer) currentFetchSource() Member {
	if len(o.fetchSources) == 0 {
		return Member{}
	}
	return o.fetchSources[o.fetchSourceIndex]
}

// applyObserverUpdate applies the entries and the membership in an update from a member.
func (e *Engine) applyObserverUpdate(u observerUpdate) {
	if !e.persistObservedCluster(u.initialCluster) {
		return
	}
	from := e.observer.currentFetchSource()
	// A source that knows no leader may be partitioned, so the next poll skips it.
	e.observer.fetchSourceHealthy = u.leader.ID != partition.NoBroker
	e.observer.followsLeader = e.observer.fetchSourceHealthy
	if e.observer.followsLeader {
		e.observer.hasSeenLeader = true
		e.observer.ticksWithoutLeader = 0
	}
	if u.moved {
		e.moved.Store(true)
	}
	for i, entry := range u.entries {
		index := u.firstIndex + uint64(i)
		if index != e.stateMachineIndex+1 {
			continue // already applied, or not contiguous with the applied entries
		}
		e.applyToStateMachine(index, entry.data)
	}
	if e.isNonMember() {
		e.updateStatusFrom(u)
	}
	e.refreshFetchSources()
	if !e.hasLeader && u.membership.contains(e.self) {
		e.announceAddress(u)
	}
	switch {
	case e.raftNode == nil && u.membership.contains(e.self):
		e.becomeMember(u.initialCluster)
	case u.snapshotToDownload.index > e.stateMachineIndex:
		e.startSnapshotDownload(snapshotDownload{entryID: u.snapshotToDownload, from: from})
	case e.raftNode != nil && !u.membership.contains(e.self) && u.commitIndex >= e.appliedIndex && !e.hasLeader && !e.removedFromQuorum:
		e.handleRemovalFromQuorum(u)
	}
}

// updateStatusFrom copies the quorum's state from u to the status, unless u has an older term or
// commit index than an earlier update. It ignores this member's own raft term, because no other
// broker knows of a term in which this member campaigned unsuccessfully.
func (e *Engine) updateStatusFrom(u observerUpdate) {
	s := &e.status
	if u.term < e.lastKnownVotersUpdate.term || u.commitIndex < uint64(max(s.Commit, 0)) {
		return
	}
	if isFirst := !e.lastKnownVotersUpdate.voterAddressesOnly; isFirst && u.membership.hasBroker(e.cfg.Self) && !u.membership.contains(e.self) {
		e.logLostVote()
	}
	e.lastKnownVotersUpdate = observerUpdate{voterAddressesOnly: true, initialCluster: u.initialCluster, membership: u.membership, term: u.term, commitIndex: u.commitIndex}
	s.Cluster, s.Term = u.Cluster, log.Epoch(u.term)
	s.Leader, s.LeaderAddr = u.leader.ID, u.leader.Addr
	s.Commit, s.Applied = log.Offset(u.commitIndex), log.Offset(e.stateMachineIndex)
	s.Voters, s.Learners = votersSortedByID(u.membership.voters), votersSortedByID(u.membership.learners)
	switch {
	case s.Role == Observer:
		s.Problem = ""
	case e.raftNode == nil:
		s.Problem = e.bootstrap.describeWhyNotFormed()
	}
}

// logLostVote logs that the quorum knows this broker's ID only with another directory.
func (e *Engine) logLostVote() {
	if e.cfg.RestoreVotes {
		e.cfg.Logger.Info("vote lost with the previous directory; it returns once this broker has caught up", "broker", e.cfg.Self)
		return
	}
	e.cfg.Logger.Warn("vote lost; call Client.AddVoter to give it back", "broker", e.cfg.Self)
}

// becomeMember turns an observer that has been added to the membership into a member. It starts
// with an empty log and hard state, and the leader sends it all entries or a snapshot.
func (e *Engine) becomeMember(initial initialCluster) {
	if !e.tryPersistMembership(initial) {
		return
	}
	e.cfg.Logger.Info("vote received", "cluster", initial.Cluster.String())
	e.bootstrap.initialCluster, e.bootstrap.existingCluster = initial, partition.UUID{}
	e.joinCluster()
}

const removedProblem = "this broker was removed from the quorum; it needs a connection to the remaining voters"

// handleRemovalFromQuorum reacts to an update which shows that this broker is no longer a member.
// It may learn this no other way, because the leader stops replicating to a removed member. The
// broker continues as an observer.
func (e *Engine) handleRemovalFromQuorum(u observerUpdate) {
	e.cfg.Logger.Warn("vote removed", "cluster", u.Cluster.String(), "broker", e.cfg.Self)
	e.removedFromQuorum = true
	e.status.Role, e.status.Problem = Stranger, removedProblem
	e.updateStatusFrom(u)
}

// isNonMember reports whether this broker, as far as it knows, is not a member, and so depends on
// updates instead of raft.
func (e *Engine) isNonMember() bool {
	return e.raftNode == nil || e.removedFromQuorum || !e.membership.contains(e.self)
}

// isConfiguredVoter reports whether Config.Voters includes this broker.
func (e *Engine) isConfiguredVoter() bool {
	return slices.ContainsFunc(e.cfg.Voters, func(v Voter) bool { return v.ID == e.cfg.Self })
}

// countLeaderlessTick counts the ticks for which this member has had no leader. After three
// election timeouts it also starts fetching as an observer, to find out whether it has been
// removed. It stops fetching once it has a leader again.
func (e *Engine) countLeaderlessTick() {
	e.forgetSilentLeader()
	switch {
	case e.hasLeader && e.observer != nil && e.membership.contains(e.self):
		e.observer, e.leaderlessTicks = nil, 0
		e.host.Wake(-1)
		// An update may have overwritten the leader, and raft reports it again only when it changes.
		leader, _ := e.memberByRaftID(e.raftNode.BasicStatus().Lead)
		e.status.Leader, e.status.LeaderAddr = leader.ID, leader.Addr
	case e.hasLeader:
		e.leaderlessTicks = 0
	default:
		if e.leaderlessTicks++; e.leaderlessTicks > 3*e.cfg.ElectionTicks {
			e.startObserving()
		}
	}
}

// forgetSilentLeader gives a member that is not a voter the election timeout that raft gives only
// to voters. Without it, a learner that missed its own removal would wait for its leader forever,
// and apply no further entries.
func (e *Engine) forgetSilentLeader() {
	silent := e.ticks-e.lastRaftBatchTick > 2*e.cfg.ElectionTicks
	if silent && e.hasLeader && e.observer == nil && memberIndex(e.membership.voters, e.self) < 0 {
		e.callRaft(func(n *raft.RawNode) { e.recordFatalError(n.ForgetLeader()) })
	}
}
