package resize

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
)

// newRidesModel returns a cluster whose topic is on the brokers 1 to 3, and the first partition.
func newRidesModel(t *testing.T, racks string, partitions int) (*lossModel, partition.ID) {
	m := newLossModel(t, racks)
	m.mustCreate(config{Name: "rides", Partitions: partitions})
	m.startAll()
	return m, partitionID(m.topic("rides"), 0)
}

// beginReplacing loses a broker, and starts the first copies.
func (m *lossModel) beginReplacing(id partition.BrokerID) {
	m.kill(id)
	m.pass(replaceAfter)
	m.replace(always)
}

func (m *lossModel) fillDisk(id partition.BrokerID) {
	m.send(control.HeartbeatRequest{Broker: id, Epoch: m.epoch(id), Applied: m.table.Offset(), Level: partition.NewestLevel, Full: true})
}

func TestReplacementAndReturnEachWaitAnHour(t *testing.T) {
	m, id := newRidesModel(t, "abcac", 1)
	require.NoError(t, m.change(partition.TransferRequest{ID: id, To: 2}))
	expectAfter := func(d time.Duration, want ...partition.BrokerID) {
		t.Helper()
		m.settle(d)
		require.Equal(t, want, m.layout()[id])
		require.Equal(t, want, m.voters)
		require.EqualValues(t, 2, m.table.PinnedLeader(id))
	}
	for range 2 {
		m.start(3)
		m.settle(time.Second)
		m.kill(3)
		expectAfter(time.Hour-1, 1, 2, 3)
	}
	expectAfter(1, 1, 2, 5)
	m.start(3)
	expectAfter(time.Hour-1, 1, 2, 5)
	expectAfter(1, 1, 2, 3)
}

func TestReplacementChoosesASuitableBroker(t *testing.T) {
	id := partition.ID{} // set for each case
	reports := func(b partition.BrokerID, disk func() diskUsage) func(*lossModel) {
		return func(m *lossModel) { m.adjust = func(used usage) { used[b] = disk() } }
	}
	for name, tt := range map[string]struct {
		prepare       func(m *lossModel) // broker 5 is in the rack of the lost broker 3, and broker 4 is not
		replica, vote partition.BrokerID
		obstacle      string
	}{
		"full":       {func(m *lossModel) { m.fillDisk(5) }, 4, 4, ""},
		"all full":   {func(m *lossModel) { m.fillDisk(4); m.fillDisk(5) }, 3, 3, "no other broker can take it"},
		"just fits":  {reports(5, func() diskUsage { return diskUsage{free: 200, total: 1000} }), 5, 5, ""},
		"too small":  {reports(5, func() diskUsage { return diskUsage{free: 199, total: 1000} }), 4, 5, ""},
		"large disk": {reports(5, func() diskUsage { return diskUsage{free: 2 << 30, total: 1 << 40} }), 5, 5, ""},
		"no total":   {reports(5, func() diskUsage { return diskUsage{free: 110, total: -1} }), 4, 5, ""},
		"in memory":  {reports(5, func() diskUsage { return diskUsage{free: -1, inMemory: true} }), 4, 4, ""},
		"voter only": {func(m *lossModel) { m.voterOnly = ids{5}; m.kill(5); m.start(5) }, 4, 5, ""},
		"restarting": {func(m *lossModel) { m.kill(5) }, 3, 3, "no other broker can take it"},
		"lost too":   {func(m *lossModel) { m.kill(5); m.pass(time.Hour) }, 4, 4, ""},
		"damaged leader": {
			reports(1, func() diskUsage { return diskUsage{replicas: sizes{id: 1}, unsound: []partition.ID{id}} }), 3, 5, "no intact leader",
		},
		"explicit": {func(m *lossModel) { m.change(partition.ReassignRequest{ID: id, Replicas: ids{1, 2, 3}}) }, 3, 5, "assigned explicitly"},
		"resizing": {func(m *lossModel) { m.request(partition.ResizeRequest{Drain: 4}) }, 3, 3, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var m *lossModel
			m, id = newRidesModel(t, "abcac", 1)
			m.kill(3)
			m.pass(time.Hour)
			tt.prepare(m)
			require.Contains(t, m.settle(0), tt.obstacle)
			require.Equal(t, ids{1, 2, tt.replica}, m.layout()[id])
			require.Equal(t, ids{1, 2, tt.vote}, m.voters)
		})
	}
}

func TestReplacementBoundsAndSpreadsItsMoves(t *testing.T) {
	m, _ := newRidesModel(t, "abcdef", 43)
	m.slots[6] = 3
	m.beginReplacing(3)
	m.replace(always)
	replicas, _ := m.load()
	require.Equal(t, maxMoves, replicas[4]+replicas[5]+replicas[6])
	m.settle(0)
	replicas, _ = m.load()
	require.Equal(t, tally{1: 43, 2: 43, 4: 20, 5: 20, 6: 3}, replicas)
}

func TestReplacementAbandonsACopy(t *testing.T) {
	for name, tt := range map[string]struct {
		event func(*lossModel, partition.ID)
		want  ids
	}{
		"lost broker catches up first": {func(m *lossModel, _ partition.ID) { m.kill(4); m.start(3); m.catchUp(always) }, ids{1, 2, 3}},
		"stand-in fills up":            {func(m *lossModel, _ partition.ID) { m.fillDisk(4) }, ids{1, 2, 5}},
		"stand-in is lost":             {func(m *lossModel, _ partition.ID) { m.kill(4); m.pass(time.Hour) }, ids{1, 2, 5}},
		"operator cancels":             {func(m *lossModel, id partition.ID) { m.change(partition.ReassignRequest{ID: id}) }, ids{1, 2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			m, id := newRidesModel(t, "abcde", 1)
			m.beginReplacing(3)
			require.Equal(t, ids{1, 2, 4, 3}, m.layout()[id])
			tt.event(m, id)
			m.replace(always)
			require.Equal(t, ids{1, 2, 3}, m.layout()[id])
			m.settle(0)
			require.Equal(t, tt.want, m.layout()[id])
		})
	}
}

func TestReplacementFollowsTheLastResize(t *testing.T) {
	m, id := newRidesModel(t, "abcde", 1)
	require.NoError(t, m.change(partition.ReassignRequest{ID: id, Replicas: ids{1, 2, 3}}))
	require.NoError(t, m.request(partition.ResizeRequest{Drain: 4, BytesPerSecond: 1000}))
	m.finish()
	m.beginReplacing(3)
	require.EqualValues(t, 1000, m.table.CopyRate())
	m.settle(0)
	require.Zero(t, m.table.CopyRate())
	require.Equal(t, ids{1, 2, 5}, m.layout()[id], "the resize has ended the explicit placement, and drained broker 4")
	require.Equal(t, ids{1, 2, 5}, m.voters)
}

func TestReplacementKeepsAnOperatorsChanges(t *testing.T) {
	m, id := newRidesModel(t, "abcde", 1)
	m.kill(3)
	planned := replacementSteps(m.cluster(), m.pass(time.Hour), nil).Requests[1]
	require.NoError(t, m.change(partition.ReassignRequest{ID: id, Replicas: ids{1, 2, 3}}))
	require.ErrorIs(t, m.change(control.ResizeStep{Request: planned}), partition.NotAttempted)
	m.settle(0)
	m.voters = ids{1, 2, 5}
	m.start(3)
	m.settle(time.Hour)
	require.Equal(t, ids{1, 2, 5}, m.voters)
}

func TestReplacementKeepsAStandInThatTheMajorityNeeds(t *testing.T) {
	c := fixture{phase: partition.ResizeDone, voters: ids{1, 2, 3, 4}}.cluster(t)
	c.Apply(c.Offset()+1, []partition.Record{partition.SetVoterPlacement{Placement: partition.VoterPlacement{Home: ids{1, 2, 3}, Goal: ids{1, 2, 3}, Changing: true}}})
	c.Unusable = ids{2}
	require.EqualValues(t, 4, replacementSteps(c, census{}, nil).Voter.Remove)
	c.Unusable = ids{2, 3}
	require.Nil(t, replacementSteps(c, census{}, nil).Voter)
}

func TestReplacerTimers(t *testing.T) {
	f := fixture{phase: partition.ResizeDone, down: ids{4}, topics: topicsByName{"a": topicOf(3, 2, on(1, 2, 4).inSync(1, 2))}}
	run := func(t *testing.T, f fixture, free int64) (*fakeBroker, *logLines) {
		b := newFakeBroker(t, f)
		b.statuses = statuses{1: {Replicas: []protocol.ReplicaStatus{{ID: idOf("a", 0), Bytes: 10}}}, 2: {}, 3: {}, 5: {FreeBytes: free}}
		e, logs := b.executor()
		go e.ReplaceLostBrokers(t.Context())
		return b, logs
	}
	runInBubble(t, "a new controller continues the hour", func(t *testing.T) {
		follower := f
		follower.noController = true
		b, logs := run(t, follower, 100)
		advance(time.Hour)
		b.set(f)
		advance(electionGrace - 1)
		require.Empty(t, b.takeRequests())
		advance(1)
		require.Len(t, b.takeRequests(), 1)
		require.Len(t, logs.containing(`target="[1 2 5]"`), 1)
	})
	runInBubble(t, "lack of space is polled, and logged once", func(t *testing.T) {
		b, logs := run(t, f, 5)
		advance(time.Hour + 2*remeasureInterval)
		require.Empty(t, b.takeRequests())
		require.Len(t, intersect(b.statusRequests, ids{5}), 3)
		require.Len(t, logs.containing("broker lost"), 1)
		require.Len(t, logs.containing("lost broker not replaced"), 1)
	})
	runInBubble(t, "nothing to replace", func(t *testing.T) {
		b, _ := run(t, fixture{phase: partition.ResizeDone, down: ids{4}}, 0)
		advance(24 * time.Hour)
		require.Equal(t, 2, b.images, "one round after the election, and one when the broker is lost")
		require.Empty(t, b.statusRequests)
	})
	runInBubble(t, "a metadata change starts no round while no broker is lost", func(t *testing.T) {
		healthy := fixture{phase: partition.ResizeDone}
		b, _ := run(t, healthy, 0)
		advance(2 * electionGrace)
		b.set(healthy)
		advance(time.Minute)
		require.Equal(t, 1, b.images, "only the round after the election")
	})
}

func TestReplacementLeavesSpaceForTheReserve(t *testing.T) {
	for compact, want := range map[bool]int{false: 9, true: 7} {
		m := newLossModel(t, "abcd")
		m.mustCreate(config{Name: "rides", Partitions: 10, Compact: compact})
		m.startAll()
		m.slots[4] = 9
		m.beginReplacing(3)
		m.settle(0)
		replicas, _ := m.load()
		require.Equal(t, want, replicas[4], "compact: %t", compact)
	}
}

func TestReserveForCompactionIsBounded(t *testing.T) {
	require.EqualValues(t, 64<<20, reserveFor(1<<40))
}

func TestReplicaThatIsLargerThanItsLeaderFreesNoSpace(t *testing.T) {
	id := idOf("a", 0)
	r := replacement{used: usage{1: {replicas: sizes{id: 10}}, 2: {replicas: sizes{id: 30}}}}
	require.Zero(t, r.bytesToCopy(id, &partition.State{Leader: 1}, 2))
}

func TestReplacementRemovesNoVoterIfOnlyHalfOfTheOthersRun(t *testing.T) {
	r := replacement{Cluster: fixture{down: ids{2}}.cluster(t)}
	require.False(t, r.isSafeVoterChange(VoterChange{Remove: 3}))
	require.True(t, r.isSafeVoterChange(VoterChange{Remove: 2}))
}

// replacedPartitions returns the partitions that one round reassigns if the brokers that are down
// are lost.
func (f fixture) replacedPartitions(t *testing.T) (replaced []partition.PartitionID) {
	f.phase = partition.ResizeDone
	for _, req := range replacementSteps(f.cluster(t), census{lost: f.down}, nil).Requests {
		replaced = append(replaced, req.(control.ReplaceReplicas).ID.Partition)
	}
	return replaced
}

func TestReplacementBeginsWithTheFewestInSyncReplicas(t *testing.T) {
	f := fixture{down: ids{4}, topics: oneTopic(3, 2, on(1, 2, 4).inSync(1, 2), on(1, 2, 4).inSync(1))}
	require.Equal(t, []partition.PartitionID{1, 0}, f.replacedPartitions(t))
}

func TestReplacementUndoesMovesToALostBrokerWithoutLimit(t *testing.T) {
	moving := topicsByName{topics.Offsets: topicOf(3, 2, on(1, 2, 3).movingTo(1, 2, 4).times(maxMoves+1)...)}
	require.Len(t, fixture{down: ids{4}, topics: moving}.replacedPartitions(t), maxMoves+1)
	require.Empty(t, fixture{down: ids{5}, full: ids{4}, topics: moving}.replacedPartitions(t), "the loss does not affect them")
}
