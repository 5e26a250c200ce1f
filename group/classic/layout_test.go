package classic

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

var (
	sampleAssignment = Assignment{Data: []byte{7}, Topics: []TopicPartitions{{"t", []int32{1, 2}}}}
	sampleMember     = Member{
		Identity: Identity{"m", "i"}, Client: "c", Host: "h", SessionMs: 1, RebalanceMs: 2, Protocols: []Protocol{{"p", []byte{3}}}, Assignment: sampleAssignment,
		Subscription: Subscription{Version: 3, Topics: []string{"t"}, Owned: []partition.ID{{Partition: 1}}, Rack: "r", Translatable: true, Assignor: "a"},
	}
	sampleRequest = Request{
		Op: Join, Group: "g", Member: sampleMember, Generation: 4, ProtocolType: "y", Protocol: "p", NewID: "n", RequireID: true, CanSkipAssignment: true,
		InitialDelayMs: 5, Seen: 6, Assignments: []MemberAssignment{{"m", sampleAssignment}}, Leaving: []Identity{{"l", "j"}},
		Commits: []offsets.PartitionCommit{{ID: partition.ID{Partition: 2}, Offset: 8, Epoch: 9, Metadata: "x"}},
	}
	sampleResponse = Response{
		Code: 1, Error: 2, ProtocolType: "y", Protocol: "p", MemberID: "m", Generation: 3, Leader: "l", Members: []MemberMetadata{{Identity{"m", "i"}, []byte{4}}},
		SkipAssignment: true, Assignment: sampleAssignment, Translated: true, Version: 5, Left: []Error{6}, Committed: []partition.Code{7},
	}
	sampleDescription = Description{Translated: true, Header: Header{Stable, 1, "y", "p", "m"}, Members: []*Member{&sampleMember}}
)

func encode(m interface{ Layout(c *wire.Codec) }) []byte {
	w := wire.NewWriter(nil)
	m.Layout(w.Codec())
	return w.Bytes()
}

// The bytes are a wire format, and those of the header and the member are stored too.
func TestEncodingsAreStable(t *testing.T) {
	require.Equal(t, "010167016d0169016301680000000100000002010170020300030101740100000000000000000000000000000000000000010172010161"+
		"02070101740200000001000000020000000401790170016e010100000005000000000000000601016d0207010174020000000100000002"+
		"01016c016a0100000000000000000000000000000000000000020000000000000008000000090178", hex.EncodeToString(encode(&sampleRequest)))
	require.Equal(t, "0001000201790170016d00000003016c01016d01690204010207010174020000000100000002010005010006010007", hex.EncodeToString(encode(&sampleResponse)))
	require.Equal(t, "01030000000101790170016d01016d01690163016800000001000000020101700203000301017401000000000000000000000000000000"+
		"000000000101720101610207010174020000000100000002", hex.EncodeToString(encode(&sampleDescription)))
}

func TestMessagesRoundTrip(t *testing.T) {
	request, err := wire.Decode[Request](encode(&sampleRequest))
	require.NoError(t, err)
	require.Equal(t, sampleRequest, request)
	response, err := wire.Decode[Response](encode(&sampleResponse))
	require.NoError(t, err)
	require.Equal(t, sampleResponse, response)
	require.Equal(t, sampleDescription, wire.NewReader(encode(&sampleDescription)).Read((*Description).Layout))
}

func FuzzDecodeRequest(f *testing.F) {
	f.Add(encode(&sampleRequest))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := wire.Decode[Request](b); err == nil {
			again, err := wire.Decode[Request](encode(&m))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
	})
}

func FuzzDecodeResponse(f *testing.F) {
	f.Add(encode(&sampleResponse))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := wire.Decode[Response](b); err == nil {
			again, err := wire.Decode[Response](encode(&m))
			require.NoError(t, err)
			require.Equal(t, m, again)
		}
	})
}
