package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire"
)

// An upgradedCluster treats the newest level as if it came after upgrade.LastQuickLevel.
type upgradedCluster struct{ *cluster }

const newLevel = partition.NewestLevel

func newUpgradedCluster(t *testing.T, level int32) upgradedCluster {
	k := upgradedCluster{newClusterWithBrokers(t, 3)}
	k.commitRecords([]partition.Record{partition.SetLevel{Level: level}})
	k.failOver()
	return k
}

func (k upgradedCluster) failOver() {
	k.controller = New(Config{Session: 1000 * time.Hour}, k.table)
	k.controller.lastQuickLevel = newLevel - 1
	k.stepController(Lead{})
}

// reportAges sends a heartbeat of the new release for each broker from 1 on.
func (k upgradedCluster) reportAges(ages ...time.Duration) {
	for i, age := range ages {
		id := partition.BrokerID(i + 1)
		k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), Level: newLevel, LevelAge: age})
	}
}

func (k upgradedCluster) levelAfter(d time.Duration) int32 {
	k.now = k.now.Add(d)
	k.stepController(Tick{})
	return k.table.Level()
}

func TestNewLevelRisesAWeekAfterTheLastUpgrade(t *testing.T) {
	const day = 24 * time.Hour
	for name, tt := range map[string]struct {
		then func(k upgradedCluster) // five days after the upgrade
		left time.Duration
	}{
		"nothing happens":        {func(upgradedCluster) {}, 2 * day},
		"controller changes":     {func(k upgradedCluster) { k.failOver(); k.reportAges(5*day, 4*day, 6*day) }, 3 * day},
		"broker forgets its age": {func(k upgradedCluster) { k.sendRequest(RegisterRequest{Broker: testBroker(1, 2000)}); k.reportAges(0) }, 2 * day},
		"broker is rolled back":  {func(k upgradedCluster) { k.reportLevel(1, newLevel-1); k.reportAges(0) }, 7 * day},
	} {
		t.Run(name, func(t *testing.T) {
			k := newUpgradedCluster(t, newLevel-1)
			k.reportAges(0, 0, 0)
			k.levelAfter(5 * day)
			tt.then(k)
			require.EqualValues(t, newLevel-1, k.levelAfter(tt.left-1))
			require.EqualValues(t, newLevel, k.levelAfter(1))
		})
	}
}

func TestNewLevelWaitsForABrokerThatHasNotReported(t *testing.T) {
	k := newUpgradedCluster(t, newLevel-1)
	k.reportAges(upgrade.Delay, upgrade.Delay)
	require.EqualValues(t, newLevel-1, k.levelAfter(2*upgrade.Delay))
}

func TestQuickLevelsRiseBeforeANewOne(t *testing.T) {
	k := newUpgradedCluster(t, 3)
	k.reportAges(0, 0, 0)
	require.EqualValues(t, 3, k.levelAfter(metadataLevelUpgradeDelay-1))
	require.EqualValues(t, newLevel-1, k.levelAfter(1))
	require.EqualValues(t, newLevel-1, k.levelAfter(time.Hour))
}

func TestRequestThatNeedsANewLevelDoesNotRaiseIt(t *testing.T) {
	k := newUpgradedCluster(t, 3)
	k.controller.lastQuickLevel = partition.LevelOfTransactions - 1
	k.reportAges(0, 0, 0)
	require.NotEqual(t, partition.OK, k.sendRequest(partition.EnableTransactionsRequest{}).(partition.ChangeResponse).Code)
	require.EqualValues(t, 3, k.table.Level())
}

func TestNewClusterStartsAtANewLevel(t *testing.T) {
	k := upgradedCluster{newClusterWithBrokers(t, 0)}
	k.failOver()
	k.sendRequest(RegisterRequest{Broker: testBroker(1, 1)})
	k.reportAges(0)
	require.EqualValues(t, newLevel, k.levelAfter(0))
}

// The first controller has crashed after the brokers registered.
func TestClusterStaysNewIfAllVotersHaveFoundedIt(t *testing.T) {
	for name, tt := range map[string]struct {
		level    int32  // of the metadata
		founders []bool // by broker; the fourth has no vote
		want     int32
	}{
		"all voters":                         {1, []bool{true, true, true, false}, newLevel},
		"a request has raised a quick level": {upgrade.LastQuickLevel, []bool{true, true, true, false}, newLevel},
		"a voter ran an earlier release":     {1, []bool{true, false, true, false}, 1},
		"a broker has not reported yet":      {1, []bool{true, true, true}, 1},
		"the cluster has its first level":    {upgrade.LastQuickLevel + 1, []bool{true, true, true, false}, upgrade.LastQuickLevel + 1},
	} {
		k := upgradedCluster{newClusterWithBrokers(t, 4)}
		k.commitRecords([]partition.Record{partition.SetLevel{Level: tt.level}})
		k.controller = New(Config{Voters: 3}, k.table)
		k.stepController(Lead{})
		for i, founder := range tt.founders {
			id := partition.BrokerID(i + 1)
			k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), Level: newLevel, Founder: founder})
		}
		require.Equal(t, tt.want, k.levelAfter(0), name)
	}
}

func TestFinalizeUpgradeNeedsEveryBrokerToSupportTheLevel(t *testing.T) {
	k := newUpgradedCluster(t, newLevel-1)
	finalize := func(want partition.Code, text string, level int32) {
		t.Helper()
		resp := k.sendRequest(upgrade.FinalizeRequest{}).(partition.ChangeResponse)
		require.Equal(t, want, resp.Code)
		require.Contains(t, resp.Text, text)
		require.Equal(t, level, k.table.Level())
	}
	k.reportAges(0, 0)
	finalize(partition.NotAttempted, "broker 3 has not reported its release yet", newLevel-1)
	k.killBrokers(3)
	finalize(partition.NotAttempted, "start or remove it", newLevel-1)
	k.startBroker(3)
	k.reportLevel(3, newLevel-1)
	finalize(partition.Unsupported, "broker 3 runs an earlier release", newLevel-1)
	k.reportLevel(3, newLevel)
	finalize(partition.OK, "", newLevel)
	finalize(partition.OK, "", newLevel)

	k.reportLevel(2, newLevel+1) // the controller is now one of the old brokers
	finalize(partition.Unsupported, "broker 1 runs an earlier release", newLevel)
	k.reportLevel(1, newLevel+1)
	k.reportLevel(3, newLevel+1)
	finalize(partition.NotAttempted, "", newLevel) // a controller never writes a level that it cannot read
}

func TestHeartbeatCarriesLevelAgeAndFounder(t *testing.T) {
	var w wire.Writer
	sent := HeartbeatRequest{Broker: 1, Level: 11, LevelAge: time.Hour, Founder: true}
	sent.Encode(&w)
	received, err := DecodeHeartbeatRequest(w.Bytes())
	require.NoError(t, err)
	require.Equal(t, sent, received)
}
