package quorum

import (
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestVoterSuppressesRepeatedAppendRejectionUntilNextHeartbeat(t *testing.T) {
	var e Engine
	rejection := func(index, term uint64) *pb.Message {
		return &pb.Message{Type: pb.MsgAppResp.Enum(), Reject: new(true), Index: &index, Term: &term}
	}
	require.False(t, e.isRepeatedAppendRejection(rejection(9, 1)))
	require.True(t, e.isRepeatedAppendRejection(rejection(9, 1)))
	require.False(t, e.isRepeatedAppendRejection(rejection(8, 1)), "the leader probes further back")
	require.False(t, e.isRepeatedAppendRejection(rejection(8, 2)), "another leader")
	require.False(t, e.isRepeatedAppendRejection(&pb.Message{Type: pb.MsgHeartbeatResp.Enum()}))
	require.False(t, e.isRepeatedAppendRejection(rejection(8, 2)), "the first rejection may have been lost")
}
