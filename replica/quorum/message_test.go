package quorum

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire/wiretest"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestMessagesOfOtherReleasesDecode(t *testing.T) {
	one, two := Member{ID: 1, Directory: partition.UUID{11}, Addr: "a:1"}, Member{ID: 2, Directory: partition.UUID{12}, Addr: "b:2"}
	formed := formation{Cluster: partition.UUID{3}, Members: []Member{one, two}}
	sample := func(name string, msg []byte, decode func([]byte) (any, error)) wiretest.Message {
		return wiretest.Message{Name: name, Bytes: msg, Decode: func(b []byte) (any, error) {
			_, body, err := openEnvelope(b)
			if err != nil {
				return nil, err
			}
			return decode(body)
		}}
	}
	wiretest.StayCompatible(t, "testdata/golden/messages.txt",
		sample("hello", encodeHello(hello{ID: 1, Directory: partition.UUID{11}, Voters: []partition.BrokerID{1, 2}, formation: formed}),
			func(b []byte) (any, error) { return decodeHello(b) }),
		sample("post", posted(t, message(pb.MsgApp, entry(4, 4, "a"), entry(5, 5, ""))),
			func(b []byte) (any, error) { return decodePost(b) }),
		sample("post-fingerprints", encodePost(partition.UUID{3}, 9, one, nil, historyOf(0, 0, "1a 2 2b").fingerprint(3, true)),
			func(b []byte) (any, error) { return decodePost(b) }),
		sample("receipt", encodeReceipt(taken), func(b []byte) (any, error) { return wasTaken(append(encodeReceipt(taken)[:2:2], b...)), nil }),
		sample("chunk", encodeFixed(kindChunk, chunk{Cluster: partition.UUID{3}, Index: 4, Term: 5, From: 6, At: 7}),
			func(b []byte) (any, error) { return decodeFixed[chunk](b) }),
		sample("piece", encodePiece(piece{total: 8, sum: 9, data: []byte("data")}),
			func(b []byte) (any, error) { return decodePiece(b) }),
		sample("failure", encodeFixed(kindFailure, failure{Cluster: partition.UUID{3}, To: 4, From: 5}),
			func(b []byte) (any, error) { return decodeFixed[failure](b) }),
		sample("fetch", encodeFetch(fetch{cluster: partition.UUID{3}, self: two, after: 4}),
			func(b []byte) (any, error) { return decodeFetch(b) }),
		sample("news", encodeNews(news{formation: formed, roster: roster{voters: []Member{one}, learners: []Member{two}}, term: 6,
			leader: Voter{ID: 1, Addr: "a:1"}, commit: 1 << 33, snapshot: mark{7, 5}, first: 1<<33 - 1, entries: []newsEntry{{own: true}, {data: []byte("entry")}}}),
			func(b []byte) (any, error) { return decodeNews(b) }),
		sample("have", encodeFixed(kindHave, have{Cluster: partition.UUID{3}, Index: 4}),
			func(b []byte) (any, error) { return decodeFixed[have](b) }),
		sample("order", encodeOrder(partition.UUID{3}, Change{Add: two, Remove: 4}),
			func(b []byte) (any, error) { c, change, err := decodeOrder(b); return []any{c, change}, err }),
		sample("outcome", encodeOutcome(outcome{index: 4}),
			func(b []byte) (any, error) { return decodeOutcome(b) }),
		sample("outcome-busy", encodeOutcome(outcome{err: ErrBusy}),
			func(b []byte) (any, error) { return decodeOutcome(b) }),
	)
}
