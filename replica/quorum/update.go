package quorum

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire"
	pb "go.etcd.io/raft/v3/raftpb"
)

// A fetchRequest asks a member for committed entries. It also subscribes the sender: the member
// pushes updates to it until it has been silent for subscriberExpiryTicks.
type fetchRequest struct {
	cluster partition.UUID // zero accepts any cluster
	from    Member
	after   uint64 // index of the last entry that the sender has
}

// An update gives an observer the current membership and leader, and the committed entries that
// follow the last one that it has.
type update struct {
	hintOnly bool // the sender is not a member, so only the voters' addresses are usable
	initialCluster
	membership membership
	term       uint64
	leader     Voter   // its ID is NoBroker if the leader is unknown
	commit     uint64  // entries up to this index are committed and applied by the sender
	snapshot   entryID // a snapshot that the receiver must download first, or zero
	firstIndex uint64  // index of entries[0]
	entries    []updateEntry
}

// An updateEntry is a committed entry in an update. Its position determines its index.
type updateEntry struct {
	internal bool // an entry of the quorum itself, with no data to apply
	data     []byte
}

func encodeFetchRequest(f fetchRequest) []byte {
	w := newEnvelope(kindFetchRequest)
	w.ID(f.cluster)
	encodeMember(w, f.from)
	w.Int64(int64(f.after))
	return w.Bytes()
}

func decodeFetchRequest(body []byte) (fetchRequest, error) {
	r := wire.NewReader(body)
	f := fetchRequest{cluster: r.ID(), from: decodeMember(r), after: uint64(r.Int64())}
	if err := r.Rest(nil); err != nil || f.after >= maxIndex || f.from.validate() != nil {
		return fetchRequest{}, malformedError(err)
	}
	return f, nil
}

func encodeUpdate(u update) []byte {
	size := 1024
	for _, e := range u.entries {
		size += len(e.data) + 8
	}
	w := wire.NewWriter(make([]byte, 0, size))
	w.Uint8(messageVersion)
	w.Uint8(kindUpdate)
	w.Bool(u.hintOnly)
	w.ID(u.Cluster)
	encodeMembers(w, u.Members)
	u.membership.encode(w)
	w.Int64(int64(u.term))
	w.Int32(int32(u.leader.ID))
	w.String(u.leader.Addr)
	w.Int64(int64(u.commit))
	w.Int64(int64(u.snapshot.index))
	w.Int64(int64(u.snapshot.term))
	w.Int64(int64(u.firstIndex))
	w.Count(len(u.entries))
	for _, e := range u.entries {
		w.Bool(e.internal)
		w.Blob(e.data)
	}
	return w.Bytes()
}

func decodeUpdate(body []byte) (update, error) {
	r := wire.NewReader(body)
	u := update{hintOnly: r.Bool()}
	u.Cluster = r.ID()
	u.Members = decodeMembers(r)
	u.membership = decodeMembership(r)
	u.term = uint64(r.Int64())
	u.leader = Voter{ID: partition.BrokerID(r.Int32()), Addr: r.String(maxAddrLen)}
	u.commit = uint64(r.Int64())
	u.snapshot = entryID{uint64(r.Int64()), uint64(r.Int64())}
	u.firstIndex = uint64(r.Int64())
	for range r.Count(maxUpdateEntries, 2) {
		u.entries = append(u.entries, updateEntry{internal: r.Bool(), data: r.Blob(2 * MaxEntryBytes)})
	}
	if err := r.Rest(nil); err != nil {
		return update{}, malformedError(err)
	}
	if err := u.initialCluster.validate(); err != nil {
		return update{}, malformedError(err)
	}
	if err := u.membership.validate(); err != nil {
		return update{}, malformedError(err)
	}
	end := u.firstIndex + uint64(len(u.entries))
	if u.term > maxTerm || u.commit >= maxIndex || u.snapshot.index >= maxIndex || u.firstIndex > maxIndex ||
		len(u.entries) > 0 && (u.firstIndex < firstEntryIndex || end > u.commit+1) {
		return update{}, fmt.Errorf("%w: news of entries %d to %d, committed up to %d", errMalformed, u.firstIndex, end, u.commit)
	}
	return u, nil
}

// An updateAck reports the index of the last entry that its sender has applied.
type updateAck struct {
	Cluster partition.UUID
	Index   uint64
}

// A subscriber is an observer to which this member pushes updates.
type subscriber struct {
	id           partition.BrokerID
	addr         string
	matchIndex   uint64        // index of the last entry that the subscriber is known to have
	lastSent     termAndLeader // term and leader in the last update sent
	inFlight     bool          // an update has been sent and not yet acknowledged
	lastSeenTick int           // tick of the subscriber's last fetch or ack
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
		return e.rejectMisaddressed(f.from, f.cluster, false), e.err
	case e.isNonMember():
		if len(e.votersHint.membership.voters) == 0 {
			return encodeAck(ackRejected), nil
		}
		return encodeUpdate(e.votersHint), nil
	}
	u, err := e.buildUpdate(f.after)
	if e.fail(err) {
		return nil, err
	}
	sub := e.findSubscriber(f.from.ID, f.from.Addr)
	if sub == nil && len(e.subscribers) < maxSubscribers {
		sub = &subscriber{id: f.from.ID, addr: f.from.Addr}
		e.subscribers = append(e.subscribers, sub)
	}
	if sub != nil {
		// Stop waiting for any update in flight. If it was lost, the subscriber fetches those
		// entries itself.
		sub.matchIndex, sub.lastSent, sub.lastSeenTick, sub.inFlight = u.lastIndex(f.after), e.currentTermAndLeader(), e.ticks, false
	}
	return encodeUpdate(u), nil
}

// findSubscriber returns the subscriber with the given ID and address, or nil.
func (e *Engine) findSubscriber(id partition.BrokerID, addr string) *subscriber {
	for _, sub := range e.subscribers {
		if sub.id == id && sub.addr == addr {
			return sub
		}
	}
	return nil
}

// lastIndex returns the index that a broker reaches by applying u, if its last index was after.
func (u update) lastIndex(after uint64) uint64 {
	if len(u.entries) == 0 {
		return max(after, u.snapshot.index)
	}
	return u.firstIndex + uint64(len(u.entries)) - 1
}

func (e *Engine) currentTermAndLeader() termAndLeader {
	return termAndLeader{uint64(max(e.status.Term, 0)), e.status.Leader}
}

// buildUpdate returns the update for a broker whose last entry has the index after.
func (e *Engine) buildUpdate(after uint64) (update, error) {
	u := update{
		initialCluster: e.storage.state.initialCluster,
		membership:     membership{withConfiguredAddrs(e.membership.voters, e.cfg.Voters), withConfiguredAddrs(e.membership.learners, e.cfg.Voters)},
		term:           uint64(max(e.status.Term, 0)),
		leader:         Voter{e.status.Leader, e.status.LeaderAddr},
		commit:         e.appliedIndex,
	}
	if after >= e.appliedIndex {
		return u, nil
	}
	if after < e.storage.base.index {
		u.snapshot = e.storage.snap.entryID
		return u, nil
	}
	entries, err := e.storage.Entries(after+1, e.appliedIndex+1, chunkSize)
	if err != nil {
		return u, err
	}
	u.firstIndex = after + 1
	for _, entry := range entries[:min(len(entries), maxUpdateEntries)] {
		internal := entry.GetType() != pb.EntryNormal || len(entry.GetData()) == 0
		out := updateEntry{internal: internal}
		if !internal {
			out.data = entry.GetData()
		}
		u.entries = append(u.entries, out)
	}
	return u, nil
}

// pushUpdates sends an update to every subscriber that is behind and has none in flight.
func (e *Engine) pushUpdates() {
	current := e.currentTermAndLeader()
	for _, sub := range e.subscribers {
		if sub.inFlight || sub.matchIndex >= e.appliedIndex && sub.lastSent == current {
			continue
		}
		u, err := e.buildUpdate(sub.matchIndex)
		if e.fail(err) {
			return
		}
		sub.lastSent = current
		sub.inFlight = e.host.Send(Message{To: sub.id, Addr: sub.addr, kind: kindUpdate, body: encodeUpdate(u)})
	}
}

// handleUpdateAck processes the response to a pushed update. A subscriber that fails to acknowledge
// is dropped; if it is alive, its next fetch subscribes it again.
func (e *Engine) handleUpdateAck(m Message, response []byte, err error) {
	sub := e.findSubscriber(m.To, m.Addr)
	if sub == nil {
		return
	}
	ack, err := decodeResponse(kindUpdateAck, response, err, decodeFixed[updateAck])
	if err != nil || ack.Cluster != e.status.Cluster || ack.Index >= maxIndex {
		e.checkRejectionCluster(response, nil)
		e.subscribers = slices.DeleteFunc(e.subscribers, func(other *subscriber) bool { return other == sub })
		return
	}
	sub.matchIndex, sub.inFlight, sub.lastSeenTick = ack.Index, false, e.ticks
}

// expireSubscribers drops the subscribers that have been silent for subscriberExpiryTicks.
func (e *Engine) expireSubscribers() {
	e.subscribers = slices.DeleteFunc(e.subscribers, func(sub *subscriber) bool { return e.ticks-sub.lastSeenTick > subscriberExpiryTicks })
}
