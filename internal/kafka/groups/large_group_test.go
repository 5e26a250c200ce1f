package groups

import (
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The leader's SyncGroup rewrites the records of all members in one batch, which exceeds the default
// MaxBatchBytes here although each request is small.
func TestGroupWithLargeStateRebalances(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		const members, metadataBytes = 6, 200 << 10
		c := b.newClient("")
		joined := make([]*kmsg.JoinGroupResponse, members)
		var wg sync.WaitGroup
		for i := range joined {
			wg.Go(func() {
				joined[i] = c.mgr.JoinGroup(t.Context(), c, &kmsg.JoinGroupRequest{
					Group: "g", SessionTimeoutMillis: 20_000, ProtocolType: "connect",
					Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p", Metadata: make([]byte, metadataBytes)}},
				})
			})
		}
		wg.Wait()

		req := &kmsg.SyncGroupRequest{Group: "g", MemberID: joined[0].LeaderID, Generation: joined[0].Generation}
		for i, m := range joined {
			require.Zero(t, m.ErrorCode)
			require.Equal(t, req.Generation, m.Generation)
			req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: []byte(strconv.Itoa(i))})
		}
		require.Zero(t, c.mgr.SyncGroup(t.Context(), c, req).ErrorCode)
		for i, m := range joined {
			synced := c.mgr.SyncGroup(t.Context(), c, &kmsg.SyncGroupRequest{Group: "g", MemberID: m.MemberID, Generation: m.Generation})
			require.Equal(t, strconv.Itoa(i), string(synced.MemberAssignment))
		}
	})
}
