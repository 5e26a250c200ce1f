package roles

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// fixture holds a metadata table, and the dirty set and local replicas of broker 1.
type fixture struct {
	table    *partition.Table
	dirty    DirtySet
	replicas map[partition.ID]bool
}

func newFixture() *fixture {
	f := &fixture{table: partition.NewTable(), replicas: make(map[partition.ID]bool)}
	f.dirty = NewDirtySet(1, f.table, func(id partition.ID) bool { return f.replicas[id] })
	return f
}

func (f *fixture) apply(t *testing.T, at log.Offset, records ...partition.Record) {
	t.Helper()
	changes := f.table.Apply(at, records)
	for _, applied := range changes.Applied {
		require.True(t, applied)
	}
	f.dirty.Applied(changes)
}

var topicID, partition0, partition1 = partition.UUID{1}, partition.ID{Topic: partition.UUID{1}}, partition.ID{Topic: partition.UUID{1}, Partition: 1}

func createTopicRecord() partition.CreateTopic {
	on := []partition.BrokerID{1}
	return partition.CreateTopic{
		Topic: partition.Topic{
			ID: topicID, Config: partition.TopicConfig{Name: "rides", Partitions: 2, Replicas: 1, MinISR: 1},
			Partitions: []*partition.State{{Replicas: on, ISR: on, Leader: 1}, {Replicas: on, ISR: on, Leader: 1}},
		},
		Members: []partition.Member{{ID: 1, Epoch: 1}},
	}
}

func newFixtureWithTopic(t *testing.T) *fixture {
	f := newFixture()
	f.apply(t, 1, partition.RegisterBroker{Broker: partition.Broker{ID: 1}})
	f.apply(t, 2, partition.ChangeBroker{ID: 1, Epoch: 1})
	f.apply(t, 3, createTopicRecord())
	return f
}

func TestDirtySetTracksChangedPartitions(t *testing.T) {
	f := newFixtureWithTopic(t)
	require.False(t, f.dirty.IsEmpty())
	require.Equal(t, []partition.ID{partition0, partition1}, f.dirty.Take())
	require.True(t, f.dirty.IsEmpty())
	require.Empty(t, f.dirty.Take())
	f.dirty.Mark(partition1)
	require.Equal(t, []partition.ID{partition1}, f.dirty.Take())
	f.apply(t, 4, partition.ChangeBroker{ID: 1, Epoch: 1, Stopping: true})
	require.Equal(t, []partition.ID{partition0, partition1}, f.dirty.Take(), "a broker change marks all partitions")
	was := createTopicRecord().Topic.Config
	now := was
	now.Compact = true
	f.apply(t, 5, partition.ChangeTopic{Topic: topicID, Expect: was, Config: now})
	require.Equal(t, []partition.ID{partition0, partition1}, f.dirty.Take(), "a topic change marks all its partitions")
}

// Every restart replays the metadata records, including those that took a replica away only
// temporarily.
func TestReplicaIsDeletedOnlyAfterRegistrationIsApplied(t *testing.T) {
	f := newFixtureWithTopic(t)
	f.replicas[partition0] = true
	f.apply(t, 4, partition.DeleteTopic{Topic: topicID})
	require.True(t, f.dirty.View(partition0, 1).Gone)
	require.False(t, f.dirty.View(partition1, 1).Gone, "there is no local replica")
	require.False(t, f.dirty.View(partition0, 0).Gone, "not registered")
	require.False(t, f.dirty.View(partition0, 2).Gone, "the registration is not applied")
	f.dirty.MarkAll()
	require.Contains(t, f.dirty.Take(), partition0, "it stays dirty until it is deleted")
	f.dirty.SetGone(partition0, false)
	require.False(t, f.dirty.View(partition0, 1).Gone)
}

func TestSnapshotRestoreMarksReplicasOfDeletedTopics(t *testing.T) {
	f := newFixtureWithTopic(t)
	f.replicas[partition0], f.replicas[partition1] = true, true
	f.dirty.Take()
	*f.table = *partition.NewTable()
	f.table.Apply(1, []partition.Record{partition.RegisterBroker{Broker: partition.Broker{ID: 1}}})
	f.dirty.Restored([]partition.ID{partition0, partition1})
	require.Equal(t, []partition.ID{partition0, partition1}, f.dirty.Take())
	require.True(t, f.dirty.View(partition1, 1).Gone)
}
