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
	cluster  partition.UUID
	toRaftID uint64
	from     Member
	messages []*pb.Message

	fingerprints []logFingerprint // optional wire field 1
}

const (
	logFingerprintsFieldTag         = 1
	maxRangeChecksumsPerFingerprint = 32 // per fingerprint
)

func newEnvelope(kind uint8) *wire.Writer {
	var w wire.Writer
	w.Uint8(messageVersion)
	w.Uint8(kind)
	return &w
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
		err = wire.NewReader(body[n:]).Rest(nil)
	}
	if err != nil {
		return m, malformedError(err)
	}
	return m, nil
}

func encodeHello(h helloMessage) []byte {
	w := newEnvelope(kindHello)
	w.Int32(int32(h.ID))
	w.ID(h.Directory)
	w.Count(len(h.Voters))
	for _, id := range h.Voters {
		w.Int32(int32(id))
	}
	w.ID(h.Cluster)
	encodeMembers(w, h.Members)
	h.encodeOptionalFields(w)
	return w.Bytes()
}

func decodeHello(body []byte) (helloMessage, error) {
	r := wire.NewReader(body)
	h := helloMessage{ID: partition.BrokerID(r.Int32()), Directory: r.ID()}
	for range r.Count(maxVoters, 4) {
		h.Voters = append(h.Voters, partition.BrokerID(r.Int32()))
	}
	h.Cluster = r.ID()
	h.Members = decodeMembers(r)
	if err := r.Rest(h.decodeOptionalField); err != nil {
		return helloMessage{}, malformedError(err)
	}
	if h.ID < 1 || h.Directory == (partition.UUID{}) {
		return helloMessage{}, fmt.Errorf("%w: hello of nobody", errMalformed)
	}
	if h.Cluster == (partition.UUID{}) && len(h.Members) == 0 {
		return h, nil
	}
	if err := h.initialCluster.validate(); err != nil {
		return helloMessage{}, malformedError(err)
	}
	return h, nil
}

// encodeRaftBatch encodes a batch of individually marshaled raft messages.
func encodeRaftBatch(cluster partition.UUID, to uint64, from Member, messages [][]byte, fingerprints ...logFingerprint) []byte {
	size := 128
	for _, m := range messages {
		size += len(m) + 10
	}
	w := wire.NewWriter(make([]byte, 0, size))
	w.Uint8(messageVersion)
	w.Uint8(kindRaftBatch)
	w.ID(cluster)
	w.Int64(int64(to))
	encodeMember(w, from)
	w.Count(len(messages))
	for _, m := range messages {
		w.Blob(m)
	}
	if len(fingerprints) > 0 {
		w.Field(logFingerprintsFieldTag, func(w *wire.Writer) { encodeLogFingerprints(w, fingerprints) })
	}
	return w.Bytes()
}

func encodeLogFingerprints(w *wire.Writer, fingerprints []logFingerprint) {
	w.Count(len(fingerprints))
	for _, f := range fingerprints {
		w.Int64(int64(f.index))
		w.Int64(int64(f.term))
		w.Bool(f.committed)
		w.Count(len(f.rangeChecksums))
		for _, r := range f.rangeChecksums {
			w.Int64(int64(r.entryCount))
			w.Int64(int64(r.checksum))
		}
	}
}

func decodeLogFingerprints(r *wire.Reader) []logFingerprint {
	var fingerprints []logFingerprint
	for range r.Count(maxBatchMessages, 8+8+1+1) {
		f := logFingerprint{entryID: entryID{uint64(r.Int64()), uint64(r.Int64())}, committed: r.Bool()}
		for range r.Count(maxRangeChecksumsPerFingerprint, 8+8) {
			f.rangeChecksums = append(f.rangeChecksums, rangeChecksum{uint64(r.Int64()), uint64(r.Int64())})
		}
		fingerprints = append(fingerprints, f)
	}
	return fingerprints
}

func decodeRaftBatch(body []byte) (raftBatch, error) {
	r := wire.NewReader(body)
	batch := raftBatch{cluster: r.ID(), toRaftID: uint64(r.Int64()), from: decodeMember(r)}
	for range r.Count(maxBatchMessages, 1) {
		m := new(pb.Message)
		if err := proto.Unmarshal(r.Blob(maxEncodedMessageBytes), m); err != nil {
			return raftBatch{}, malformedError(err)
		}
		if !isValidPeerMessage(m) || m.GetTo() != batch.toRaftID {
			return raftBatch{}, fmt.Errorf("%w: raft message of type %s", errMalformed, m.GetType())
		}
		batch.messages = append(batch.messages, m)
	}
	err := r.Rest(func(field int, content *wire.Reader) {
		if field == logFingerprintsFieldTag {
			batch.fingerprints = decodeLogFingerprints(content)
		}
	})
	if err != nil {
		return raftBatch{}, malformedError(err)
	}
	return batch, nil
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
