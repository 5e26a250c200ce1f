package kafka

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition/acl"
)

// appendValue appends a record to partition 0 of the topic "a", through a client to which no ACLs apply.
func (f *wireFixture) appendValue(value string) {
	f.t.Helper()
	producer, err := f.Broker(f.leader).Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(f.t, err)
	_, err = producer.Send(f.t.Context(), samsa.Record{Topic: "a", Value: []byte(value)})
	require.NoError(f.t, err)
}

func (f *wireFixture) revoke(permissions ...permission) {
	f.t.Helper()
	f.changeACLs(acl.Change{Delete: grants(permissions...)})
}

func requireDenied(t *testing.T, got kmsg.FetchResponseTopicPartition) {
	t.Helper()
	require.Empty(t, got.RecordBatches)
	require.Equal(t, errcode.TopicAuthorizationFailed, got.ErrorCode)
	require.EqualValues(t, -1, got.HighWatermark)
}

func TestWaitingFetchAppliesTheACLsOfItsEnd(t *testing.T) {
	read := onTopic(acl.Read, "a")
	for _, inSession := range []bool{false, true} {
		withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
			c := f.newFetcher(inSession)
			f.send(c.request(1))
			f.enforce(read)
			f.appendValue("allowed")
			require.Contains(t, string(c.receive().RecordBatches), "allowed")

			// A session that reads again during its wait validates itself with the new metadata and the old ACLs.
			req := c.request(2)
			req.MinBytes = 1000
			f.send(req)
			f.revoke(read)
			f.appendValue("secret")
			requireDenied(t, c.receive())
			f.send(c.request(2))
			requireDenied(t, c.receive())

			f.enforce(read)
			f.send(c.request(2))
			require.Contains(t, string(c.receive().RecordBatches), "secret")
		})
	}
}

func TestRevocationReachesAFetchThatWaitsForMemory(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		f.fetchBudgetBytes = 1 << 20
		f.connect(Config{}, memoryBudgetBytes)
		f.enforce(onTopic(acl.Read, "a"))
		f.appendValue(strings.Repeat("x", oversizedBytes))
		release := f.holdOversizedTurn()
		req := f.newFetcher(false).request(1)
		topic, _ := f.listener.router.View.Topic("a")
		req.Version, req.Topics[0].TopicID, req.Topics[0].Partitions[0].CurrentLeaderEpoch = 13, topic.ID, -1
		f.send(req)
		f.revoke(onTopic(acl.Read, "a"))
		release()
		requireDenied(t, f.receive().(*kmsg.FetchResponse).Topics[0].Partitions[0])

		f.enforce(onTopic(acl.Read, "a"))
		release = f.holdOversizedTurn()
		f.send(&kmsg.ListOffsetsRequest{Version: 1, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: "a", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: f.appendLater(strings.Repeat("x", oversizedBytes))}}},
		}})
		f.revoke(onTopic(acl.Read, "a"))
		release()
		require.Equal(t, errcode.TopicAuthorizationFailed, f.receive().(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].ErrorCode)
	})
}

// appendLater appends a record with a new timestamp, and returns that.
func (f *wireFixture) appendLater(value string) int64 {
	time.Sleep(time.Second)
	defer f.appendValue(value)
	return time.Now().UnixMilli()
}

func TestRevocationReachesAWaitingJoinAndSync(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		revokeDuringRequest := false
		f.connect(Config{Authorize: func(samsa.Request) error { // it is called after the check of the ACLs
			if !revokeDuringRequest {
				return nil
			}
			revokeDuringRequest = false
			return f.listener.router.ACLs().Change(t.Context(), acl.Change{Delete: grants(onGroup(acl.Read, "g"))})
		}}, memoryBudgetBytes)
		f.enforce(onGroup(acl.Read, "g"))
		join := &kmsg.JoinGroupRequest{Version: 1, Group: "g", SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 10_000, ProtocolType: "custom", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p"}}}
		joined := f.roundTrip(join).(*kmsg.JoinGroupResponse)
		require.Zero(t, joined.ErrorCode)

		revokeDuringRequest = true
		synced := f.roundTrip(&kmsg.SyncGroupRequest{Group: "g", Generation: joined.Generation, MemberID: joined.MemberID, GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: joined.MemberID, MemberAssignment: []byte("secret")},
		}}).(*kmsg.SyncGroupResponse)
		require.Equal(t, errcode.GroupAuthorizationFailed, synced.ErrorCode)
		require.Empty(t, synced.MemberAssignment)

		f.enforce(onGroup(acl.Read, "g"))
		revokeDuringRequest, join.MemberID = true, joined.MemberID
		joined = f.roundTrip(join).(*kmsg.JoinGroupResponse)
		require.Equal(t, errcode.GroupAuthorizationFailed, joined.ErrorCode)
		require.Empty(t, joined.Members)
	})
}
