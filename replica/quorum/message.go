package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// messageVersion is the version of the messages between brokers. Every message starts with one byte
// each for the version and the kind. Raft's own messages are opaque bytes inside a raftBatch.
const messageVersion = 1

const (
	kindHello                 = 1  // bootstrap and discovery; both request and response
	kindRaftBatch             = 2  // raft messages, in order
	kindAck                   = 3  // response to kindRaftBatch and kindSnapshotFailure; also a generic rejection
	kindSnapshotChunkRequest  = 4  // requests one chunk of a snapshot
	kindSnapshotChunkResponse = 5  // response to kindSnapshotChunkRequest
	kindSnapshotFailure       = 6  // reports that an announced snapshot could not be downloaded
	kindFetchRequest          = 7  // requests committed entries
	kindObserverUpdate        = 8  // response to kindFetchRequest; also pushed to subscribers
	kindObserverUpdateAck     = 9  // response to a pushed kindObserverUpdate
	kindVoterChangeRequest    = 10 // asks the leader to change the voters
	kindVoterChangeResponse   = 11 // response to kindVoterChangeRequest
	kindQuiesceRequest        = 12 // asks a follower in the same process to stop its ticks
)

// These are the codes of a kindAck message.
const (
	ackAccepted = 0
	ackRejected = 1 // the message was meant for another cluster or another recipient
	ackDeclined = 2 // to an invitation: the recipient is in contact with voters at other addresses
)

// These limits apply to messages from peers. A raft message holds either one entry or at most
// maxRaftMessageBytes of entries, plus framing.
const (
	maxRaftMessageBytes      = 1 << 20
	maxBatchMessages         = 256
	maxEncodedMessageBytes   = 4*maxRaftMessageBytes + maxEntryBytes
	maxObserverUpdateEntries = 1 << 16

	// maxChunkBytes limits a snapshot chunk, and the entries of an update unless a single entry is
	// larger. It is small enough for a slow link to deliver before the next poll or the call
	// timeout.
	maxChunkBytes = 256 << 10
)

// errMalformed is returned for a message that cannot be decoded.
var errMalformed = errors.New("malformed message of the quorum")

// errNewerVersion is returned for a message from a newer release.
var errNewerVersion = errors.New("quorum message of a newer release")

// A helloMessage describes its sender during bootstrap. It serves as both request and response.
type helloMessage struct {
	ID             partition.BrokerID
	Directory      partition.UUID
	Voters         []partition.BrokerID // the sender's configured voters, ascending
	initialCluster                      // zero if the sender belongs to no cluster
}

// A raftBatch carries raft messages from one member to another.
type raftBatch struct {
	cluster      partition.UUID
	toRaftID     uint64
	from         Member
	marshaled    [][]byte      // the form of the messages on the wire
	messages     []*pb.Message // set by decodeRaftBatch
	fingerprints []logFingerprint
}

const maxRangeChecksumsPerFingerprint = 32

// encodeMessage returns a whole message, with its envelope.
func encodeMessage[M any](kind uint8, m M, layout func(*M, *wire.Codec)) []byte {
	w := wire.NewWriter(append(make([]byte, 0, 128), messageVersion, kind))
	w.Write(m, layout)
	return w.Bytes()
}

// decodeMessage decodes the body of a message.
func decodeMessage[M any](body []byte, layout func(*M, *wire.Codec)) (m M, err error) {
	r := wire.NewReader(body)
	decoded := r.Read(layout)
	if err := r.Finish(); err != nil {
		return m, malformedError(err)
	}
	return decoded, nil
}

func parseEnvelope(msg []byte) (kind uint8, body []byte, err error) {
	if len(msg) < 2 {
		return 0, nil, errMalformed
	}
	if msg[0] > messageVersion {
		return 0, nil, fmt.Errorf("%w: version %d", errNewerVersion, msg[0])
	}
	return msg[1], msg[2:], nil
}

// encodeFixedSizeMessage encodes a message whose fields all have a fixed size.
func encodeFixedSizeMessage(kind uint8, m any) []byte {
	b, _ := binary.Append([]byte{messageVersion, kind}, binary.BigEndian, m)
	return b
}

func decodeFixedSizeMessage[T any](body []byte) (m T, err error) {
	n, err := binary.Decode(body, binary.BigEndian, &m)
	if err == nil {
		err = wire.NewReader(body[n:]).Finish()
	}
	if err != nil {
		return m, malformedError(err)
	}
	return m, nil
}

func layOutHello(h *helloMessage, c *wire.Codec) {
	c.Int32(&h.ID)
	c.ID(&h.Directory)
	c.Check(h.ID >= 1 && h.Directory != (partition.UUID{}), "sender")
	c.Int32s(&h.Voters, maxVoters)
	c.ID(&h.Cluster)
	layOutMembers(&h.Members, c)
	c.Field(predecessorsFieldTag, func() { layOutPredecessors(&h.Predecessors, c) })
	if c.Decoding() && (h.Cluster != (partition.UUID{}) || len(h.Members) > 0) {
		c.Fail(h.initialCluster.validate())
	}
}

func encodeHello(h helloMessage) []byte { return encodeMessage(kindHello, h, layOutHello) }

func decodeHello(body []byte) (helloMessage, error) { return decodeMessage(body, layOutHello) }

func layOutRaftBatch(b *raftBatch, c *wire.Codec) {
	size := 0
	for _, m := range b.marshaled {
		size += len(m) + 10
	}
	c.Grow(size)
	c.ID(&b.cluster)
	c.Int64(&b.toRaftID)
	layOutMember(&b.from, c)
	for m := range c.List(&b.marshaled, maxBatchMessages, 1) {
		c.Blob(m, maxEncodedMessageBytes)
	}
	c.Field(1, func() {
		for f := range c.List(&b.fingerprints, maxBatchMessages, 8+8+1+1) {
			c.Int64(&f.index)
			c.Int64(&f.term)
			c.Bool(&f.committed)
			for r := range c.List(&f.rangeChecksums, maxRangeChecksumsPerFingerprint, 8+8) {
				c.Int64(&r.entryCount)
				c.Int64(&r.checksum)
			}
		}
	})
}

// encodeRaftBatch encodes a batch of individually marshaled raft messages.
func encodeRaftBatch(cluster partition.UUID, to uint64, from Member, messages [][]byte, fingerprints ...logFingerprint) []byte {
	batch := raftBatch{cluster: cluster, toRaftID: to, from: from, marshaled: messages, fingerprints: fingerprints}
	return encodeMessage(kindRaftBatch, batch, layOutRaftBatch)
}

func decodeRaftBatch(body []byte) (raftBatch, error) {
	batch, err := decodeMessage(body, layOutRaftBatch)
	for _, marshaled := range batch.marshaled {
		m := new(pb.Message)
		if err := proto.Unmarshal(marshaled, m); err != nil {
			return raftBatch{}, malformedError(err)
		}
		if !isValidPeerMessage(m) || m.GetTo() != batch.toRaftID {
			return raftBatch{}, fmt.Errorf("%w: raft message of type %s", errMalformed, m.GetType())
		}
		batch.messages = append(batch.messages, m)
	}
	batch.marshaled = nil
	return batch, err
}

// isValidPeerMessage reports whether m is a well-formed message of a type that a peer may send.
// Proposals and raft's local messages never come from a peer, and a snapshot message carries only
// metadata.
func isValidPeerMessage(m *pb.Message) bool {
	switch m.GetType() {
	case pb.MsgSnap:
		meta := m.GetSnapshot().GetMetadata()
		if meta.GetIndex() < firstEntryIndex || meta.GetIndex() > maxIndex-maxRaftMessageBytes || meta.GetTerm() < 1 ||
			meta.GetTerm() > m.GetTerm() || len(m.GetSnapshot().GetData()) > 0 {
			return false
		}
	case pb.MsgApp, pb.MsgAppResp, pb.MsgHeartbeat, pb.MsgHeartbeatResp,
		pb.MsgVote, pb.MsgVoteResp, pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgTimeoutNow:
	default:
		return false
	}
	if m.GetTerm() > maxTerm || m.GetIndex() > maxIndex-maxRaftMessageBytes || m.GetCommit() > maxIndex {
		return false
	}
	next := m.GetIndex()
	for _, e := range m.GetEntries() {
		next++
		if e.GetIndex() != next || e.GetTerm() == 0 || e.GetTerm() > m.GetTerm() {
			return false
		}
	}
	return true
}

func encodeAck(code uint8) []byte { return []byte{messageVersion, kindAck, code} }

// isAcceptedAck reports whether response is an ack with the code ackAccepted.
func isAcceptedAck(response []byte) bool {
	kind, body, err := parseEnvelope(response)
	return err == nil && kind == kindAck && len(body) > 0 && body[0] == ackAccepted
}

// malformedError returns errMalformed, joined with err if that is not nil.
func malformedError(err error) error {
	if err == nil {
		return errMalformed
	}
	return errors.Join(errMalformed, err)
}

// decodeResponse decodes the result of a call, whose response must be of the given kind. If the
// call failed, it returns err.
func decodeResponse[T any](kind uint8, response []byte, err error, decode func([]byte) (T, error)) (T, error) {
	var zero T
	if err != nil {
		return zero, err
	}
	gotKind, body, err := parseEnvelope(response)
	if err != nil {
		return zero, err
	}
	if gotKind != kind {
		return zero, errMalformed
	}
	return decode(body)
}

// decodeHelloResponse decodes the result of a call as a hello, and reports whether it is one.
func decodeHelloResponse(response []byte, err error) (helloMessage, bool) {
	h, err := decodeResponse(kindHello, response, err, decodeHello)
	return h, err == nil
}
