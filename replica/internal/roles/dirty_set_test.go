package roles

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// dirtySetFixture holds a metadata table, and the dirty set and local replicas of broker 1.
type dirtySetFixture struct {
	table    *partition.Table
	dirtySet DirtySet
	replicas map[partition.ID]bool
}

func newFixture() *dirtySetFixture {
	f := &dirtySetFixture{table: partition.NewTable(), replicas: make(map[partition.ID]bool)}
	f.dirtySet = NewDirtySet(1, f.table, func(id partition.ID) bool { return f.replicas[id] })
	return f
}

func (f *dirtySetFixture) applyRecords(t *testing.T, at log.Offset, records ...partition.Record) {
	t.Helper()
	changes := f.table.Apply(at, records)
	for _, applied := range changes.Applied {
		require.True(t, applied)
	}
	f.dirtySet.Applied(changes)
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

func newFixtureWithTopic(t *testing.T) *dirtySetFixture {
	f := newFixture()
	f.applyRecords(t, 1, partition.RegisterBroker{Broker: partition.Broker{ID: 1}})
	f.applyRecords(t, 2, partition.ChangeBroker{ID: 1, Epoch: 1})
	f.applyRecords(t, 3, createTopicRecord())
	return f
}

func TestDirtySetTracksChangedPartitions(t *testing.T) {
	f := newFixtureWithTopic(t)
	require.False(t, f.dirtySet.IsEmpty())
	require.Equal(t, []partition.ID{partition0, partition1}, f.dirtySet.Take())
	require.True(t, f.dirtySet.IsEmpty())
	require.Empty(t, f.dirtySet.Take())
	f.dirtySet.Mark(partition1)
	require.Equal(t, []partition.ID{partition1}, f.dirtySet.Take())
	f.applyRecords(t, 4, partition.ChangeBroker{ID: 1, Epoch: 1, Stopping: true})
	require.Equal(t, []partition.ID{partition0, partition1}, f.dirtySet.Take(), "a broker change marks all partitions")
	was := createTopicRecord().Topic.Config
	now := was
	now.Compact = true
	f.applyRecords(t, 5, partition.ChangeTopic{Topic: topicID, Expect: was, Config: now})
	require.Equal(t, []partition.ID{partition0, partition1}, f.dirtySet.Take(), "a topic change marks all its partitions")
}

// Every restart replays the metadata records, including those that took a replica away only
// temporarily.
func TestReplicaIsDeletedOnlyAfterBrokerRegistrationIsApplied(t *testing.T) {
	f := newFixtureWithTopic(t)
	f.replicas[partition0] = true
	f.applyRecords(t, 4, partition.DeleteTopic{Topic: topicID})
	require.True(t, f.dirtySet.View(partition0, 1).Gone)
	require.False(t, f.dirtySet.View(partition1, 1).Gone, "there is no local replica")
	require.False(t, f.dirtySet.View(partition0, 0).Gone, "not registered")
	require.False(t, f.dirtySet.View(partition0, 2).Gone, "the registration is not applied")
	f.dirtySet.MarkAll()
	require.Contains(t, f.dirtySet.Take(), partition0, "it stays dirty until it is deleted")
	f.dirtySet.setGone(partition0, false)
	require.False(t, f.dirtySet.View(partition0, 1).Gone)
}

func TestSnapshotRestoreMarksReplicasOfDeletedTopicsForRemoval(t *testing.T) {
	f := newFixtureWithTopic(t)
	f.replicas[partition0], f.replicas[partition1] = true, true
	f.dirtySet.Take()
	*f.table = *partition.NewTable()
	f.table.Apply(1, []partition.Record{partition.RegisterBroker{Broker: partition.Broker{ID: 1}}})
	f.dirtySet.Restored([]partition.ID{partition0, partition1})
	require.Equal(t, []partition.ID{partition0, partition1}, f.dirtySet.Take())
	require.True(t, f.dirtySet.View(partition1, 1).Gone)
}
