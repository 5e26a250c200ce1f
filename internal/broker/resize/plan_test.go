package resize

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
)

type config = partition.TopicConfig

func TestReplicationFollowsTheDefaultOrKeepsTheChoice(t *testing.T) {
	sizes := []ids{{1, 2, 3}, {1, 2}, {1}, {1, 2, 3, 4, 5}}
	for _, tt := range []struct {
		created config
		want    [][2]int // Replicas and MinISR at each size
	}{
		{config{}, [][2]int{{3, 2}, {2, 2}, {1, 1}, {3, 2}}},
		{config{Replicas: 3, MinISR: 2}, [][2]int{{3, 2}, {2, 2}, {1, 1}, {3, 2}}},
		{config{MinISR: 1}, [][2]int{{3, 1}, {2, 1}, {1, 1}, {3, 1}}},
		{config{MinISR: 3}, [][2]int{{3, 3}, {2, 2}, {1, 1}, {3, 3}}},
		{config{Replicas: 1}, [][2]int{{1, 1}, {1, 1}, {1, 1}, {1, 1}}},
		{config{Replicas: 2}, [][2]int{{2, 2}, {2, 2}, {1, 1}, {2, 2}}},
		{config{Replicas: 5, MinISR: 3}, [][2]int{{3, 2}, {2, 2}, {1, 1}, {5, 3}}},
	} {
		m := newModel(t, 1, 2, 3, 4, 5)
		tt.created.Name = "rides"
		m.mustCreate(tt.created)
		for i, brokers := range sizes {
			m.resizeTo(brokers...)
			require.Equal(t, tt.want[i], m.replication("rides"), "%+v on %v", tt.created, brokers)
			require.Equal(t, partition.OK, m.create(tt.created), "the original configuration still matches")
		}
		require.Equal(t, partition.TopicExists, m.create(config{Name: "rides", Replicas: 4}), "the topic never had that many")
	}
}

func TestOperatorsChoiceSurvivesLaterResizes(t *testing.T) {
	m := newModel(t, 1)
	m.mustCreate(config{Name: "rides"})
	m.resizeTo(1, 2, 3)
	require.NoError(t, m.change(setMinISR(m.topic("rides"), 1)))
	m.resizeTo(1, 2, 3, 4)
	require.Equal(t, [2]int{3, 1}, m.replication("rides"))
}

func TestRaiseReplicasIncludesTopicsBelowTheDefault(t *testing.T) {
	m := newModel(t, 1, 2, 3)
	m.mustCreate(config{Name: "rides", Replicas: 1})
	require.NoError(t, m.request(partition.ResizeRequest{Brokers: ids{1, 2, 3}}))
	require.Equal(t, []string{"topics that keep a single replica, unless you set RaiseReplicas (-raise-replicas): rides"},
		newPlan(m.cluster()).summarize(m.cluster(), nil).Warnings)
	require.NoError(t, m.request(partition.ResizeRequest{Brokers: ids{1, 2, 3}, RaiseReplicas: true}))
	m.finish()
	require.Equal(t, [2]int{3, 2}, m.replication("rides"))
}

func TestTopicCreatedDuringResizeFollowsTheDefault(t *testing.T) {
	m := newModel(t, 1)
	require.NoError(t, m.request(partition.ResizeRequest{Brokers: ids{1, 2, 3}}))
	m.mustCreate(config{Name: "growing"})
	m.resizeTo(1, 2, 3)
	require.Equal(t, [2]int{3, 2}, m.replication("growing"))

	require.NoError(t, m.request(partition.ResizeRequest{Brokers: ids{2}}))
	m.mustCreate(config{Name: "shrinking"})
	require.Equal(t, ids{2}, m.topic("shrinking").Partitions[0].Replicas)
	m.finish()
	m.resizeTo(1, 2, 3)
	require.Equal(t, [2]int{3, 2}, m.replication("shrinking"))
}

func TestResizeCopiesTheMinimumAndBalancesEachTopic(t *testing.T) {
	m := newModel(t, 1)
	for i := range 4 {
		m.mustCreate(config{Name: fmt.Sprint("t", i), Partitions: 15})
	}
	for _, tt := range []struct {
		brokers ids
		copies  int
	}{
		{ids{1, 2, 3}, 2 * 60}, {ids{1, 2, 3, 4, 5}, 2 * 36}, {ids{1, 2, 3, 4, 5}, 0}, {ids{1, 2, 3, 4, 6}, 36}, {ids{1, 2, 3, 4}, 36}, {ids{1, 2, 3}, 45}, {ids{3}, 0},
	} {
		m.copies = 0
		m.resizeTo(tt.brokers...)
		require.Equal(t, tt.copies, m.copies, "to %v", tt.brokers)
		replicas, leaders := m.load()
		require.Zero(t, spread(replicas, tt.brokers), "replicas: %v", replicas)
		require.LessOrEqual(t, spread(leaders, tt.brokers), 2, "leaders: %v", leaders)
		for _, topic := range m.table.Topics() {
			inTopic := make(tally)
			for _, s := range topic.Partitions {
				for _, id := range s.Replicas {
					inTopic[id]++
				}
			}
			require.LessOrEqual(t, spread(inTopic, tt.brokers), 2, "topic %s: %v", topic.Config.Name, inTopic)
		}
	}
}

func TestMovesInProgressAreBounded(t *testing.T) {
	m := newModel(t, 1)
	m.mustCreate(config{Name: "rides", Partitions: 3 * maxMoves})
	m.start(2, 3)
	require.NoError(t, m.request(partition.ResizeRequest{Brokers: ids{1, 2, 3}}))
	for range 6 {
		m.round(always)
	}
	require.Equal(t, 2*maxMoves, m.copies)
}

func TestVotersAreOddAndSpreadOverRacks(t *testing.T) {
	for _, tt := range []struct {
		name            string
		racks           map[partition.BrokerID]string
		voterOnly       ids
		goal, wantVoter ids
	}{
		{"four brokers keep three voters", nil, nil, ids{1, 2, 3, 4}, ids{1, 2, 3}},
		{"six brokers have five", nil, nil, ids{1, 2, 3, 4, 5, 6}, ids{1, 2, 3, 4, 5}},
		{"a VoterOnly broker votes", nil, ids{4}, ids{1, 2, 3, 4}, ids{1, 2, 4}},
		{"but not alone", nil, ids{1}, ids{1, 4}, ids{4}},
		{"each rack gets a vote", map[partition.BrokerID]string{1: "a", 2: "a", 3: "b", 4: "c"}, nil, ids{1, 2, 3, 4}, ids{1, 3, 4}},
	} {
		m := newEmptyModel(t, 1, 2, 3)
		m.racks, m.voterOnly = tt.racks, tt.voterOnly
		m.start(1, 2, 3)
		m.resizeTo(tt.goal...)
		require.Equal(t, tt.wantVoter, m.voters, tt.name)
	}
}

func TestDrainedBrokerGetsNoReplicasUntilItIsAddedAgain(t *testing.T) {
	m := newModel(t, 1, 2, 3)
	m.mustCreate(config{Name: topics.Offsets})
	require.NoError(t, m.request(partition.ResizeRequest{Drain: 3}))
	m.finish()
	m.kill(3)
	require.NoError(t, m.change(partition.RemoveBrokerRequest{Broker: 3, Epoch: m.epoch(3)}))
	m.start(3)
	m.mustCreate(config{Name: "rides", Partitions: 6})
	require.Empty(t, m.table.PartitionsOf(3))
	require.ErrorContains(t, m.change(partition.ReassignRequest{ID: partitionID(m.topic("rides"), 0), Replicas: ids{2, 3}}), "broker 3 is drained")
	m.resizeTo(1, 2, 3)
	require.Len(t, m.table.PartitionsOf(3), 8+6)
}

func TestResizeExplainsWhatItWaitsFor(t *testing.T) {
	m := newModel(t, 1, 2, 3)
	m.mustCreate(config{Name: "single", Replicas: 1})
	require.NoError(t, m.request(partition.ResizeRequest{Brokers: ids{2, 3, 4}}))
	require.Equal(t, Steps{Waiting: []string{"broker 4 has not joined the cluster; start it with the cluster's voters"}}, m.round(always))
	require.False(t, m.table.Excluded(1), "a mistyped ID changes nothing")
	m.start(4)
	m.kill(4)
	require.Equal(t, []string{"broker 4 is down; start it, or resize without it"}, m.round(always).Waiting)
	m.start(4)
	m.kill(1)
	m.round(always)
	m.round(always)
	require.Equal(t, ids{2, 3, 4}, m.voters, "the quorum does not wait for the partition")
	require.Contains(t, m.round(always).Waiting[0], "partitions without a leader to copy from: 1, such as single/0 on the brokers [1]")
	m.start(1)
	m.finish()
}

func TestCancellationRevertsUnfinishedChanges(t *testing.T) {
	cancelAfter := func(m *model, rounds int, goal ids) {
		require.NoError(t, m.request(partition.ResizeRequest{Brokers: goal, BytesPerSecond: 9}))
		for range rounds {
			m.round(always)
		}
		require.NoError(t, m.request(partition.ResizeRequest{Cancel: true}))
		for range 4 {
			m.round(always)
		}
		require.Equal(t, partition.ResizeCancelled, m.table.Resize().Phase)
		require.Empty(t, m.table.Resize().Drained)
		require.Zero(t, m.table.CopyRate())
	}
	m := newModel(t, 1)
	m.mustCreate(config{Name: "rides"})
	m.start(2, 3)
	cancelAfter(m, 1, ids{1, 2, 3})
	require.Equal(t, ids{1}, m.voters, "two voters would be worse than one")
	cancelAfter(m, 3, ids{1, 2, 3})
	require.Equal(t, ids{1, 2, 3}, m.voters)
	require.Equal(t, ids{1}, m.topic("rides").Partitions[0].Replicas)

	m.resizeTo(1, 2, 3)
	cancelAfter(m, 1, ids{1})
	require.Equal(t, [2]int{3, 2}, m.replication("rides"), "MinISR is restored")
	cancelAfter(m, 2, ids{1})
	require.Equal(t, [2]int{1, 1}, m.replication("rides"), "a completed move stays")
	m.resizeTo(1, 2, 3)
	require.Equal(t, [2]int{3, 2}, m.replication("rides"))
}

func TestResizeKeepsPinnedLeader(t *testing.T) {
	m := newModel(t, 1, 2, 3)
	m.mustCreate(config{Name: "rides", Partitions: 3})
	require.NoError(t, m.change(partition.TransferRequest{ID: partitionID(m.topic("rides"), 0), To: 3}))
	m.resizeTo(1, 2, 3)
	require.EqualValues(t, 3, m.topic("rides").Partitions[0].Leader)
}

func TestControllerRefusesConflictingAndStaleChanges(t *testing.T) {
	m := newModel(t, 1, 2, 3)
	m.mustCreate(config{Name: "rides"})
	require.NoError(t, m.request(partition.ResizeRequest{Brokers: ids{1}}))
	lower := setMinISR(m.topic("rides"), 1)
	require.ErrorContains(t, m.change(lower), "a resize is in progress")
	require.ErrorContains(t, m.change(partition.ReassignRequest{ID: partitionID(m.topic("rides"), 0), Replicas: ids{2, 1}}), "a resize is in progress")
	version := m.table.Resize().Version
	require.ErrorContains(t, m.change(control.ResizeStep{Version: version, Request: control.FinishResize{}}), "broker 2 still has replicas")
	require.NoError(t, m.request(partition.ResizeRequest{Cancel: true}))
	require.ErrorIs(t, m.change(control.ResizeStep{Version: version, Request: lower}), partition.NotAttempted)
}

func TestRepeatedRequestAttachesAndChangesOnlyTheRate(t *testing.T) {
	m := newModel(t, 1)
	for _, tt := range []struct{ rate, wantRate, wantVersion int64 }{{100, 100, 1}, {0, 100, 1}, {100, 100, 1}, {7, 7, 2}, {-1, 0, 3}} {
		require.NoError(t, m.request(partition.ResizeRequest{Brokers: ids{3, 2, 1, 2}, BytesPerSecond: tt.rate}))
		require.Equal(t, tt.wantRate, m.table.CopyRate())
		require.Equal(t, tt.wantVersion, m.table.Resize().Version)
	}
}

func TestImpossibleResizeIsRefused(t *testing.T) {
	m := newEmptyModel(t, 1, 2, 3)
	m.voterOnly = ids{4}
	m.start(1, 2, 3, 4)
	m.mustCreate(config{Name: "rides", Durability: partition.Replicated})
	for want, req := range map[string]partition.ResizeRequest{
		"at least one broker":                     {},
		"broker IDs begin at 1":                   {Brokers: ids{1, 0}},
		"broker 9 is not registered":              {Drain: 9},
		"VoterOnly":                               {Brokers: ids{4}},
		`topic "rides" has Durability Replicated`: {Drain: 3},
	} {
		err := m.request(req)
		require.ErrorIs(t, err, partition.InvalidReplicas)
		require.ErrorContains(t, err, want)
	}
	require.Zero(t, m.table.Resize())
}

func TestRemoveBrokerDropsItsOffsetsReplicas(t *testing.T) {
	m := newModel(t, 1)
	m.mustCreate(config{Name: topics.Offsets})
	m.start(2)
	m.catchUp(always)
	m.start(3) // its replicas are still being added
	m.kill(2)
	m.kill(3)
	for _, id := range (ids{2, 3}) {
		require.NoError(t, m.change(partition.RemoveBrokerRequest{Broker: id, Epoch: m.epoch(id)}))
	}
	require.Len(t, m.writable(), 8)
	require.Equal(t, 1, m.topic(topics.Offsets).Config.MinISR)

	m.kill(1)
	require.ErrorIs(t, m.change(partition.RemoveBrokerRequest{Broker: 1, Epoch: m.epoch(1)}), partition.BrokerInUse, "it has the only replicas")
}

func TestSummaryCountsMissingBytesAndWarns(t *testing.T) {
	m := newEmptyModel(t, 1)
	m.voterOnly = ids{3}
	m.start(1)
	m.mustCreate(config{Name: "rides", Partitions: 2})
	m.start(2, 3)
	require.NoError(t, m.request(partition.ResizeRequest{Brokers: ids{1, 2, 3}}))
	first, second := partitionID(m.topic("rides"), 0), partitionID(m.topic("rides"), 1)
	require.Equal(t, Summary{
		Brokers: ids{1, 2, 3}, Voters: ids{1, 2, 3}, AddVoters: ids{2, 3}, Partitions: 2, Bytes: 140,
		Topics: []TopicSummary{{Name: "rides", ReplicasBefore: 1, ReplicasAfter: 2, MinISRBefore: 1, MinISRAfter: 2, Partitions: 2, Bytes: 140}},
		Warnings: []string{
			"topics whose writes stop if one of their brokers fails, because MinISR equals Replicas: rides",
			"broker 2 must copy 140 bytes, but has only 99 free",
		},
	}, newPlan(m.cluster()).summarize(m.cluster(), usage{
		1: {free: -1, replicas: map[partition.ID]int64{first: 100, second: 50}},
		2: {free: 99, replicas: map[partition.ID]int64{first: 10}},
	}))
}
