package control

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// reportMetadataLevels advances the clock by d while brokers send heartbeats with their supported
// levels. It returns early with the first proposal that is left in flight, and otherwise returns
// nil.
func (k *cluster) reportMetadataLevels(d time.Duration, levels map[partition.BrokerID]int32) []partition.Record {
	for end := k.now.Add(d); k.now.Before(end); k.now = k.now.Add(time.Second) {
		k.stepController(Tick{})
		for id, level := range levels {
			k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), Level: level})
		}
		if len(k.proposedRecords) > 0 {
			return k.proposedRecords
		}
	}
	return nil
}

func TestMetadataLevelRisesAfterAllBrokersSupportIt(t *testing.T) {
	type levels = map[partition.BrokerID]int32
	raised := []partition.Record{partition.SetLevel{Level: 2}}
	for _, tt := range []struct {
		name string
		run  func(k *cluster) []partition.Record
		want []partition.Record
	}{
		{"all brokers support the level", func(k *cluster) []partition.Record {
			require.Nil(t, k.reportMetadataLevels(metadataLevelUpgradeDelay, levels{1: 2, 2: 2, 3: 2}))
			return k.reportMetadataLevels(5*time.Second, levels{1: 2, 2: 2, 3: 2})
		}, raised},
		{"some brokers support a higher level", func(k *cluster) []partition.Record {
			return k.reportMetadataLevels(2*metadataLevelUpgradeDelay, levels{1: 3, 2: 2, 3: 4})
		}, raised},
		{"one broker supports only a lower level", func(k *cluster) []partition.Record {
			return k.reportMetadataLevels(2*metadataLevelUpgradeDelay, levels{1: 2, 2: 0, 3: 2})
		}, nil},
		{"a brief downgrade restarts the wait", func(k *cluster) []partition.Record {
			require.Nil(t, k.reportMetadataLevels(metadataLevelUpgradeDelay-time.Minute, levels{1: 2, 2: 2, 3: 2}))
			require.Nil(t, k.reportMetadataLevels(time.Minute, levels{1: 2, 2: 1, 3: 2}))
			return k.reportMetadataLevels(metadataLevelUpgradeDelay-time.Minute, levels{1: 2, 2: 2, 3: 2})
		}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			k.controller = New(Config{}, k.table)
			k.stepController(Lead{})
			k.holdProposals = true // keep the proposal in flight, so that reportMetadataLevels returns it
			require.Equal(t, tt.want, tt.run(k))
		})
	}
}

// A request that needs a level waits only until all brokers support it, not for another 10 minutes.
func TestCreatingTopicWithKeyHashSettingRaisesMetadataLevel(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	hashed := partition.TopicConfig{Name: "rides", KeyHash: partition.Murmur2}
	create := func() partition.CreateTopicResponse {
		return k.sendRequest(CreateTopic{hashed, uuid(1)}).(partition.CreateTopicResponse)
	}
	k.reportMetadataLevels(time.Second, map[partition.BrokerID]int32{1: 2, 2: 2, 3: 1})
	refused := create()
	require.Equal(t, partition.NotAttempted, refused.Code)
	require.True(t, refused.Code.Retriable())
	require.Contains(t, refused.Text, "KeyHash")
	require.EqualValues(t, 1, k.table.Level())

	k.reportMetadataLevels(time.Second, map[partition.BrokerID]int32{3: 2})
	require.Equal(t, partition.OK, create().Code)
	require.EqualValues(t, 2, k.table.Level())
	made, _ := k.table.Topic("rides")
	require.Equal(t, partition.Murmur2, made.Config.KeyHash)

	hashed.KeyHash = partition.XXHash64
	require.Equal(t, partition.TopicExists, create().Code)
	hashed.KeyHash = 0
	require.Equal(t, partition.OK, create().Code)
	resp := k.sendRequest(partition.AlterTopicRequest{
		Topic: uuid(1), Config: partition.TopicConfig{Retention: time.Hour},
	})
	require.Equal(t, partition.OK, resp.(partition.ChangeResponse).Code)
	made, _ = k.table.Topic("rides")
	require.Equal(t, partition.Murmur2, made.Config.KeyHash, "other changes keep the key hash")
	require.Equal(t, time.Hour, made.Config.Retention)
}

// A broker that is down may return with its old release.
func TestMetadataLevelWaitsForFencedBrokers(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	k.killBrokers(3)
	k.controller = New(Config{}, k.table)
	k.stepController(Lead{})
	require.Nil(t, k.reportMetadataLevels(2*metadataLevelUpgradeDelay, map[partition.BrokerID]int32{1: 2, 2: 2}))
	k.restartBroker(RegisterRequest{Broker: testBroker(3, 9)})
	k.holdProposals = true
	require.Nil(t, k.reportMetadataLevels(metadataLevelUpgradeDelay, map[partition.BrokerID]int32{1: 2, 2: 2, 3: 2}))
	got := k.reportMetadataLevels(5*time.Second, map[partition.BrokerID]int32{1: 2, 2: 2, 3: 2})
	require.Equal(t, []partition.Record{partition.SetLevel{Level: 2}}, got)

	k.proposedRecords, k.holdProposals = nil, false
	k.commitRecords(got)
	require.EqualValues(t, 2, k.table.Level())
	require.Nil(t, k.reportMetadataLevels(metadataLevelUpgradeDelay, map[partition.BrokerID]int32{1: 2, 2: 2, 3: 2}), "the level is raised only once")
}

func TestNewClusterStartsAtHighestCommonMetadataLevel(t *testing.T) {
	type levels = map[partition.BrokerID]int32
	k := newClusterWithBrokers(t, 0)
	k.controller = New(Config{Voters: 2}, k.table)
	k.stepController(Lead{})
	k.sendRequest(RegisterRequest{Broker: testBroker(1, 1)})
	k.reportMetadataLevels(time.Second, levels{1: 4})
	require.EqualValues(t, 1, k.table.Level(), "the second voter may run an earlier release")

	k.sendRequest(RegisterRequest{Broker: testBroker(2, 1)})
	k.reportMetadataLevels(time.Second, levels{1: 4, 2: 3})
	require.EqualValues(t, 3, k.table.Level())

	k.reportMetadataLevels(metadataLevelUpgradeDelay-time.Minute, levels{1: 4, 2: 4})
	require.EqualValues(t, 3, k.table.Level(), "a later upgrade can be rolled back")
}

func TestNewRetentionAndCompactionSettingsRequireUpgradedBrokers(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	k.reportMetadataLevels(time.Second, map[partition.BrokerID]int32{1: 4, 2: 3, 3: 4})
	created := k.sendRequest(CreateTopic{partition.TopicConfig{Name: "a", SegmentAge: time.Hour}, uuid(1)}).(partition.CreateTopicResponse)
	require.Equal(t, partition.Unsupported, created.Code)
	require.Contains(t, created.Text, "broker 2 runs an earlier release")

	k.sendRequest(CreateTopic{partition.TopicConfig{Name: "a"}, uuid(1)})
	alter := partition.AlterTopicRequest{Topic: uuid(1), Config: partition.TopicConfig{SegmentAge: time.Hour}}
	require.Equal(t, partition.Unsupported, k.sendRequest(alter).(partition.ChangeResponse).Code)

	k.reportMetadataLevels(time.Second, map[partition.BrokerID]int32{2: 4})
	require.Equal(t, partition.OK, k.sendRequest(alter).(partition.ChangeResponse).Code)
	require.EqualValues(t, partition.LevelOfCleanupSettings, k.table.Level())
}
