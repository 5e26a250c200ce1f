package group

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

func TestMemberIsDownOnlyIfBrokerIsFencedAndNoHeartbeatIsPending(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "embedded", Topics: []string{"a"}, SessionMs: 9000, Home: Home{Broker: 3}})
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "remote", Topics: []string{"a"}})
	c := s.coordinator
	describe := func(fenced partition.BrokerID, after time.Duration) []MemberInfo {
		info := c.Info()
		c.describeDownMembers(&info, []partition.Broker{{ID: 2, Fenced: fenced == 2}, {ID: 3, Fenced: fenced == 3}}, c.now.Add(after))
		require.Zero(t, info.Members[1].DownBroker, "a remote member depends on no broker")
		return info.Members
	}
	require.Zero(t, describe(2, 0)[0].DownBroker)
	require.EqualValues(t, 3, describe(3, 0)[0].DownBroker)
	require.Equal(t, 7*time.Second, describe(3, 2*time.Second)[0].SessionLeft)
	require.Zero(t, describe(3, time.Minute)[0].SessionLeft, "the removal is overdue")

	m := c.members["embedded"]
	m.revokeDeadline = c.now.Add(time.Second)
	require.Equal(t, time.Second, describe(3, 0)[0].SessionLeft)
	m.delayedHeartbeat = &delayedHeartbeat{}
	require.Zero(t, describe(3, 0)[0].DownBroker, "the fenced broker is still running")
}

func TestDescribeResponseCarriesDownMembersInTrailingField(t *testing.T) {
	resp := DescribeResponse{Info: Info{Members: []MemberInfo{{ID: "a"}, {ID: "b"}}}}
	released := encodeMessage(&resp)
	resp.Info.Members[1].DownBroker = 3
	resp.Info.Members[1].SessionLeft = 7 * time.Second
	encoded := encodeMessage(&resp)
	require.True(t, bytes.HasPrefix(encoded, released))

	decoded, err := wire.Decode[DescribeResponse](encoded)
	require.NoError(t, err)
	require.Zero(t, decoded.Info.Members[0].DownBroker)
	require.EqualValues(t, 3, decoded.Info.Members[1].DownBroker)
	require.Equal(t, 7*time.Second, decoded.Info.Members[1].SessionLeft)
}
