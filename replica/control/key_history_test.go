package control

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestKeyHistoryWaitsForItsLevelAndDoesNotRaiseIt(t *testing.T) {
	const below = partition.LevelOfKeyHistory - 1
	k := newUpgradedCluster(t, below)
	k.controller.lastQuickLevel = below
	k.reportAges(0, 0, 0)
	k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "plain"}, Topic: uuid(1)})
	cfg := partition.TopicConfig{Name: "events", KeyHistory: true}
	create := CreateTopic{Config: cfg, Topic: uuid(2)}

	for _, req := range []any{create, CreateTopicWithKafkaConfigs{create, "a=b\n"}} {
		resp := k.sendRequest(req).(partition.CreateTopicResponse)
		require.Equal(t, partition.Unsupported, resp.Code)
		require.Contains(t, resp.Text, "samsa upgrade finalize")
	}
	for _, req := range []any{
		partition.AlterTopicRequest{Topic: uuid(1), Config: partition.TopicConfig{KeyHistory: true}},
		partition.RestoreTopicRequest{Config: cfg, Topic: uuid(2), Mark: "mark"},
	} {
		require.Equal(t, partition.Unsupported, k.sendRequest(req).(partition.ChangeResponse).Code)
	}
	require.EqualValues(t, below, k.table.Level())
}

func TestTopicWithKeyHistoryRefusesCompactionAndPartitions(t *testing.T) {
	k := newUpgradedCluster(t, partition.LevelOfKeyHistory)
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
	k := newUpgradedCluster(t, partition.LevelOfKeyHistory)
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
	k := newUpgradedCluster(t, partition.LevelOfKeyHistory)
	k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "a", Compact: true}, Topic: uuid(1)})
	before, _ := k.table.Topic("a")
	change := partition.ChangeTopic{Topic: before.ID, Expect: before.Config, Config: partition.TopicConfig{Name: "a", KeyHash: partition.XXHash64}}
	require.Equal(t, partition.OK, k.sendRequest(partition.ReplaceTopicConfigRequest{Change: change}).(partition.ChangeResponse).Code)

	resp := k.sendRequest(partition.AlterTopicRequest{Topic: before.ID, Config: partition.TopicConfig{KeyHistory: true}}).(partition.ChangeResponse)
	require.Equal(t, partition.InvalidTopic, resp.Code)
}
