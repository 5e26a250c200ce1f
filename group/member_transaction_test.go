package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func TestServiceAbortsTransactionWithItsMember(t *testing.T) {
	for name, remove := range map[string]func(*serviceFixture){
		"session timeout": func(*serviceFixture) { advance(time.Second) },
		"leave": func(f *serviceFixture) {
			f.Heartbeat(f.t.Context(), HeartbeatRequest{Group: "g", Member: "m", Epoch: Leave, Sequence: 2})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, f *serviceFixture) {
				ctx := t.Context()
				join := HeartbeatRequest{Group: "g", Member: "m", Epoch: Join, Sequence: 1, Topics: []string{"rides"}, SessionMs: 1000}
				require.Equal(t, partition.OK, f.Heartbeat(ctx, join).Code)
				id := f.InitTransactions(ctx, txn.InitRequest{Name: "t", Owner: txn.MemberOwner("g", "m"), TimeoutMs: 60_000}).Producer
				f.JoinTransaction(ctx, txn.JoinRequest{Name: "t", Producer: id, Add: true, Participants: []txn.Participant{{Group: "g"}}})
				f.restart()
				advance(500 * time.Millisecond)
				require.Equal(t, txn.Open, f.transactionInfo().Phase)

				remove(f)
				require.Equal(t, txn.Aborted, f.transactionInfo().Verdict)
			})
		})
	}
}

func TestFetchListsPendingOffsetsOnlyOnRequest(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a")
	require.Equal(t, "ok", s.commitPending(1, 1, fromX, "a0"))
	fetch := func(acceptPending bool) offsets.FetchResponse {
		sent := offsets.FetchRequest{Member: "x", MemberEpoch: 1, Partitions: parsePartitionIDs("a0 a1"), AcceptPending: acceptPending}
		w := wire.NewWriter(nil)
		sent.Layout(w.Codec())
		received, err := wire.Decode[offsets.FetchRequest](w.Bytes())
		require.NoError(t, err)
		return s.coordinator.Fetch(received)
	}
	require.Equal(t, offsets.FetchResponse{Code: partition.CoordinatorLoading}, fetch(false))
	require.Equal(t, parsePartitionIDs("a0"), fetch(true).Pending)
	require.Len(t, fetch(true).Partitions, 2)
}
