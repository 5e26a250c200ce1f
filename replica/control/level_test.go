package control

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// reading lets time pass while brokers send heartbeats that say which level they read. It returns
// what the controller proposes first, or nil.
func (k *cluster) reading(d time.Duration, levels map[partition.BrokerID]int32) []partition.Record {
	for end := k.now.Add(d); k.now.Before(end); k.now = k.now.Add(time.Second) {
		k.step(Tick{})
		for id, level := range levels {
			k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.epoch(id), Applied: k.table.Offset(), Level: level})
		}
		if len(k.pending) > 0 {
			return k.pending
		}
	}
	return nil
}

func TestLevelRisesOnceAllBrokersHaveReadItForLong(t *testing.T) {
	type levels = map[partition.BrokerID]int32
	raised := []partition.Record{partition.SetLevel{Level: 2}}
	for _, tt := range []struct {
		name string
		run  func(k *cluster) []partition.Record
		want []partition.Record
	}{
		{"all read it", func(k *cluster) []partition.Record {
			require.Nil(t, k.reading(raiseAfter, levels{1: 2, 2: 2, 3: 2}))
			return k.reading(5*time.Second, levels{1: 2, 2: 2, 3: 2})
		}, raised},
		{"some read more than this controller writes", func(k *cluster) []partition.Record {
			return k.reading(2*raiseAfter, levels{1: 3, 2: 2, 3: 4})
		}, raised},
		{"one reads less", func(k *cluster) []partition.Record {
			return k.reading(2*raiseAfter, levels{1: 2, 2: 0, 3: 2})
		}, nil},
		{"one went back for a moment", func(k *cluster) []partition.Record {
			require.Nil(t, k.reading(raiseAfter-time.Minute, levels{1: 2, 2: 2, 3: 2}))
			require.Nil(t, k.reading(time.Minute, levels{1: 2, 2: 1, 3: 2}))
			return k.reading(raiseAfter-time.Minute, levels{1: 2, 2: 2, 3: 2})
		}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			k := withBrokers(t, 3)
			k.c = New(Config{}, k.table)
			k.step(Lead{})
			k.hold = true // a record of level 2 has no bytes that this release reads
			require.Equal(t, tt.want, tt.run(k))
		})
	}
}

// A request that needs a level does not wait for 10 minutes, but for brokers that read it.
func TestAKeyHashRaisesTheLevel(t *testing.T) {
	k := withBrokers(t, 3)
	hashed := partition.TopicConfig{Name: "rides", KeyHash: partition.Murmur2}
	create := func() partition.CreateTopicResponse {
		return k.ask(CreateTopic{hashed, uuid(1)}).(partition.CreateTopicResponse)
	}
	k.reading(time.Second, map[partition.BrokerID]int32{1: 2, 2: 2, 3: 1})
	refused := create()
	require.Equal(t, partition.NotAttempted, refused.Code)
	require.True(t, refused.Code.Retriable())
	require.Contains(t, refused.Text, "KeyHash")
	require.EqualValues(t, 1, k.table.Level())

	k.reading(time.Second, map[partition.BrokerID]int32{3: 2})
	require.Equal(t, partition.OK, create().Code)
	require.EqualValues(t, 2, k.table.Level())
	made, _ := k.table.Topic("rides")
	require.Equal(t, partition.Murmur2, made.Config.KeyHash)

	hashed.KeyHash = partition.XXHash64 // zero: any
	require.Equal(t, partition.OK, create().Code)
	answer := k.ask(partition.AlterTopicRequest{
		Topic: uuid(1), Config: partition.TopicConfig{Retention: time.Hour},
	})
	require.Equal(t, partition.OK, answer.(partition.ChangeResponse).Code)
	made, _ = k.table.Topic("rides")
	require.Equal(t, partition.Murmur2, made.Config.KeyHash, "another change keeps it")
	require.Equal(t, time.Hour, made.Config.Retention)
}

// A broker that is away may come back with the release that it had.
func TestLevelWaitsForBrokersThatAreAway(t *testing.T) {
	k := withBrokers(t, 3)
	k.kill(3)
	k.c = New(Config{}, k.table)
	k.step(Lead{})
	require.Nil(t, k.reading(2*raiseAfter, map[partition.BrokerID]int32{1: 2, 2: 2}))
	k.restart(RegisterRequest{Broker: broker(3, 9)})
	k.hold = true
	require.Nil(t, k.reading(raiseAfter, map[partition.BrokerID]int32{1: 2, 2: 2, 3: 2}))
	got := k.reading(5*time.Second, map[partition.BrokerID]int32{1: 2, 2: 2, 3: 2})
	require.Equal(t, []partition.Record{partition.SetLevel{Level: 2}}, got)

	k.pending, k.hold = nil, false
	k.commit(got)
	require.EqualValues(t, 2, k.table.Level())
	require.Nil(t, k.reading(raiseAfter, map[partition.BrokerID]int32{1: 2, 2: 2, 3: 2}), "it is raised once")
}

func TestNewClusterStartsAtTheLevelThatAllBrokersRead(t *testing.T) {
	type levels = map[partition.BrokerID]int32
	k := withBrokers(t, 0)
	k.c = New(Config{Voters: 2}, k.table)
	k.step(Lead{})
	k.ask(RegisterRequest{Broker: broker(1, 1)})
	k.reading(time.Second, levels{1: 4})
	require.EqualValues(t, 1, k.table.Level(), "the second voter may run an earlier release")

	k.ask(RegisterRequest{Broker: broker(2, 1)})
	k.reading(time.Second, levels{1: 4, 2: 3})
	require.EqualValues(t, 3, k.table.Level())

	k.reading(raiseAfter-time.Minute, levels{1: 4, 2: 4})
	require.EqualValues(t, 3, k.table.Level(), "a later upgrade can be rolled back")
}

func TestLifecycleSettingsNeedUpgradedBrokers(t *testing.T) {
	k := withBrokers(t, 3)
	k.reading(time.Second, map[partition.BrokerID]int32{1: 4, 2: 3, 3: 4})
	created := k.ask(CreateTopic{partition.TopicConfig{Name: "a", SegmentAge: time.Hour}, uuid(1)}).(partition.CreateTopicResponse)
	require.Equal(t, partition.Unsupported, created.Code)
	require.Contains(t, created.Text, "broker 2 runs an earlier release")

	k.ask(CreateTopic{partition.TopicConfig{Name: "a"}, uuid(1)})
	alter := partition.AlterTopicRequest{Topic: uuid(1), Config: partition.TopicConfig{SegmentAge: time.Hour}}
	require.Equal(t, partition.Unsupported, k.ask(alter).(partition.ChangeResponse).Code)

	k.reading(time.Second, map[partition.BrokerID]int32{2: 4})
	require.Equal(t, partition.OK, k.ask(alter).(partition.ChangeResponse).Code)
	require.EqualValues(t, partition.LevelOfLifecycle, k.table.Level())
}
