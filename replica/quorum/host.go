package quorum

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An Applier is the replicated state machine. Its state must depend only on the entries, so that
// all brokers reach the same state.
type Applier interface {
	// Apply applies one committed entry. Entries arrive in index order, starting at index 1 or just
	// after a restored snapshot. data is nil for the quorum's internal entries, such as the one
	// with which a leader begins its term. The applier may retain data but must not modify it.
	Apply(index log.Offset, data []byte)

	// Snapshot returns the encoded state after all entries applied so far. The applier must not
	// modify the result afterwards. An error postpones the snapshot.
	Snapshot() ([]byte, error)

	// Restore replaces the whole state with the result of a Snapshot call that was made after the
	// entry at index. An error permanently stops this broker's engine.
	Restore(index log.Offset, state []byte) error

	// RestoreOwn replaces Restore for a snapshot that this broker has taken itself.
	RestoreOwn(index log.Offset, state []byte) error

	// TracksDeletions reports whether a snapshot shows which topics were deleted. The applier removes
	// their files, and must keep those of topics that the voters have lost. If only the entries
	// distinguish the two, the engine takes no early snapshots.
	TracksDeletions() bool
}

// A Host provides an [Engine] with its state machine, transport and timer. The engine calls it
// synchronously from its own methods, in an order that is part of the protocol. A Host must not
// block or call back into the engine.
type Host interface {
	Applier

	// Send starts sending m. When the response arrives or the call fails, the host reports that
	// with [Engine.Answered]. Send returns false if it has dropped the message, in which case
	// Answered is not called.
	//
	// Messages to one broker should arrive in the order in which they were sent, but any message
	// may be lost, delayed or duplicated.
	Send(m Message) bool

	// Decided is called once per token with the result of the operation: the index at which it was
	// applied locally, or one of the errors of [Quorum.Propose]. By the time Work returns, the
	// engine's status reflects the result.
	Decided(token Token, index log.Offset, err error)

	// Wake schedules a call of [Engine.Wake] after the given delay, replacing any call that is
	// already scheduled. A negative delay only cancels the scheduled call.
	Wake(after time.Duration)
}

// A Token identifies a proposal or read barrier within one engine.
type Token uint64

// A Message is a request to another broker. The receiver passes its bytes to [Engine.Step], which
// returns the response.
type Message struct {
	To   partition.BrokerID
	Addr string // address of broker To

	kind                uint8
	helloRound          int                  // kindHello: the bootstrap round
	body                []byte               // the encoded message, for all kinds except kindRaftBatch
	snapshotID          entryID              // kindSnapshotChunkRequest: the requested snapshot
	snapshotChunkOffset int64                // kindSnapshotChunkRequest: the offset in the snapshot's payload
	cluster             partition.UUID       // kindRaftBatch: the sender's cluster
	from                Member               // kindRaftBatch: the sender
	toRaftID            uint64               // kindRaftBatch: the receiver's raft ID
	raftMessages        []encodedRaftMessage // kindRaftBatch: the messages, in order
	hasSnapshot         bool                 // kindRaftBatch: one of the messages is a MsgSnap
}

// kindNotification is the kind of a [Message] whose response the engine ignores. It is never sent:
// the body has its own kind.
const kindNotification = 0

// kindInvitation is the kind of a [Message] whose body is an invitation. It is never sent either.
const kindInvitation = 255

// An encodedRaftMessage is a marshaled raft message with its fingerprint, if it has one.
type encodedRaftMessage struct {
	data         []byte
	fingerprints []logFingerprint
}

// Bytes returns the wire encoding of m.
func (m Message) Bytes() []byte {
	if m.kind != kindRaftBatch {
		return m.body
	}
	messages := make([][]byte, len(m.raftMessages))
	var fingerprints []logFingerprint
	for i, encoded := range m.raftMessages {
		messages[i], fingerprints = encoded.data, append(fingerprints, encoded.fingerprints...)
	}
	return encodeRaftBatch(m.cluster, m.toRaftID, m.from, messages, fingerprints...)
}
