package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestTopicWithKeyHistoryRefusesCompactionAndPartitions(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	compacted := CreateTopic{Config: partition.TopicConfig{Name: "a", KeyHistory: true, Compact: true}, Topic: uuid(1)}
	require.Equal(t, partition.InvalidTopic, k.sendRequest(compacted).(partition.CreateTopicResponse).Code)
	k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "a", KeyHistory: true}, Topic: uuid(1)})
	before, _ := k.table.Topic("a")
	for _, req := range []any{
		partition.AddPartitionsRequest{Topic: before.ID, Total: 2},
		partition.AlterTopicRequest{Topic: before.ID, Config: partition.TopicConfig{Compact: true}},
		partition.AlterTopicRequest{Topic: before.ID, Config: partition.TopicConfig{CompactAndDelete: true}},
		partition.ReplaceTopicConfigRequest{Change: partition.ChangeTopic{
			Topic: before.ID, Expect: before.Config, Config: partition.TopicConfig{Name: "a", KeyHash: partition.XXHash64, Compact: true},
		}},
	} {
		resp := k.sendRequest(req).(partition.ChangeResponse)
		require.Equal(t, partition.InvalidTopic, resp.Code)
		require.Contains(t, resp.Text, "KeyHistory")
	}
}

func TestReplaceTopicConfigKeepsKeyHistoryAndItsDefaults(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "a", KeyHistory: true}, Topic: uuid(1)})
	before, _ := k.table.Topic("a")
	change := partition.ChangeTopic{Topic: before.ID, Expect: before.Config, Config: partition.TopicConfig{Name: "a", KeyHash: partition.XXHash64, SegmentAge: time.Hour}}
	change.Expect.KeyHistory = false // as it is decoded
	require.Equal(t, partition.OK, k.sendRequest(partition.ReplaceTopicConfigRequest{Change: change}).(partition.ChangeResponse).Code)

	after, _ := k.table.Topic("a")
	want := before.Config
	want.SegmentAge = time.Hour
	require.Equal(t, want, after.Config)
}

func TestFormerlyCompactedTopicRefusesKeyHistory(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "a", Compact: true}, Topic: uuid(1)})
	before, _ := k.table.Topic("a")
	change := partition.ChangeTopic{Topic: before.ID, Expect: before.Config, Config: partition.TopicConfig{Name: "a", KeyHash: partition.XXHash64}}
	require.Equal(t, partition.OK, k.sendRequest(partition.ReplaceTopicConfigRequest{Change: change}).(partition.ChangeResponse).Code)

	resp := k.sendRequest(partition.AlterTopicRequest{Topic: before.ID, Config: partition.TopicConfig{KeyHistory: true}}).(partition.ChangeResponse)
	require.Equal(t, partition.InvalidTopic, resp.Code)
}
