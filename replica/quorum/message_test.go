package quorum

import (
	"testing"

	"github.com/samsalog/samsa/internal/base/wire/wiretest"
	"github.com/samsalog/samsa/partition"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestMessagesStayCompatibleAcrossReleases(t *testing.T) {
	one, two := Member{ID: 1, Directory: partition.UUID{11}, Addr: "a:1"}, Member{ID: 2, Directory: partition.UUID{12}, Addr: "b:2"}
	initial := initialCluster{Cluster: partition.UUID{3}, Members: []Member{one, two}}
	sample := func(name string, msg []byte, decode func([]byte) (any, error)) wiretest.Message {
		return wiretest.Message{Name: name, Bytes: msg, Decode: func(b []byte) (any, error) {
			_, body, err := parseEnvelope(b)
			if err != nil {
				return nil, err
			}
			return decode(body)
		}}
	}
	wiretest.StayCompatible(t, "testdata/golden/messages.txt",
		sample("hello", encodeHello(helloMessage{ID: 1, Directory: partition.UUID{11}, Voters: []partition.BrokerID{1, 2}, initialCluster: initial}),
			func(b []byte) (any, error) { return decodeHello(b) }),
		sample("post", encodeTestRaftBatch(t, newRaftMessage(pb.MsgApp, newEntry(4, 4, "a"), newEntry(5, 5, ""))),
			func(b []byte) (any, error) { return decodeRaftBatch(b) }),
		sample("post-fingerprints", encodeRaftBatch(partition.UUID{3}, 9, one, nil, parseLogView(0, 0, "1a 2 2b").fingerprintAt(3, true)),
			func(b []byte) (any, error) { return decodeRaftBatch(b) }),
		sample("receipt", encodeAck(ackAccepted), func(b []byte) (any, error) { return isAcceptedAck(append(encodeAck(ackAccepted)[:2:2], b...)), nil }),
		sample("chunk", encodeFixedSizeMessage(kindSnapshotChunkRequest, snapshotChunkRequest{Cluster: partition.UUID{3}, Index: 4, Term: 5, From: 6, Offset: 7}),
			func(b []byte) (any, error) { return decodeFixedSizeMessage[snapshotChunkRequest](b) }),
		sample("piece", encodeChunkResponse(snapshotChunkResponse{totalSize: 8, checksum: 9, data: []byte("data")}),
			func(b []byte) (any, error) { return decodeChunkResponse(b) }),
		sample("failure", encodeFixedSizeMessage(kindSnapshotFailure, snapshotDownloadFailure{Cluster: partition.UUID{3}, To: 4, From: 5}),
			func(b []byte) (any, error) { return decodeFixedSizeMessage[snapshotDownloadFailure](b) }),
		sample("fetch", encodeFetchRequest(fetchRequest{cluster: partition.UUID{3}, from: two, afterIndex: 4}),
			func(b []byte) (any, error) { return decodeFetchRequest(b) }),
		sample("news", encodeObserverUpdate(observerUpdate{initialCluster: initial, membership: membership{voters: []Member{one}, learners: []Member{two}}, term: 6,
			leader: Voter{ID: 1, Addr: "a:1"}, commitIndex: 1 << 33, snapshotToDownload: entryID{7, 5}, firstIndex: 1<<33 - 1, entries: []observerUpdateEntry{{isRaftInternal: true}, {data: []byte("entry")}}}),
			func(b []byte) (any, error) { return decodeObserverUpdate(b) }),
		sample("have", encodeFixedSizeMessage(kindObserverUpdateAck, observerUpdateAck{Cluster: partition.UUID{3}, Index: 4}),
			func(b []byte) (any, error) { return decodeFixedSizeMessage[observerUpdateAck](b) }),
		sample("order", encodeVoterChangeRequest(partition.UUID{3}, Change{Add: two, Remove: 4}),
			func(b []byte) (any, error) {
				c, change, err := decodeVoterChangeRequest(b)
				return []any{c, change}, err
			}),
		sample("outcome", encodeVoterChangeResponse(engineRequestResult{index: 4}),
			func(b []byte) (any, error) { return decodeVoterChangeResponse(b) }),
		sample("outcome-busy", encodeVoterChangeResponse(engineRequestResult{err: ErrBusy}),
			func(b []byte) (any, error) { return decodeVoterChangeResponse(b) }),
	)
}
