package quorum

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// encodeHeartbeat returns a raft batch from broker 1 that holds one heartbeat of term 1000.
func encodeHeartbeat(t *testing.T, cluster partition.UUID, from, to, commit uint64) []byte {
	m := &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(from), To: new(to), Term: new(uint64(1000)), Commit: new(commit)}
	b, err := proto.Marshal(m)
	require.NoError(t, err)
	return encodeRaftBatch(cluster, to, Member{ID: 1, Directory: partition.UUID{15: 1}, Addr: "voter-1"}, [][]byte{b})
}

func TestVoterRejectsMessagesForOtherClusterOrRecipient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		m.propose(m.awaitLeader(1, 2, 3), "a")
		q := m.nodes[2].quorum
		cluster, me := q.Status().Cluster, q.selfRaftID
		one := raftID(1, m.nodes[1].directory)
		for name, msg := range map[string][]byte{
			"another cluster":               encodeHeartbeat(t, partition.UUID{1}, one, me, 0),
			"no cluster":                    encodeHeartbeat(t, partition.UUID{}, one, me, 0),
			"previous owner of the address": encodeHeartbeat(t, cluster, one, me+1, 0),
		} {
			response, err := q.Handle(t.Context(), msg)
			require.NoError(t, err, name)
			require.False(t, isAcceptedAck(response), name)
			h, gotHello := decodeHelloResponse(response, nil)
			require.Equal(t, name == "another cluster", gotHello, name)
			if gotHello {
				require.Equal(t, cluster, h.Cluster, "the response names the receiver's cluster")
			}
		}
		response, err := q.Handle(t.Context(), encodeHeartbeat(t, cluster, one+1, me, 0))
		require.NoError(t, err)
		require.True(t, isAcceptedAck(response))
		synctest.Wait()
		require.Less(t, q.Status().Term, log.Epoch(1000), "a message with a mismatched sender must be ignored")
		for _, garbage := range [][]byte{nil, {1}, {2, 1}, {1, 77, 3}, {1, kindHello}, {1, kindRaftBatch, 1, 2, 3}} {
			_, err := q.Handle(t.Context(), garbage)
			require.Error(t, err)
		}
		m.stopAll(1, 2, 3)
		_, err = q.Handle(t.Context(), encodeHeartbeat(t, cluster, one, me, 0))
		require.ErrorIs(t, err, ErrClosed)
		_, err = q.Handle(t.Context(), encodeHello(newVoterHello(1, 1)))
		require.ErrorIs(t, err, ErrClosed)
	})
}

// If a heartbeat's commit index is beyond the end of a voter's log, the voter has lost entries that
// it had acknowledged.
func TestVoterStopsWhenHeartbeatCommitIndexExceedsItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		m.propose(m.awaitLeader(1, 2, 3), "a")
		q := m.nodes[2].quorum
		_, err := q.Handle(t.Context(), encodeHeartbeat(t, q.Status().Cluster, raftID(1, m.nodes[1].directory), q.selfRaftID, 500))
		require.NoError(t, err)
		err = <-m.nodes[2].runResult
		require.ErrorIs(t, err, replica.ErrOldDirectory)
		require.ErrorContains(t, err, "500")
		m.net.unregister("voter-2")
		m.stopAll(1, 3)
	})
}

func TestRaftPanicStopsVoterButNotProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		m.propose(m.awaitLeader(1, 2, 3), "a")
		m.nodes[2].quorum.requests <- engineRequest{done: make(chan engineRequestResult, 1), start: func(e *Engine) (Token, error) {
			e.callRaft(func(*raft.RawNode) { panic("an invariant of raft") })
			return 0, nil
		}}
		err := <-m.nodes[2].runResult
		require.ErrorContains(t, err, "stopped itself")
		require.NotErrorIs(t, err, replica.ErrOldDirectory)
		m.net.unregister("voter-2")
		m.stopAll(1, 3)
	})
}

func TestRequestsBlockUntilQuorumIsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, err := Open(Config{Self: 1, Directory: testDirectoryID(1), Dir: "d", Voters: testVoters(3)}, noPeers{}, applyFunc(func(log.Offset, []byte) {}))
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = q.Handle(ctx, encodeHello(newVoterHello(2, 2)))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		_, err = q.Propose(ctx, log.NoEpoch, []byte("a"))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotErrorIs(t, err, ErrOutcomeUnknown)
		require.NoError(t, q.Close())
	})
}
