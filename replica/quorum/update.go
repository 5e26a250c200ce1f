package quorum

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A fetchRequest asks a member for committed entries. It also subscribes the sender: the member
// pushes updates to it until it has been silent for subscriberExpiryTicks.
type fetchRequest struct {
	cluster    partition.UUID // zero accepts any cluster
	from       Member
	afterIndex uint64 // index of the last entry that the sender has
}

// An observerUpdate gives an observer the current membership and leader, and the committed entries
// that follow the last one that it has.
type observerUpdate struct {
	voterAddressesOnly bool // only the voters' addresses are usable: the sender is not a member, or this is an invitation
	initialCluster
	membership         membership
	term               uint64
	leader             Voter   // its ID is NoBroker if the leader is unknown
	commitIndex        uint64  // entries up to this index are committed and applied by the sender
	snapshotToDownload entryID // a snapshot that the receiver must download first, or zero
	firstIndex         uint64  // index of entries[0]
	entries            []observerUpdateEntry

	moved bool // the sender's [Engine.HasMoved]
}

// An observerUpdateEntry is a committed entry in an update. Its position determines its index.
type observerUpdateEntry struct {
	isRaftInternal bool // an entry of the quorum itself, with no data to apply
	data           []byte
}

func layOutFetchRequest(f *fetchRequest, c *wire.Codec) {
	c.ID(&f.cluster)
	layOutMember(&f.from, c)
	c.Fail(f.from.validate())
	c.Int64(&f.afterIndex)
	c.Check(f.afterIndex < maxIndex, "index")
}

func encodeFetchRequest(f fetchRequest) []byte {
	return encodeMessage(kindFetchRequest, f, layOutFetchRequest)
}

func decodeFetchRequest(body []byte) (fetchRequest, error) {
	return decodeMessage(body, layOutFetchRequest)
}

func layOutObserverUpdate(u *observerUpdate, c *wire.Codec) {
	size := 1024
	for _, e := range u.entries {
		size += len(e.data) + 8
	}
	c.Grow(size)
	c.Bool(&u.voterAddressesOnly)
	c.ID(&u.Cluster)
	layOutMembers(&u.Members, c)
	layOutMembership(&u.membership, c)
	c.Int64(&u.term)
	c.Int32(&u.leader.ID)
	c.String(&u.leader.Addr, maxAddrLen)
	c.Int64(&u.commitIndex)
	c.Int64(&u.snapshotToDownload.index)
	c.Int64(&u.snapshotToDownload.term)
	c.Int64(&u.firstIndex)
	for e := range c.List(&u.entries, maxObserverUpdateEntries, 2) {
		c.Bool(&e.isRaftInternal)
		c.Blob(&e.data, 2*maxEntryBytes)
	}
	c.Field(predecessorsFieldTag, func() { layOutPredecessors(&u.Predecessors, c) })
	c.Flag(16, &u.moved)
}

func encodeObserverUpdate(u observerUpdate) []byte {
	return encodeMessage(kindObserverUpdate, u, layOutObserverUpdate)
}

func decodeObserverUpdate(body []byte) (observerUpdate, error) {
	u, err := decodeMessage(body, layOutObserverUpdate)
	if err != nil {
		return observerUpdate{}, err
	}
	if err := u.initialCluster.validate(); err != nil {
		return observerUpdate{}, malformedError(err)
	}
	if err := u.membership.validate(); err != nil {
		return observerUpdate{}, malformedError(err)
	}
	end := u.firstIndex + uint64(len(u.entries))
	if u.term > maxTerm || u.commitIndex >= maxIndex || u.snapshotToDownload.index >= maxIndex || u.firstIndex > maxIndex ||
		len(u.entries) > 0 && (u.firstIndex < firstEntryIndex || end > u.commitIndex+1) {
		return observerUpdate{}, fmt.Errorf("%w: update with entries %d to %d, committed up to %d", errMalformed, u.firstIndex, end, u.commitIndex)
	}
	return u, nil
}

// An observerUpdateAck reports the index of the last entry that its sender has applied.
type observerUpdateAck struct {
	Cluster partition.UUID
	Index   uint64
}

// A subscribedObserver is an observer to which this member pushes updates.
type subscribedObserver struct {
	id                    partition.BrokerID
	addr                  string
	matchIndex            uint64        // index of the last entry that the subscriber is known to have
	lastSentTermAndLeader termAndLeader // term and leader in the last update sent
	updateInFlight        bool          // an update has been sent and not yet acknowledged
	lastSeenTick          int           // tick of the subscriber's last fetch or ack

	offeredSnapshot uint64 // index of the snapshot in the last pushed update, or 0
}

// A termAndLeader identifies the current leadership. When it changes, subscribers get an update
// even if there are no new entries.
type termAndLeader struct {
	term   uint64
	leader partition.BrokerID
}

const (
	maxSubscribers        = 1 << 12
	subscriberExpiryTicks = 50 // a live subscriber polls ten times in this period
)

// handleFetch responds to a fetchRequest with an update, and subscribes the sender.
func (e *Engine) handleFetch(body []byte) ([]byte, error) {
	f, err := decodeFetchRequest(body)
	if err != nil {
		return nil, err
	}
	switch {
	case e.err != nil:
		return nil, e.err
	case f.cluster != e.status.Cluster && f.cluster != (partition.UUID{}):
		return e.rejectMisaddressedMessage(f.from, f.cluster, false), e.err
	case e.isNonMember():
		if len(e.lastKnownVotersUpdate.membership.voters) == 0 {
			return encodeAck(ackRejected), nil
		}
		return encodeObserverUpdate(e.lastKnownVotersUpdate), nil
	}
	e.learnMemberAddress(f.from)
	u, err := e.buildObserverUpdate(f.afterIndex)
	if e.recordFatalError(err) {
		return nil, err
	}
	sub := e.findSubscribedObserver(f.from.ID, f.from.Addr)
	if sub == nil && len(e.subscribedObservers) < maxSubscribers {
		sub = &subscribedObserver{id: f.from.ID, addr: f.from.Addr}
		e.subscribedObservers = append(e.subscribedObservers, sub)
	}
	if sub != nil {
		// Stop waiting for any update in flight. If it was lost, the subscriber fetches those
		// entries itself.
		sub.matchIndex, sub.lastSentTermAndLeader, sub.lastSeenTick, sub.updateInFlight = u.lastIndex(f.afterIndex), e.currentTermAndLeader(), e.ticks, false
	}
	return encodeObserverUpdate(u), nil
}

// findSubscribedObserver returns the subscriber with the given ID and address, or nil.
func (e *Engine) findSubscribedObserver(id partition.BrokerID, addr string) *subscribedObserver {
	for _, sub := range e.subscribedObservers {
		if sub.id == id && sub.addr == addr {
			return sub
		}
	}
	return nil
}

// lastIndex returns the index that a broker reaches by applying u, if its last index was after.
func (u observerUpdate) lastIndex(after uint64) uint64 {
	if len(u.entries) == 0 {
		return max(after, u.snapshotToDownload.index)
	}
	return u.firstIndex + uint64(len(u.entries)) - 1
}

func (e *Engine) currentTermAndLeader() termAndLeader {
	return termAndLeader{uint64(max(e.status.Term, 0)), e.status.Leader}
}

// describeQuorum returns an update without entries.
func (e *Engine) describeQuorum() observerUpdate {
	return observerUpdate{
		initialCluster: e.storage.state.initialCluster,
		membership:     membership{e.withCurrentAddrs(e.membership.voters), e.withCurrentAddrs(e.membership.learners)},
		term:           uint64(max(e.status.Term, 0)),
		leader:         Voter{e.status.Leader, e.status.LeaderAddr},
		commitIndex:    e.appliedIndex,
		moved:          e.HasMoved(),
	}
}

// buildObserverUpdate returns the update for a broker whose last entry has the index after.
func (e *Engine) buildObserverUpdate(after uint64) (observerUpdate, error) {
	u := e.describeQuorum()
	if after >= e.appliedIndex {
		return u, nil
	}
	if after < e.storage.lastCompactedEntry.index {
		u.snapshotToDownload = e.storage.snap.entryID
		return u, nil
	}
	entries, err := e.storage.Entries(after+1, e.appliedIndex+1, maxChunkBytes)
	if err != nil {
		return u, err
	}
	u.firstIndex = after + 1
	for _, entry := range entries[:min(len(entries), maxObserverUpdateEntries)] {
		internal := entry.GetType() != pb.EntryNormal || len(entry.GetData()) == 0
		out := observerUpdateEntry{isRaftInternal: internal}
		if !internal {
			out.data = entry.GetData()
		}
		u.entries = append(u.entries, out)
	}
	return u, nil
}

// pushUpdatesToObservers sends an update to every subscriber that is behind and has none in flight.
func (e *Engine) pushUpdatesToObservers() {
	current := e.currentTermAndLeader()
	for _, sub := range e.subscribedObservers {
		if sub.updateInFlight || sub.matchIndex >= e.appliedIndex && sub.lastSentTermAndLeader == current {
			continue
		}
		u, err := e.buildObserverUpdate(sub.matchIndex)
		if e.recordFatalError(err) {
			return
		}
		if offer := u.snapshotToDownload.index; offer > 0 && offer == sub.offeredSnapshot && sub.lastSentTermAndLeader == current {
			continue // each ack during the download would cause another offer
		}
		sub.offeredSnapshot = u.snapshotToDownload.index
		sub.lastSentTermAndLeader = current
		sub.updateInFlight = e.host.Send(Message{To: sub.id, Addr: sub.addr, kind: kindObserverUpdate, body: encodeObserverUpdate(u)})
	}
}

// handleObserverUpdateAck processes the response to a pushed update. A subscriber that fails to
// acknowledge is dropped; if it is alive, its next fetch subscribes it again.
func (e *Engine) handleObserverUpdateAck(m Message, response []byte, err error) {
	sub := e.findSubscribedObserver(m.To, m.Addr)
	if sub == nil {
		return
	}
	ack, err := decodeResponse(kindObserverUpdateAck, response, err, decodeFixedSizeMessage[observerUpdateAck])
	if err != nil || ack.Cluster != e.status.Cluster || ack.Index >= maxIndex {
		e.reportIfRejectedByOtherCluster(response, nil)
		e.subscribedObservers = slices.DeleteFunc(e.subscribedObservers, func(other *subscribedObserver) bool { return other == sub })
		return
	}
	sub.matchIndex, sub.updateInFlight, sub.lastSeenTick = ack.Index, false, e.ticks
}

// expireSubscribedObservers drops the subscribers that have been silent for subscriberExpiryTicks.
func (e *Engine) expireSubscribedObservers() {
	e.subscribedObservers = slices.DeleteFunc(e.subscribedObservers, func(sub *subscribedObserver) bool { return e.ticks-sub.lastSeenTick > subscriberExpiryTicks })
}
