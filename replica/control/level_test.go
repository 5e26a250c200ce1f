package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// These tests treat the newest level as unreleased, even while it is partition.MinLevel.
const oldLevel, newLevel = partition.NewestLevel - 1, partition.NewestLevel

// newStoredCluster returns three unfenced brokers at the given level. Broker 1 has just become the controller.
func newStoredCluster(t *testing.T, level int32) *cluster {
	k := newCluster(t)
	k.table = partition.NewTable()
	k.table.Apply(1, []partition.Record{partition.SetLevel{Level: level}})
	for id := partition.BrokerID(1); id <= 3; id++ {
		at := log.Offset(2 * id)
		k.table.Apply(at, []partition.Record{partition.RegisterBroker{Broker: testBroker(id, 1)}})
		k.table.Apply(at+1, []partition.Record{partition.ChangeBroker{ID: id, Epoch: partition.BrokerEpoch(at)}})
	}
	k.metadataOffset = k.table.Offset()
	k.controller = New(Config{Voters: 3}, k.table)
	k.controller.minLevel = oldLevel
	k.stepController(Lead{Term: 1, Self: 1})
	return k
}

// An upgradedCluster comes from the previous release. Its sessions outlast the week.
type upgradedCluster struct{ *cluster }

func newUpgradedCluster(t *testing.T) upgradedCluster {
	k := upgradedCluster{newStoredCluster(t, oldLevel)}
	k.failOver()
	return k
}

func (k upgradedCluster) failOver() {
	k.controller = New(Config{Session: 1000 * time.Hour}, k.table)
	k.controller.minLevel = oldLevel
	k.stepController(Lead{})
}

// reportAges sends a heartbeat of the new release for each broker from 1 on.
func (k upgradedCluster) reportAges(ages ...time.Duration) {
	for i, age := range ages {
		id := partition.BrokerID(i + 1)
		k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), Level: newLevel, LevelAge: age})
	}
}

func (k *cluster) reportLevel(id partition.BrokerID, level int32) {
	k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), Level: level})
}

func (k *cluster) levelAfter(d time.Duration) int32 {
	k.now = k.now.Add(d)
	k.stepController(Tick{})
	return k.table.Level()
}

func TestFirstEntryOfNewClusterSetsTheNewestLevel(t *testing.T) {
	c := New(Config{Voters: 3}, partition.NewTable())
	require.Equal(t, []partition.Record{partition.SetLevel{Level: newLevel}}, c.Step(startTime, Lead{Term: 1, Self: 1}).Propose)
}

func TestLevelRisesToMinLevelOnceNoOlderBrokerMayServe(t *testing.T) {
	for name, third := range map[string]func(*cluster){
		"reports the level": func(k *cluster) { k.reportLevel(3, oldLevel) },
		"registers again":   func(k *cluster) { k.register(RegisterRequest{Broker: testBroker(3, 2)}) },
		"times out":         func(k *cluster) { k.levelAfter(defaultSessionTimeout) },
	} {
		k := newStoredCluster(t, oldLevel-1)
		k.reportLevel(2, newLevel)
		require.EqualValues(t, oldLevel-1, k.levelAfter(time.Second), name)
		third(k)
		require.EqualValues(t, oldLevel, k.table.Level(), name)
	}
}

func TestRunningOldBrokerBlocksEveryEntry(t *testing.T) {
	k := newStoredCluster(t, 3)
	before := k.table.Offset()
	k.reportLevel(3, oldLevel-1)
	k.reportLevel(2, oldLevel)
	k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "a"}, Topic: uuid(1)})
	resp := k.sendRequest(upgrade.FinalizeRequest{Level: oldLevel}).(partition.ChangeResponse)
	require.Equal(t, partition.Unsupported, resp.Code)
	require.Contains(t, resp.Text, "broker 3 runs an earlier release")
	require.Equal(t, before, k.table.Offset())
}

func TestRequestForMinLevelLeavesTheRollbackPossible(t *testing.T) {
	k := newUpgradedCluster(t)
	k.reportAges(0, 0, 0)
	require.Equal(t, partition.OK, k.sendRequest(upgrade.FinalizeRequest{Level: oldLevel}).(partition.ChangeResponse).Code)
	require.EqualValues(t, oldLevel, k.table.Level())
}

func TestNewLevelRisesAWeekAfterTheLastUpgrade(t *testing.T) {
	const day = 24 * time.Hour
	for name, tt := range map[string]struct {
		then func(k upgradedCluster) // five days after the upgrade
		left time.Duration
	}{
		"nothing happens":        {func(upgradedCluster) {}, 2 * day},
		"controller changes":     {func(k upgradedCluster) { k.failOver(); k.reportAges(5*day, 4*day, 6*day) }, 3 * day},
		"broker forgets its age": {func(k upgradedCluster) { k.register(RegisterRequest{Broker: testBroker(1, 2000)}); k.reportAges(0) }, 2 * day},
		"broker is rolled back":  {func(k upgradedCluster) { k.reportLevel(1, oldLevel); k.reportAges(0) }, 7 * day},
	} {
		t.Run(name, func(t *testing.T) {
			k := newUpgradedCluster(t)
			k.reportAges(0, 0, 0)
			k.levelAfter(5 * day)
			tt.then(k)
			require.EqualValues(t, oldLevel, k.levelAfter(tt.left-1))
			require.EqualValues(t, newLevel, k.levelAfter(1))
		})
	}
}

func TestNewLevelWaitsForABrokerThatHasNotReported(t *testing.T) {
	k := newUpgradedCluster(t)
	k.reportAges(upgrade.Delay, upgrade.Delay)
	require.EqualValues(t, oldLevel, k.levelAfter(2*upgrade.Delay))
}

func TestFinalizeUpgradeNeedsEveryBrokerToSupportTheLevel(t *testing.T) {
	k := newUpgradedCluster(t)
	finalize := func(want partition.Code, text string, level int32) {
		t.Helper()
		resp := k.sendRequest(upgrade.FinalizeRequest{}).(partition.ChangeResponse)
		require.Equal(t, want, resp.Code)
		require.Contains(t, resp.Text, text)
		require.Equal(t, level, k.table.Level())
	}
	k.reportAges(0, 0)
	finalize(partition.NotAttempted, "broker 3 has not reported its release yet", oldLevel)
	k.killBrokers(3)
	finalize(partition.NotAttempted, "start or remove it", oldLevel)
	k.startBroker(3)
	k.reportLevel(3, oldLevel)
	finalize(partition.Unsupported, "broker 3 runs an earlier release", oldLevel)
	k.reportLevel(3, newLevel)
	finalize(partition.OK, "", newLevel)
	finalize(partition.OK, "", newLevel)

	k.reportLevel(2, newLevel+1) // the controller is now one of the old brokers
	finalize(partition.Unsupported, "broker 1 runs an earlier release", newLevel)
	k.reportLevel(1, newLevel+1)
	k.reportLevel(3, newLevel+1)
	finalize(partition.NotAttempted, "", newLevel) // a controller never writes a level that it cannot read
}

func TestOnlyAdjacentReleasesRegister(t *testing.T) {
	for release, want := range map[int32]partition.Code{
		upgrade.Release - 2: partition.Unsupported,
		upgrade.Release - 1: partition.OK,
		0:                   partition.Unsupported, // too old to send a number
		upgrade.Release + 1: partition.OK,
		upgrade.Release + 2: partition.Unsupported,
	} {
		resp := newCluster(t).sendRequest(RegisterRequest{Broker: testBroker(1, 1), Release: release})
		require.Equal(t, want, resp.(RegisterResponse).Code, "release %d", release)
	}
}

func TestMessagesCarryLevelAgeAndRelease(t *testing.T) {
	var w wire.Writer
	heartbeat := HeartbeatRequest{Broker: 1, Level: newLevel, LevelAge: time.Hour}
	heartbeat.Layout(w.Codec())
	gotHeartbeat, err := wire.Decode[HeartbeatRequest](w.Bytes())
	require.NoError(t, err)
	require.Equal(t, heartbeat, gotHeartbeat)

	w = wire.Writer{}
	(&RegisterRequest{Broker: testBroker(1, 1), Release: upgrade.Release}).Layout(w.Codec())
	gotRegistration, err := wire.Decode[RegisterRequest](w.Bytes())
	require.NoError(t, err)
	require.EqualValues(t, upgrade.Release, gotRegistration.Release)
}
