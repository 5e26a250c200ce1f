package replica

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// Unless a case says otherwise, it concerns broker 2 in a partition with replicas 1, 2 and 3 that
// broker 1 leads in epoch 5.
func TestDamagedReplicaIsDiscardedOnlyAfterLeavingISRAndELR(t *testing.T) {
	for _, tt := range []struct {
		name          string
		edit          func(*partition.State)
		unregistered  bool
		lastRoleEpoch log.Epoch
		want          RepairStep
	}{
		{"outside ISR and ELR, in an epoch after its last role", nil, false, 4, RepairDiscard},
		{"no role in this incarnation", nil, false, log.NoEpoch, RepairDiscard},
		{"had a role in this epoch, so an ack or proposal may be in flight", nil, false, 5, RepairNotify},
		{"in the ISR", func(s *partition.State) { s.ISR = brokerIDs{1, 2} }, false, 4, RepairNotify},
		{"in the ISR, in a new incarnation", func(s *partition.State) { s.ISR = brokerIDs{1, 2} }, false, log.NoEpoch, RepairNotify},
		{"in the ELR", func(s *partition.State) { s.ELR = brokerIDs{2} }, false, 4, RepairNotify},
		{"only in LastKnownELR, so the leader has all committed records", func(s *partition.State) { s.LastKnownELR = brokerIDs{2} }, false, 4, RepairDiscard},
		{"leader", func(s *partition.State) { s.Leader, s.ISR = 2, brokerIDs{2, 3} }, false, 5, RepairNotify},
		{"leader and only ISR member", func(s *partition.State) { s.Leader, s.ISR = 2, brokerIDs{2} }, false, log.NoEpoch, RepairNotify},
		{"no leader, so it may hold the only data", func(s *partition.State) { s.Leader, s.ISR, s.LastKnownELR = 0, nil, brokerIDs{2} }, false, 4, RepairWait},
		{"no leader, and in the ELR", func(s *partition.State) { s.Leader, s.ISR, s.ELR = 0, nil, brokerIDs{2, 3} }, false, 4, RepairWait},
		{"metadata predates this incarnation", nil, true, log.NoEpoch, RepairWait},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := Assignment{
				State:      &partition.State{Replicas: brokerIDs{1, 2, 3}, ISR: brokerIDs{1, 3}, Leader: 1, Epoch: 5},
				Registered: !tt.unregistered,
			}
			if tt.edit != nil {
				tt.edit(a.State)
			}
			require.Equal(t, tt.want, a.NextRepairStep(2, tt.lastRoleEpoch))
		})
	}
}

// Each case concerns broker 2. The last lossy election started epoch 4.
func TestReplicaCreatedBeforeUncleanElectionIsOutdated(t *testing.T) {
	for _, tt := range []struct {
		name  string
		edit  func(*Assignment)
		since log.Epoch
		want  bool
	}{
		{"created before the election", nil, 3, true},
		{"created in the election's epoch", nil, 4, false},
		{"created after the election", nil, 5, false},
		{"created before the election, but elected and in the ISR", func(a *Assignment) { a.State.ISR = brokerIDs{1, 2} }, 3, false},
		{"created before the election, but in the ELR", func(a *Assignment) { a.State.ISR, a.State.ELR = brokerIDs{1}, brokerIDs{2} }, 3, false},
		{"no lossy election", func(a *Assignment) { a.State.LossyEpoch = 0 }, 0, false},
		{"no leader in the election's epoch yet", func(a *Assignment) { a.State.Epoch, a.State.Leader = 3, 0 }, 3, true},
		{"metadata predates this incarnation", func(a *Assignment) { a.Registered = false }, 3, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := Assignment{
				State: &partition.State{
					Replicas: brokerIDs{1, 2, 3}, ISR: brokerIDs{1, 3}, Leader: 1, Epoch: 5, LossyEpoch: 4,
				},
				Registered: true,
			}
			if tt.edit != nil {
				tt.edit(&a)
			}
			require.Equal(t, tt.want, a.Outdated(2, tt.since))
			require.False(t, a.Outdated(2, a.Since()), "a replica created now is not outdated")
		})
	}
}

func TestSinceIsLaterOfLeaderEpochAndLossyEpoch(t *testing.T) {
	for epoch, want := range map[log.Epoch]log.Epoch{3: 4, 5: 5} {
		a := Assignment{State: &partition.State{Epoch: epoch, LossyEpoch: 4}}
		require.Equal(t, want, a.Since())
	}
}

func TestJoiningISRClearsRebuiltFlagAndAdoptsUncleanElectionEpoch(t *testing.T) {
	for _, tt := range []struct {
		name      string
		isr       brokerIDs
		behind    bool
		compacted bool
		want      bool
		since     log.Epoch
	}{
		{"rebuilt replica is no longer behind in the ISR", brokerIDs{1, 2}, true, false, false, 3},
		{"rebuilt replica is still behind in the ELR", brokerIDs{1}, true, false, true, 3},
		{"winner of a lossy election adopts its epoch", brokerIDs{2}, false, true, false, 4},
		{"rebuilt winner of a lossy election", brokerIDs{2}, true, true, false, 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := Assignment{State: &partition.State{ISR: tt.isr, ELR: brokerIDs{2}, Epoch: 5, LossyEpoch: 4}}
			behind, since := a.UpdatedPartitionLabelFields(2, tt.behind, 3, tt.compacted)
			require.Equal(t, tt.want, behind)
			require.Equal(t, tt.since, since)
			_, since = a.UpdatedPartitionLabelFields(2, false, 5, true)
			require.Equal(t, log.Epoch(5), since)
		})
	}
}

// A replica's ack stays valid within its leader epoch even after the replica has left the ISR. This
// is why discarding a replica requires a new epoch.
func TestLateFollowerAckCountsUntilLeaderEpochEnds(t *testing.T) {
	late := Fetched{From: 2, BrokerEpoch: 7, Sequence: 2, Known: true, LogEpoch: 4, LogEnd: 10,
		Partition: FetchPartition{ID: testPartitionID, Epoch: 5, Fetch: 10, LastEpoch: 4, Ack: 10, MaxBytes: 1}}
	cfg := LeaderConfig{
		ID: testPartitionID, Self: 1, SelfEpoch: 9, MinISR: 1, Synced: true, Lag: time.Second, End: 10, Flushed: 10,
		State: partition.State{Replicas: brokerIDs{1, 2}, ISR: brokerIDs{1, 2}, Leader: 1, Epoch: 5, PartitionEpoch: 12},
		Peers: []Peer{{ID: 2, Epoch: 7, Active: true}},
	}
	l := NewLeader(testStartTime, cfg)
	l.Step(testStartTime, Flushed{End: 10})
	left := cfg.State
	left.ISR, left.PartitionEpoch = brokerIDs{1}, 13
	l.Step(testStartTime, MetadataChanged{State: left, MinISR: 1, Peers: cfg.Peers})
	out := l.Step(testStartTime, late)
	require.NotNil(t, out.Propose, "the late ack counts although the replica may have been discarded")

	cfg.State = left
	cfg.State.Epoch = 6
	l = NewLeader(testStartTime, cfg)
	out = l.Step(testStartTime, late)
	require.Equal(t, partition.FencedEpoch, out.Fetch.Code)
	require.Nil(t, out.Propose)
}
