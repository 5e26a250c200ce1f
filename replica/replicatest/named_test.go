package replicatest

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/local"
	"github.com/samsalog/samsa/replica/roles"
	"github.com/stretchr/testify/require"
)

// Tests of rules whose violation seeds do not find for certain; see mistakes_test.go.

// ledByOne is a partition whose leader, broker 1, is in epoch 2.
func ledByOne() partition.State {
	ids := []partition.BrokerID{1, 2}
	return partition.State{Replicas: ids, ISR: ids, Leader: 1, Epoch: 2}
}

// leaderOf10 leads a log of ten records.
func leaderOf10() *replica.Leader {
	return replica.NewLeader(begin, replica.LeaderConfig{
		Self: 1, SelfEpoch: 1, MinISR: 2, Synced: true, Lag: time.Second, State: ledByOne(),
		Peers: []replica.Peer{{ID: 2, Epoch: 1, Active: true}}, End: 10, Flushed: 10,
	})
}

func fetchOf(epoch log.Epoch, sequence int64, ack log.Offset) replica.Fetched {
	return replica.Fetched{
		From: 2, BrokerEpoch: 1, Sequence: sequence, LogEpoch: 1, LogEnd: 10, Known: true,
		Partition: replica.FetchPartition{Epoch: epoch, Fetch: ack, LastEpoch: 1, Ack: ack, MaxBytes: 1},
	}
}

// An ack counts only if it was sent in the leader's own epoch.
func TestAcksOfOldEpochsAreIgnored(t *testing.T) {
	l := leaderOf10()
	l.Step(begin, fetchOf(1, 1, 10))
	require.Zero(t, l.HighWatermark())
}

// Of several acks the newest counts, in whatever order they arrive.
func TestStaleAcksAreIgnored(t *testing.T) {
	l := leaderOf10()
	l.Step(begin, fetchOf(2, 2, 4))
	l.Step(begin, fetchOf(2, 1, 10))
	require.Equal(t, log.Offset(4), l.HighWatermark())
}

// A follower ignores the answer to a request that it sent in an earlier epoch.
func TestLateAnswersAreIgnored(t *testing.T) {
	f := replica.NewFollower(replica.FollowerConfig{Self: 2, State: ledByOne(), End: 10, Flushed: 10, LastEpoch: 1})
	f.Request(begin, 1, 1)
	out := f.Step(begin, replica.Answered{
		Sequence: 1, Request: replica.FetchPartition{Epoch: 1, Fetch: 10, LastEpoch: 1},
		Answer: replica.FetchAnswer{Diverging: true, DivergingEpoch: 1, DivergingEnd: 3}, OwnEpoch: 1, OwnEnd: 10, OwnKnown: true,
	})
	require.Nil(t, out.Truncate)
}

// tableOf registers brokers 1 to n and returns each as a member of a change.
func tableOf(n int) (table *partition.Table, ids []partition.BrokerID, members []partition.Member) {
	table = partition.NewTable()
	for i := range n {
		id, epoch := partition.BrokerID(i+1), partition.BrokerEpoch(2*i+1)
		table.Apply(log.Offset(epoch), []partition.Record{partition.RegisterBroker{Broker: partition.Broker{ID: id}}})
		table.Apply(log.Offset(epoch)+1, []partition.Record{partition.ChangeBroker{ID: id, Epoch: epoch}})
		ids, members = append(ids, id), append(members, partition.Member{ID: id, Epoch: epoch})
	}
	return table, ids, members
}

func anyone(partition.BrokerID) bool { return true }

// A replica that was complete under one MinISR need not be complete under another.
func TestELRIsClearedWithMinISR(t *testing.T) {
	table, ids, members := tableOf(3)
	id := partition.ID{Topic: partition.UUID{1}}
	table.Apply(20, []partition.Record{partition.CreateTopic{
		Topic: partition.Topic{ID: id.Topic, Config: partition.TopicConfig{Name: "rides", MinISR: 2, Replicas: 3, Partitions: 1},
			Partitions: []*partition.State{{Replicas: ids, ISR: ids, Leader: 1}}},
		Members: members,
	}})
	st, ok := table.Partition(id)
	require.True(t, ok)
	for n := 2; n > 0; n-- { // the ISR shrinks to one
		next, added := st.Change(partition.Change{ISR: ids[:n], MinISR: 2, Active: anyone})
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

// A change does not hold if one of its members has registered again since it was computed.
func TestChangesWithOldMembersAreRefused(t *testing.T) {
	table, ids, members := tableOf(2)
	id := partition.ID{Topic: partition.UUID{1}}
	table.Apply(10, []partition.Record{partition.CreateTopic{
		Topic: partition.Topic{ID: id.Topic, Config: partition.TopicConfig{Name: "rides", MinISR: 1, Replicas: 2, Partitions: 1},
			Partitions: []*partition.State{{Replicas: ids, ISR: ids[:1], Leader: 1}}},
		Members: members,
	}})
	st, ok := table.Partition(id)
	require.True(t, ok)
	next, _ := st.Change(partition.Change{ISR: ids, MinISR: 1, Active: anyone})
	table.Apply(11, []partition.Record{partition.RegisterBroker{Broker: partition.Broker{ID: 2}}})
	table.Apply(12, []partition.Record{partition.ChangeBroker{ID: 2, Epoch: 11}})
	table.Apply(13, []partition.Record{partition.ChangePartition{ID: id, State: next, Members: members[1:]}})
	st, _ = table.Partition(id)
	require.Len(t, st.ISR, 1)
}

// A copy that was made anew does not count where logs are compared, until it has been in
// the ISR.
func TestNewCopiesKeepQuiet(t *testing.T) {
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

// A copy that was discarded does not count where logs are compared either: what it had
// acknowledged is gone. Without this rule a ballot would elect a leader that lacks committed
// records, once the only other copy has lost them too.
func TestDiscardedCopiesKeepQuiet(t *testing.T) {
	id, topic := partition.ID{Topic: partition.UUID{1}}, partition.TopicConfig{Name: "rides"}
	fsys := log.NewMemFS()
	dir, err := datadir.Open(datadir.Config{
		FS: fsys, Path: "data", Self: 1, Tell: func(datadir.Event) {},
		Log: func(partition.TopicConfig) log.Config { return log.Config{} },
	})
	require.NoError(t, err)
	st := ledByOne()
	a := replica.Assignment{State: &st, Registered: true, Self: 1}
	found, ok, err := dir.Use(&a, id, topic)
	require.NoError(t, err)
	require.True(t, ok)
	require.False(t, found.Behind, "the controller counts on it")
	dir.Vacate(found.Label, found.Path, found.Log, log.ErrCorrupt)
	require.NoError(t, dir.Discard(&a, id, topic, log.ErrCorrupt))
	end, ok := roles.LogEnd(dir, nil, id, partition.Synced)
	require.True(t, ok)
	require.True(t, end.Damaged)
	require.NoError(t, dir.CloseLogs())
}

// A leader notes its epoch before the first batch. So its log tells a follower of an earlier leader
// where that one's epoch has ended.
func TestNewLeadersNoteTheirEpoch(t *testing.T) {
	id, topic := partition.ID{Topic: partition.UUID{1}}, partition.TopicConfig{Name: "rides"}
	dir, err := datadir.Open(datadir.Config{
		FS: log.NewMemFS(), Path: "data", Self: 1, Tell: func(datadir.Event) {},
		Log: func(partition.TopicConfig) log.Config { return log.Config{} },
	})
	require.NoError(t, err)
	st := ledByOne()
	a := replica.Assignment{State: &st, Registered: true, Self: 1, Peers: []replica.Peer{{ID: 2, Epoch: 1, Active: true}}}
	found, _, err := dir.Use(&a, id, topic)
	require.NoError(t, err)
	var c local.Replica
	c.Init(local.Config{Self: 1, Lag: time.Second, Dir: dir}, idle{}, found)
	require.True(t, c.Assign(begin, &a))
	require.Equal(t, st.Epoch, c.Log.LastEpoch())
	require.NoError(t, c.Log.Close())
}

// An idle host does nothing for its copy. Only calls that a new leader makes are possible.
type idle struct{ local.Host }

func (idle) Unfollow()    {}
func (idle) Begins(error) {}
func (idle) Leads()       {}
func (idle) Down() bool   { return false }

// The mistake "flushed end unknown" calls this method.
var _ = (*process).forgetFlushed

// forgetFlushed makes each log's record of its flushed end that of a new log.
func (p *process) forgetFlushed() {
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
