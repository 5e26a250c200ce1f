package replicatest

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/replica/internal/retention"
	"github.com/samsalog/samsa/replica/internal/roles"
)

// This file has deterministic tests for rules whose violation random seeds may not detect. See the
// detectingTest field of injectedBug.

// stateWithLeader1 returns a partition with two in-sync replicas that broker 1 leads in epoch 2.
func stateWithLeader1() partition.State {
	ids := []partition.BrokerID{1, 2}
	return partition.State{Replicas: ids, ISR: ids, Leader: 1, Epoch: 2}
}

// leaderWith10Records returns the leader of stateWithLeader1, with ten flushed records.
func leaderWith10Records() *replica.Leader {
	return replica.NewLeader(startTime, replica.LeaderConfig{
		Self: 1, SelfEpoch: 1, MinISR: 2, Synced: true, Lag: time.Second, State: stateWithLeader1(),
		Peers: []replica.Peer{{ID: 2, Epoch: 1, Active: true}}, End: 10, Flushed: 10,
	})
}

func followerFetch(epoch log.Epoch, sequence int64, ack log.Offset) replica.Fetched {
	return replica.Fetched{
		From: 2, BrokerEpoch: 1, Sequence: sequence, LogEpoch: 1, LogEnd: 10, Known: true,
		Partition: replica.FetchPartition{Epoch: epoch, Fetch: ack, LastEpoch: 1, Ack: ack, MaxBytes: 1},
	}
}

// An ack counts only if it was sent in the leader's current epoch.
func TestLeaderIgnoresAcksFromOldEpochs(t *testing.T) {
	l := leaderWith10Records()
	l.Step(startTime, followerFetch(1, 1, 10))
	require.Zero(t, l.HighWatermark())
}

// Only the ack with the highest sequence number counts, whatever the order of arrival.
func TestLeaderIgnoresReorderedAcks(t *testing.T) {
	l := leaderWith10Records()
	l.Step(startTime, followerFetch(2, 2, 4))
	l.Step(startTime, followerFetch(2, 1, 10))
	require.Equal(t, log.Offset(4), l.HighWatermark())
}

// A follower ignores the response to a request that it sent in an earlier epoch.
func TestFollowerIgnoresResponsesFromOldEpochs(t *testing.T) {
	f := replica.NewFollower(replica.FollowerConfig{Self: 2, State: stateWithLeader1(), End: 10, Flushed: 10, LastEpoch: 1})
	f.Request(startTime, 1, 1)
	out := f.Step(startTime, replica.Answered{
		Sequence: 1, Request: replica.FetchPartition{Epoch: 1, Fetch: 10, LastEpoch: 1},
		Answer: replica.FetchAnswer{Diverging: true, DivergingEpoch: 1, DivergingEnd: 3}, OwnEpoch: 1, OwnEnd: 10, OwnKnown: true,
	})
	require.Nil(t, out.Truncate)
}

// tableWithBrokers returns a metadata table in which brokers 1 to n are registered and unfenced,
// with their IDs and broker epochs.
func tableWithBrokers(n int) (table *partition.Table, ids []partition.BrokerID, members []partition.Member) {
	table = partition.NewTable()
	for i := range n {
		id, epoch := partition.BrokerID(i+1), partition.BrokerEpoch(2*i+1)
		table.Apply(log.Offset(epoch), []partition.Record{partition.RegisterBroker{Broker: partition.Broker{ID: id}}})
		table.Apply(log.Offset(epoch)+1, []partition.Record{partition.ChangeBroker{ID: id, Epoch: epoch}})
		ids, members = append(ids, id), append(members, partition.Member{ID: id, Epoch: epoch})
	}
	return table, ids, members
}

func alwaysActive(partition.BrokerID) bool { return true }

// A replica that was complete under one MinISR is not necessarily complete under another.
func TestChangingMinISRClearsELR(t *testing.T) {
	table, ids, members := tableWithBrokers(3)
	id := partition.ID{Topic: partition.UUID{1}}
	table.Apply(20, []partition.Record{partition.CreateTopic{
		Topic: partition.Topic{ID: id.Topic, Config: partition.TopicConfig{Name: "rides", MinISR: 2, Replicas: 3, Partitions: 1},
			Partitions: []*partition.State{{Replicas: ids, ISR: ids, Leader: 1}}},
		Members: members,
	}})
	st, ok := table.Partition(id)
	require.True(t, ok)
	for n := 2; n > 0; n-- { // shrink the ISR to one member
		next, added := st.Change(partition.Change{ISR: ids[:n], MinISR: 2, Active: alwaysActive})
		table.Apply(log.Offset(23-n), []partition.Record{partition.ChangePartition{ID: id, State: next, Members: members[:len(added)]}})
		st, _ = table.Partition(id)
	}
	require.Len(t, st.ELR, 1)
	was, _ := table.TopicByID(id.Topic)
	config := was.Config
	config.MinISR = 1
	table.Apply(30, []partition.Record{partition.ChangeTopic{Topic: id.Topic, Expect: was.Config, Config: config}})
	st, _ = table.Partition(id)
	require.Empty(t, st.ELR)
}

// A partition change is not applied if one of its members has registered again since the change was
// computed.
func TestMetadataRejectsISRChangeWithStaleBrokerEpoch(t *testing.T) {
	table, ids, members := tableWithBrokers(2)
	id := partition.ID{Topic: partition.UUID{1}}
	table.Apply(10, []partition.Record{partition.CreateTopic{
		Topic: partition.Topic{ID: id.Topic, Config: partition.TopicConfig{Name: "rides", MinISR: 1, Replicas: 2, Partitions: 1},
			Partitions: []*partition.State{{Replicas: ids, ISR: ids[:1], Leader: 1}}},
		Members: members,
	}})
	st, ok := table.Partition(id)
	require.True(t, ok)
	next, _ := st.Change(partition.Change{ISR: ids, MinISR: 1, Active: alwaysActive})
	table.Apply(11, []partition.Record{partition.RegisterBroker{Broker: partition.Broker{ID: 2}}})
	table.Apply(12, []partition.Record{partition.ChangeBroker{ID: 2, Epoch: 11}})
	table.Apply(13, []partition.Record{partition.ChangePartition{ID: id, State: next, Members: members[1:]}})
	st, _ = table.Partition(id)
	require.Len(t, st.ISR, 1)
}

// A newly created replica reports itself as damaged when the controller compares logs, until it has
// been in the ISR.
func TestNewReplicaIsReportedAsDamagedInElections(t *testing.T) {
	id := partition.ID{Topic: partition.UUID{1}}
	fsys := log.NewMemFS()
	require.NoError(t, log.MakeDir(fsys, "data/copy"))
	require.NoError(t, datadir.WriteLabel(fsys, "data/copy", datadir.Label{ID: id, Behind: true}))
	dir, err := datadir.Open(datadir.Config{
		FS: fsys, Path: "data", Self: 1, Tell: func(datadir.Event) {},
		Log: func(partition.TopicConfig) log.Config { return log.Config{} },
	})
	require.NoError(t, err)
	end, ok := roles.LogEnd(dir, nil, id, partition.Synced)
	require.True(t, ok)
	require.True(t, end.Damaged)
	require.NoError(t, dir.CloseLogs())
}

// A discarded replica also reports itself as damaged, because the records that it acknowledged are
// gone. Otherwise a balanced election could choose a leader that lacks committed records, once the
// only other replica has lost them too.
func TestDiscardedReplicaIsReportedAsDamagedInElections(t *testing.T) {
	id, topic := partition.ID{Topic: partition.UUID{1}}, partition.TopicConfig{Name: "rides"}
	fsys := log.NewMemFS()
	dir, err := datadir.Open(datadir.Config{
		FS: fsys, Path: "data", Self: 1, Tell: func(datadir.Event) {},
		Log: func(partition.TopicConfig) log.Config { return log.Config{} },
	})
	require.NoError(t, err)
	st := stateWithLeader1()
	a := replica.Assignment{State: &st, Registered: true, Self: 1}
	found, ok, err := dir.Use(&a, id, topic)
	require.NoError(t, err)
	require.True(t, ok)
	require.False(t, found.Behind, "a replica in the ISR is not behind")
	dir.Vacate(found.Label, found.Path, found.Log, log.ErrCorrupt)
	require.NoError(t, dir.Discard(&a, id, topic, log.ErrCorrupt))
	end, ok := roles.LogEnd(dir, nil, id, partition.Synced)
	require.True(t, ok)
	require.True(t, end.Damaged)
	require.NoError(t, dir.CloseLogs())
}

// A new leader records its epoch in the log before appending any batch, so that it can tell a
// follower where the previous epoch ended.
func TestNewLeaderRecordsEpochInLog(t *testing.T) {
	id, topic := partition.ID{Topic: partition.UUID{1}}, partition.TopicConfig{Name: "rides"}
	dir, err := datadir.Open(datadir.Config{
		FS: log.NewMemFS(), Path: "data", Self: 1, Tell: func(datadir.Event) {},
		Log: func(partition.TopicConfig) log.Config { return log.Config{} },
	})
	require.NoError(t, err)
	st := stateWithLeader1()
	a := replica.Assignment{State: &st, Registered: true, Self: 1, Peers: []replica.Peer{{ID: 2, Epoch: 1, Active: true}}}
	found, _, err := dir.Use(&a, id, topic)
	require.NoError(t, err)
	var c local.Replica
	c.Init(local.Config{Self: 1, Lag: time.Second, Dir: dir}, noopReplicaCallbacks{}, found)
	require.True(t, c.Assign(startTime, &a))
	require.Equal(t, st.Epoch, c.Log.LastEpoch())
	require.NoError(t, c.Log.Close())
}

// noopReplicaCallbacks is a [local.Host] that does nothing. It implements only the methods that a
// new leader calls.
type noopReplicaCallbacks struct{ local.Host }

func (noopReplicaCallbacks) Unfollow()          {}
func (noopReplicaCallbacks) EpochStarted(error) {}
func (noopReplicaCallbacks) BecameLeader()      {}
func (noopReplicaCallbacks) Down() bool         { return false }

// Only the injected bug "flushed end unknown" calls this method.
var _ = (*brokerProcess).resetFlushedCheckpoints

// resetFlushedCheckpoints overwrites each log's flushed-offset checkpoint with that of a new log.
func (p *brokerProcess) resetFlushedCheckpoints() {
	scratch := log.NewMemFS()
	l, _, _ := log.Open(scratch, "new", log.Config{})
	var b log.Builder
	b.Append(0, nil, nil, nil)
	_, _ = l.Append(0, b.Build())
	from, _ := scratch.Open("new/flushed")
	fresh := make([]byte, 1024)
	n, _ := from.ReadAt(fresh, 0)
	names, _ := p.fs.ReadDir(dataDir)
	for _, name := range names {
		if to, err := p.fs.Open(filepath.Join(dataDir, name, "flushed")); err == nil && name != filepath.Base(quorumDir) {
			_, _ = to.WriteAt(fresh[:n], 0)
			_ = to.Close()
		}
	}
}

func (noopReplicaCallbacks) Timeline(now time.Time) retention.Timeline {
	return retention.NewTimeline(now)
}
