package kafka

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func newJoinGroupRequest(protocol string, topics ...string) *kmsg.JoinGroupRequest {
	sub := kmsg.ConsumerMemberMetadata{Topics: topics}
	return &kmsg.JoinGroupRequest{
		Version: 2, Group: "g", SessionTimeoutMillis: 60_000, ProtocolType: "consumer",
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: protocol, Metadata: sub.AppendTo(nil)}},
	}
}

func commitErrorCode(t *testing.T, c *conn, group, member string) int16 {
	req := &kmsg.OffsetCommitRequest{Group: group, MemberID: member, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "a", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
	}}
	return c.handleOffsetCommit(t.Context(), req).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
}

func TestGroupRequestsFailAfterPermissionIsRevoked(t *testing.T) {
	sample.Heavy(t)
	for _, protocol := range []string{"range", "assigned by a client"} {
		var revoked atomic.Bool
		c := newTestConn(t, Config{Authorize: func(samsa.Request) error {
			if revoked.Load() {
				return errors.New("revoked")
			}
			return nil
		}})
		joined := c.handleJoinGroup(t.Context(), newJoinGroupRequest(protocol, "a")).(*kmsg.JoinGroupResponse)
		require.Zero(t, joined.ErrorCode)
		revoked.Store(true)
		synced := c.handleSyncGroup(t.Context(), &kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation})
		require.Equal(t, errcode.GroupAuthorizationFailed, synced.(*kmsg.SyncGroupResponse).ErrorCode)
		beat := c.handleHeartbeat(t.Context(), &kmsg.HeartbeatRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation})
		require.Equal(t, errcode.GroupAuthorizationFailed, beat.(*kmsg.HeartbeatResponse).ErrorCode)
		require.Equal(t, errcode.GroupAuthorizationFailed, commitErrorCode(t, c, "g", joined.MemberID))
	}
}

func TestGroupRequestsRejectOrTruncateLongNames(t *testing.T) {
	sample.Heavy(t)
	ctx, c, long := t.Context(), newTestConn(t, Config{}), strings.Repeat("x", 300)
	require.Equal(t, errcode.InvalidGroupID, commitErrorCode(t, c, long, ""))
	require.Equal(t, errcode.UnknownMemberID, commitErrorCode(t, c, "g", long))
	require.Equal(t, errcode.InvalidGroupID, c.fetchGroupOffsets(ctx, &kmsg.OffsetFetchRequest{Version: 9}, kmsg.OffsetFetchRequestGroup{Group: long}).ErrorCode)
	join := func(r *kmsg.JoinGroupRequest) int16 {
		return c.handleJoinGroup(ctx, r).(*kmsg.JoinGroupResponse).ErrorCode
	}
	unknownTopic := newJoinGroupRequest("range", long)
	unknownTopic.Group = "other"
	require.Zero(t, join(unknownTopic), "as in Kafka, the subscription is opaque")
	static := newJoinGroupRequest("range", "a")
	static.InstanceID = &long
	require.Equal(t, errcode.InvalidRequest, join(static))
	beat := c.handleConsumerGroupHeartbeat(ctx, &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: long, SubscribedTopicNames: []string{"a"}})
	require.Equal(t, errcode.InvalidRequest, beat.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
	c.clientID = long
	require.Zero(t, join(newJoinGroupRequest("range", "a")))
}

func TestOffsetRequestsReportMissingPermission(t *testing.T) {
	c := newTestConn(t, Config{Authorize: func(samsa.Request) error { return errors.New("denied") }})
	fetch := &kmsg.OffsetFetchRequest{Version: 1, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "a", Partitions: []int32{0}}}}
	fetched := c.handleOffsetFetch(t.Context(), fetch).(*kmsg.OffsetFetchResponse)
	require.Equal(t, errcode.GroupAuthorizationFailed, fetched.Topics[0].Partitions[0].ErrorCode, "version 1 has no other place for it")
	deleted := c.handleOffsetDelete(t.Context(), &kmsg.OffsetDeleteRequest{Group: "g"}).(*kmsg.OffsetDeleteResponse)
	require.Equal(t, errcode.GroupAuthorizationFailed, deleted.ErrorCode)
}
