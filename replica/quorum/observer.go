package quorum

import (
	"slices"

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
	sources       []Member // tried in round-robin order
	sourceIndex   int
	sourceHealthy bool    // the current source has responded, and named a leader, since the last poll
	failures      int     // number of consecutive sources that have failed
	hints         []Voter // voters' addresses learned from a non-member
	hintsIndex    uint64  // commit index at which hints were current
}

// observerPollTicks is the interval at which an observer polls its source. It bounds the delay
// caused by a lost update.
const observerPollTicks = 5

// startObserving starts fetching from the known voters, unless this broker already does.
func (e *Engine) startObserving() {
	if e.observer != nil {
		return
	}
	e.observer = &observer{sourceHealthy: true}
	e.refreshSources()
	e.pollSource()
}

// refreshSources rebuilds the list of sources from the known voters. The configured voters always
// stay in the list, because all the others may have disappeared.
func (e *Engine) refreshSources() {
	var sources []Member
	for _, v := range slices.Concat(e.status.Voters, e.observer.hints, e.cfg.Voters) {
		m := Member{ID: v.ID, Addr: v.Addr}
		if v.ID != e.cfg.Self && v.Addr != "" && !slices.Contains(sources, m) {
			sources = append(sources, m)
		}
	}
	o := e.observer
	if len(sources) == 0 || slices.Equal(sources, o.sources) {
		return
	}
	current := o.currentSource()
	o.sources = sources
	o.sourceIndex = max(0, slices.Index(sources, current))
}

// pollSource sends a fetch, first switching to the next source if the current one has been
// unresponsive since the last poll.
func (e *Engine) pollSource() {
	o := e.observer
	if o == nil {
		return
	}
	if !o.sourceHealthy {
		e.rotateSource()
	}
	o.sourceHealthy = false
	e.host.Wake(observerPollTicks * e.cfg.Tick)
	if e.isConfiguredVoter() && e.node == nil {
		e.sendHellos() // let the voters know that this broker is waiting to be admitted
	}
	e.sendFetch()
}

func (e *Engine) sendFetch() {
	o := e.observer
	if len(o.sources) == 0 || e.download != nil {
		return
	}
	s := o.sources[o.sourceIndex]
	f := fetchRequest{cluster: e.status.Cluster, from: e.self, after: e.hostIndex}
	e.host.Send(Message{To: s.ID, Addr: s.Addr, kind: kindFetchRequest, body: encodeFetchRequest(f)})
}

func (e *Engine) rotateSource() {
	if o := e.observer; len(o.sources) > 0 {
		o.sourceIndex = (o.sourceIndex + 1) % len(o.sources)
	}
}

// tryNextSource switches to the next source after a failure. It fetches immediately, unless all
// sources have failed in a row, in which case it backs off.
func (e *Engine) tryNextSource() {
	o := e.observer
	if o == nil {
		return
	}
	e.rotateSource()
	if o.failures++; o.failures < len(o.sources) {
		e.sendFetch()
		return
	}
	o.failures = 0
	if !e.status.hasCluster() {
		e.status.Problem = "none of the voters has answered as a member of a cluster yet"
	}
	o.sourceHealthy = true // keep the next poll from skipping this source
	e.host.Wake(max(minRetryBackoff, e.cfg.Tick))
}

// handleFetchResponse processes the response to a fetchRequest.
func (e *Engine) handleFetchResponse(m Message, response []byte, err error) {
	o := e.observer
	if o == nil || o.currentSource().ID != m.To {
		return // the response is from a previous source
	}
	u, err := decodeResponse(kindUpdate, response, err, decodeUpdate)
	if err != nil {
		e.checkRejectionCluster(response, nil)
		e.tryNextSource()
		return
	}
	if e.status.hasCluster() && u.Cluster != e.status.Cluster {
		e.reportForeignBroker(m.To, u.Cluster)
		e.tryNextSource()
		return
	}
	if u.hintOnly {
		// Accept only newer hints. Otherwise two non-members that remember different voters could
		// redirect this broker to each other forever.
		if u.commit > o.hintsIndex {
			o.hints, o.hintsIndex = votersByID(u.membership.voters), u.commit
			e.refreshSources()
		}
		e.tryNextSource()
		return
	}
	o.failures = 0
	before := e.hostIndex
	e.applyUpdate(u)
	if e.observer != nil && e.download == nil && e.hostIndex > before && e.hostIndex < u.commit {
		e.sendFetch()
	}
}

// handlePushedUpdate applies an update that a member has pushed, and returns the ack.
func (e *Engine) handlePushedUpdate(body []byte) ([]byte, error) {
	u, err := decodeUpdate(body)
	if err != nil {
		return nil, err
	}
	if e.err != nil || e.observer == nil || u.hintOnly || u.Cluster != e.status.Cluster {
		// The rejection makes the sender drop this subscription.
		return e.rejectMisaddressed(Member{ID: u.leader.ID, Addr: u.leader.Addr}, u.Cluster, false), e.err
	}
	e.applyUpdate(u)
	return encodeFixed(kindUpdateAck, updateAck{e.status.Cluster, e.hostIndex}), e.err
}

// currentSource returns the broker that is being polled, or the zero Member if there is none.
func (o *observer) currentSource() Member {
	if len(o.sources) == 0 {
		return Member{}
	}
	return o.sources[o.sourceIndex]
}

// applyUpdate applies the entries and the membership in an update from a member.
func (e *Engine) applyUpdate(u update) {
	if !e.persistObservedCluster(u.initialCluster) {
		return
	}
	from := e.observer.currentSource()
	// A source that knows no leader may be partitioned, so the next poll skips it.
	e.observer.sourceHealthy = u.leader.ID != partition.NoBroker
	for i, entry := range u.entries {
		index := u.firstIndex + uint64(i)
		if index != e.hostIndex+1 {
			continue // already applied, or not contiguous with the applied entries
		}
		e.applyToHost(index, entry.data)
	}
	if e.isNonMember() {
		e.updateStatusFrom(u)
	}
	e.refreshSources()
	switch {
	case e.node == nil && u.membership.contains(e.self):
		e.becomeMember(u.initialCluster)
	case u.snapshot.index > e.hostIndex:
		e.startDownload(snapshotDownload{entryID: u.snapshot, from: from})
	case e.node != nil && !u.membership.contains(e.self) && u.commit >= e.appliedIndex && !e.hasLeader && !e.removalReported:
		e.handleRemoval(u)
	}
}

// updateStatusFrom copies the quorum's state from u to the status, unless u has an older term or
// commit index than an earlier update. It ignores this member's own raft term, because no other
// broker knows of a term in which this member campaigned unsuccessfully.
func (e *Engine) updateStatusFrom(u update) {
	s := &e.status
	if u.term < e.votersHint.term || u.commit < uint64(max(s.Commit, 0)) {
		return
	}
	e.votersHint = update{hintOnly: true, initialCluster: u.initialCluster, membership: u.membership, term: u.term, commit: u.commit}
	s.Cluster, s.Term = u.Cluster, log.Epoch(u.term)
	s.Leader, s.LeaderAddr = u.leader.ID, u.leader.Addr
	s.Commit, s.Applied = log.Offset(u.commit), log.Offset(e.hostIndex)
	s.Voters, s.Learners = votersByID(u.membership.voters), votersByID(u.membership.learners)
	switch {
	case s.Role == Observer:
		s.Problem = ""
	case e.node == nil:
		s.Problem = e.bootstrap.problem()
	}
}

// becomeMember turns an observer that has been added to the membership into a member. It starts
// with an empty log and hard state, and the leader sends it all entries or a snapshot.
func (e *Engine) becomeMember(initial initialCluster) {
	state := durableState{initialCluster: initial, Self: e.cfg.Self, Directory: e.cfg.Directory}
	state.AddedLater = !initial.contains(e.self)
	if !e.tryPersistState(state) {
		return
	}
	e.cfg.Logger.Info("vote received", "cluster", initial.Cluster.String())
	e.bootstrap.initial, e.bootstrap.existingCluster = initial, partition.UUID{}
	e.joinCluster()
}

// handleRemoval reacts to an update which shows that this broker is no longer a member. It may
// learn this no other way, because the leader stops replicating to a removed member. The broker
// continues as an observer.
func (e *Engine) handleRemoval(u update) {
	e.cfg.Logger.Warn("vote removed", "cluster", u.Cluster.String(), "broker", e.cfg.Self)
	e.removalReported = true
	e.status.Role, e.status.Problem = Stranger, "this broker was removed from the quorum"
	e.updateStatusFrom(u)
}

// isNonMember reports whether this broker, as far as it knows, is not a member, and so depends on
// updates instead of raft.
func (e *Engine) isNonMember() bool {
	return e.node == nil || e.removalReported || !e.membership.contains(e.self)
}

// isConfiguredVoter reports whether Config.Voters includes this broker.
func (e *Engine) isConfiguredVoter() bool {
	return slices.ContainsFunc(e.cfg.Voters, func(v Voter) bool { return v.ID == e.cfg.Self })
}

// tickLeaderless counts the ticks for which this member has had no leader. After three election
// timeouts it also starts fetching as an observer, to find out whether it has been removed. It
// stops fetching once it has a leader again.
func (e *Engine) tickLeaderless() {
	switch {
	case e.hasLeader && e.observer != nil && e.membership.contains(e.self):
		e.observer, e.leaderlessTicks = nil, 0
		e.host.Wake(-1)
	case e.hasLeader:
		e.leaderlessTicks = 0
	default:
		if e.leaderlessTicks++; e.leaderlessTicks > 3*e.cfg.ElectionTicks {
			e.startObserving()
		}
	}
}
