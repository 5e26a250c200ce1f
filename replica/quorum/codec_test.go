package quorum

import (
	"encoding/hex"
	"errors"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// The bytes below match files that are already on users' disks. If this test fails, bump
// stateVersion; do not edit want.
func TestStateFileEncodingMatchesGoldenBytes(t *testing.T) {
	k := durableState{
		Cluster: partition.UUID{0: 0xAA, 15: 1},
		Members: []Member{
			{ID: 1, Directory: partition.UUID{0: 0xBB, 15: 2}, Addr: "a:1"},
			{ID: 2, Directory: partition.UUID{0: 0xCC, 15: 3}, Addr: ""},
		},
		Self: 2, Directory: partition.UUID{0: 0xCC, 15: 3},
		Term: 7, Vote: 0xFEDCBA9876543210, Commit: 258,
	}
	const want = "aa000000000000000000000000000001" + // cluster
		"00000002" + "cc000000000000000000000000000003" + // self, directory
		"0000000000000007" + "fedcba9876543210" + "0000000000000102" + // term, vote, commit
		"02" + // voters
		"00000001" + "bb000000000000000000000000000002" + "03" + "613a31" +
		"00000002" + "cc000000000000000000000000000003" + "00"
	require.Equal(t, want, hex.EncodeToString(encodeState(k)))
	back, err := decodeState(encodeState(k))
	require.NoError(t, err)
	require.Equal(t, k, back)
	require.EqualValues(t, 1, k.fileFormatVersion())

	for _, later := range []struct {
		addedLater  bool
		observer    bool
		incarnation uint64
		version     uint16
		tail        string
	}{
		{true, false, 0, 2, "01"},
		{false, false, 3, 3, "00" + "0000000000000003"},
		{true, false, 3, 3, "01" + "0000000000000003"},
		{false, true, 3, 3, "02" + "0000000000000003"},
	} {
		k.AddedAfterBootstrap, k.IsObserver, k.Incarnation = later.addedLater, later.observer, later.incarnation
		require.Equal(t, want+later.tail, hex.EncodeToString(encodeState(k)))
		require.Equal(t, later.version, k.fileFormatVersion())
		back, err := decodeState(encodeState(k))
		require.NoError(t, err)
		require.Equal(t, k, back)
	}
}

// Raft IDs are stored in persisted votes, so their derivation must never change.
func TestRaftIDDerivationMatchesGoldenValues(t *testing.T) {
	require.Equal(t, uint64(0x5553a56f6c51e499), raftID(1, partition.UUID{15: 1}))
	require.NotEqual(t, raftID(1, partition.UUID{15: 1}), raftID(1, partition.UUID{15: 2}))
	require.NotEqual(t, raftID(1, partition.UUID{15: 1}), raftID(2, partition.UUID{15: 1}))
}

func TestDecodeStateRejectsInvalidState(t *testing.T) {
	good := func() durableState {
		return durableState{
			Cluster: partition.UUID{1}, Members: []Member{{ID: 1, Directory: partition.UUID{1}}, {ID: 2, Directory: partition.UUID{2}}},
			Self: 1, Directory: partition.UUID{1},
		}
	}
	tests := []struct {
		name   string
		damage func(*durableState)
	}{
		{"no cluster", func(k *durableState) { k.Cluster = partition.UUID{} }},
		{"no voters", func(k *durableState) { k.Members = nil }},
		{"voters out of order", func(k *durableState) { k.Members[0].ID = 3 }},
		{"a voter twice", func(k *durableState) { k.Members[1].ID = 1 }},
		{"voter without directory", func(k *durableState) { k.Members[1].Directory = partition.UUID{} }},
		{"term above the maximum", func(k *durableState) { k.Term = maxTerm + 1 }},
		{"negative commit", func(k *durableState) { k.Commit = 1 << 63 }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := good()
			_, err := decodeState(encodeState(k))
			require.NoError(t, err)
			tt.damage(&k)
			_, err = decodeState(encodeState(k))
			require.Error(t, err)
		})
	}
	_, err := decodeState(append(encodeState(good()), 0))
	require.Error(t, err, "standing 0 without an incarnation")
	_, err = decodeState(append(encodeState(good()), make([]byte, 9)...))
	require.Error(t, err, "incarnation 0")
	k := good()
	k.Incarnation = 1
	_, err = decodeState(append(encodeState(k), 0))
	require.Error(t, err, "bytes left over")
	_, err = decodeState(append(encodeState(good()), 3, 0, 0, 0, 0, 0, 0, 0, 1))
	require.Error(t, err, "unknown standing")
}

func newRaftMessage(kind pb.MessageType, entries ...*pb.Entry) *pb.Message {
	return &pb.Message{Type: kind.Enum(), To: new(uint64(9)), From: new(uint64(8)), Term: new(uint64(5)), Index: new(uint64(3)), Entries: entries}
}

func newEntry(index, term uint64, text string) *pb.Entry {
	e := &pb.Entry{Index: new(index), Term: new(term), Type: pb.EntryNormal.Enum()}
	if text != "" {
		e.Data = []byte(text)
	}
	return e
}

func encodeTestRaftBatch(t testing.TB, messages ...*pb.Message) []byte {
	var encoded [][]byte
	for _, m := range messages {
		b, err := proto.Marshal(m)
		require.NoError(t, err)
		encoded = append(encoded, b)
	}
	return encodeRaftBatch(partition.UUID{1}, 9, Member{ID: 1, Directory: testDirectoryID(1)}, encoded)
}

func TestDecodeRaftBatchRejectsInvalidMessages(t *testing.T) {
	tests := []struct {
		name string
		m    *pb.Message
		ok   bool
	}{
		{"entries", newRaftMessage(pb.MsgApp, newEntry(4, 4, "a"), newEntry(5, 5, "")), true},
		{"vote", newRaftMessage(pb.MsgVote), true},
		{"heartbeat", newRaftMessage(pb.MsgHeartbeat), true},
		{"proposal", newRaftMessage(pb.MsgProp), false},
		{"snapshot", newRaftMessage(pb.MsgSnap), false},
		{"local message", newRaftMessage(pb.MsgHup), false},
		{"message to storage", newRaftMessage(pb.MsgStorageAppendResp), false},
		{"gap before the entries", newRaftMessage(pb.MsgApp, newEntry(5, 4, "a")), false},
		{"gap within the entries", newRaftMessage(pb.MsgApp, newEntry(4, 4, "a"), newEntry(6, 4, "b")), false},
		{"entry of a later term", newRaftMessage(pb.MsgApp, newEntry(4, 6, "a")), false},
		{"entry of term 0", newRaftMessage(pb.MsgApp, newEntry(4, 0, "a")), false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			kind, body, err := parseEnvelope(encodeTestRaftBatch(t, newRaftMessage(pb.MsgHeartbeat), tt.m))
			require.NoError(t, err)
			require.EqualValues(t, kindRaftBatch, kind)
			p, err := decodeRaftBatch(body)
			if !tt.ok {
				require.ErrorIs(t, err, errMalformed)
				return
			}
			require.NoError(t, err)
			require.Len(t, p.messages, 2)
			require.True(t, proto.Equal(tt.m, p.messages[1]))
		})
	}
}

func TestHelloMessageSurvivesEncodeAndDecode(t *testing.T) {
	for _, h := range []helloMessage{newVoterHello(2, 2), memberHello(3, 1, 1, 2, 3)} {
		kind, body, err := parseEnvelope(encodeHello(h))
		require.NoError(t, err)
		require.EqualValues(t, kindHello, kind)
		back, err := decodeHello(body)
		require.NoError(t, err)
		require.Equal(t, h, back)
	}
}

func TestMessageOfNewerProtocolVersionIsRejected(t *testing.T) {
	_, _, err := parseEnvelope([]byte{messageVersion + 1, kindHello, 0})
	require.ErrorIs(t, err, errNewerVersion)
	_, _, err = parseEnvelope([]byte{1})
	require.ErrorIs(t, err, errMalformed)
	require.False(t, isAcceptedAck(encodeAck(ackRejected)))
	require.True(t, isAcceptedAck(encodeAck(ackAccepted)))
	require.False(t, isAcceptedAck(nil))
}

func FuzzMessages(f *testing.F) {
	f.Add(encodeHello(newVoterHello(1, 1)))
	f.Add(encodeHello(memberHello(1, 1, 1, 2, 3)))
	f.Add(encodeTestRaftBatch(f, newRaftMessage(pb.MsgApp, newEntry(4, 4, "a"), newEntry(5, 5, ""))))
	f.Add(encodeAck(ackAccepted))
	for _, b := range sampleMessages() {
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		kind, body, err := parseEnvelope(b)
		if err != nil {
			return
		}
		isAcceptedAck(b)
		if h, err := decodeHello(body); err == nil && kind == kindHello {
			_, body, _ = parseEnvelope(encodeHello(h))
			back, err := decodeHello(body)
			require.NoError(t, err)
			require.Equal(t, h, back)
		}
		for _, again := range [][]byte{
			reencodeFixedSizeMessage[snapshotChunkRequest](body, kindSnapshotChunkRequest), reencode(body, decodeChunkResponse, encodeChunkResponse),
			reencodeFixedSizeMessage[snapshotDownloadFailure](body, kindSnapshotFailure),
			reencode(body, decodeFetchRequest, encodeFetchRequest), reencode(body, decodeObserverUpdate, encodeObserverUpdate),
			reencodeFixedSizeMessage[observerUpdateAck](body, kindObserverUpdateAck),
			reencode(body, decodeVoterChangeRequestStruct, encodeVoterChangeRequestStruct), reencode(body, decodeVoterChangeResponse, encodeVoterChangeResponse),
		} {
			require.NotEqual(t, []byte{}, again)
		}
		if p, err := decodeRaftBatch(body); err == nil {
			for _, m := range p.messages {
				require.True(t, isValidPeerMessage(m))
			}
		}
	})
}

func FuzzState(f *testing.F) {
	f.Add(encodeState(durableState{initialCluster: memberHello(1, 1, 1, 2, 3).initialCluster, Self: 1, Directory: testDirectoryID(1), Term: 3, Vote: 4, Commit: 5}))
	f.Fuzz(func(t *testing.T, b []byte) {
		k, err := decodeState(b)
		if err != nil {
			return
		}
		back, err := decodeState(encodeState(k))
		require.NoError(t, err)
		require.Equal(t, k, back)
	})
}

// sampleMessages returns an encoded message of each kind except hello, raft batch and ack.
func sampleMessages() [][]byte {
	f := memberHello(1, 1, 1, 2, 3).initialCluster
	return [][]byte{
		encodeFixedSizeMessage(kindSnapshotChunkRequest, snapshotChunkRequest{Cluster: f.Cluster, Index: 5, Term: 2, From: 7, Offset: 9}),
		encodeChunkResponse(snapshotChunkResponse{totalSize: 10, checksum: 3, data: []byte("piece")}),
		encodeFixedSizeMessage(kindSnapshotFailure, snapshotDownloadFailure{Cluster: f.Cluster, To: 1, From: 2}),
		encodeFetchRequest(fetchRequest{cluster: f.Cluster, from: f.Members[0], afterIndex: 12}),
		encodeObserverUpdate(observerUpdate{
			initialCluster: f, membership: initialMembership(f), term: 3, leader: Voter{ID: 2, Addr: "b"}, commitIndex: 9, snapshotToDownload: entryID{4, 2},
			firstIndex: 8, entries: []observerUpdateEntry{{data: []byte("a")}, {isRaftInternal: true}},
		}),
		encodeFixedSizeMessage(kindObserverUpdateAck, observerUpdateAck{Cluster: f.Cluster, Index: 4}),
		encodeVoterChangeRequestStruct(voterChangeRequest{f.Cluster, Change{Add: f.Members[1]}}),
		encodeVoterChangeResponse(engineRequestResult{index: 4}),
	}
}

func encodeVoterChangeRequestStruct(o voterChangeRequest) []byte {
	return encodeVoterChangeRequest(o.cluster, o.change)
}

func decodeVoterChangeRequestStruct(body []byte) (voterChangeRequest, error) {
	cluster, c, err := decodeVoterChangeRequest(body)
	return voterChangeRequest{cluster, c}, err
}

// reencode decodes body and returns the body of its new encoding. The result is nil if body does
// not decode, and empty if the new encoding does not decode.
func reencode[T any](body []byte, decode func([]byte) (T, error), encode func(T) []byte) []byte {
	v, err := decode(body)
	if err != nil {
		return nil
	}
	_, inner, err := parseEnvelope(encode(v))
	if err != nil {
		return []byte{}
	}
	if _, err := decode(inner); err != nil {
		return []byte{}
	}
	return inner
}

func reencodeFixedSizeMessage[T any](body []byte, kind uint8) []byte {
	return reencode(body, decodeFixedSizeMessage[T], func(m T) []byte { return encodeFixedSizeMessage(kind, m) })
}

func TestMessagesSurviveEncodeAndDecode(t *testing.T) {
	for _, b := range sampleMessages() {
		kind, body, err := parseEnvelope(b)
		require.NoError(t, err)
		var again []byte
		switch kind {
		case kindSnapshotChunkRequest:
			again = reencodeFixedSizeMessage[snapshotChunkRequest](body, kindSnapshotChunkRequest)
		case kindSnapshotChunkResponse:
			again = reencode(body, decodeChunkResponse, encodeChunkResponse)
		case kindSnapshotFailure:
			again = reencodeFixedSizeMessage[snapshotDownloadFailure](body, kindSnapshotFailure)
		case kindFetchRequest:
			again = reencode(body, decodeFetchRequest, encodeFetchRequest)
		case kindObserverUpdate:
			again = reencode(body, decodeObserverUpdate, encodeObserverUpdate)
		case kindObserverUpdateAck:
			again = reencodeFixedSizeMessage[observerUpdateAck](body, kindObserverUpdateAck)
		case kindVoterChangeRequest:
			again = reencode(body, decodeVoterChangeRequestStruct, encodeVoterChangeRequestStruct)
		case kindVoterChangeResponse:
			again = reencode(body, decodeVoterChangeResponse, encodeVoterChangeResponse)
		}
		require.Equal(t, body, again, "kind %d", kind)
	}
	for _, err := range append([]error{nil, &outcomeUnknownError{ErrClosed}, errDisk}, voterChangeErrorsByCode[1:]...) {
		_, body, _ := parseEnvelope(encodeVoterChangeResponse(engineRequestResult{err: err}))
		out, e := decodeVoterChangeResponse(body)
		require.NoError(t, e)
		switch {
		case err == nil:
			require.NoError(t, out.err)
		case errors.Is(err, ErrOutcomeUnknown) || errors.Is(err, errDisk):
			require.ErrorIs(t, out.err, ErrOutcomeUnknown)
		default:
			require.ErrorIs(t, out.err, err)
			require.NotErrorIs(t, out.err, ErrOutcomeUnknown)
		}
	}
}

// A configuration change is stored as a record whose header "t" holds the entry type, and whose
// value is raft's ConfChangeV2 with this package's encoding as its context. This format must not
// change.
func TestConfChangeEncodingMatchesGoldenBytes(t *testing.T) {
	change := confChange{kind: confChangePromoteLearner, member: Member{ID: 5, Directory: partition.UUID{0: 0xDD, 15: 4}, Addr: "e:1"}}
	const context = "01" + "02" + "00000005" + "dd000000000000000000000000000004" + "03" + "653a31" // version, kind, id, directory, addr
	require.Equal(t, context, hex.EncodeToString(change.encode().GetContext()))

	// The bytes hold one change (field 2) of type AddNode (0) for the member's raft ID, and the
	// context (field 3).
	written, err := hex.DecodeString("120d080010a68094fde5a2a4ec9a011a1a010200000005dd00000000000000000000000000000403653a31")
	require.NoError(t, err)
	read := new(pb.ConfChangeV2)
	require.NoError(t, proto.Unmarshal(written, read))
	require.True(t, proto.Equal(change.encode(), read))
	back, err := decodeConfChange(read.GetContext())
	require.NoError(t, err)
	require.Equal(t, change, back)

	var b log.Builder
	e := &pb.Entry{Term: new(uint64(3)), Index: new(uint64(8)), Type: pb.EntryConfChangeV2.Enum(), Data: written}
	b.Append(0, nil, e.GetData(), entryHeaders(e))
	batch := b.Build()
	batch.Place(8, 3)
	for r, err := range batch.Records() {
		require.NoError(t, err)
		require.Equal(t, []log.Header{{Key: "t", Value: []byte{2}}}, r.Headers)
		got, err := entryFromRecord(batch.Epoch(), r)
		require.NoError(t, err)
		require.True(t, proto.Equal(e, got))
	}
}
