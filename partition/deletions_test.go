package partition

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"
)

// applyAndReload applies one entry, and replaces the table with its snapshot.
func applyAndReload(t *testing.T, table *Table, records ...Record) {
	t.Helper()
	require.NotContains(t, table.Apply(table.Offset()+1, records).Applied, false)
	reloaded, err := DecodeSnapshot(table.Snapshot())
	require.NoError(t, err)
	*table = *reloaded
}

func TestTableStoresDeletionsUntilEachBrokerConfirms(t *testing.T) {
	table := NewTable()
	apply := func(records ...Record) { applyAndReload(t, table, records...) }
	create := func(n byte) Record {
		return CreateTopic{Topic: Topic{ID: UUID{n}, Config: TopicConfig{Name: string('a' + n)}, Partitions: []*State{{Replicas: ids(1)}}}}
	}
	apply(RegisterBroker{Broker: Broker{ID: 1}}, RegisterBroker{Broker: Broker{ID: 2}}, ChangeBroker{ID: 1, Epoch: 1})
	apply(create(1), create(2), DeleteTopic{UUID{1}})
	require.Empty(t, table.deletionBacklogs, "earlier releases must be able to read the snapshot")

	apply(SetLevel{levelOfDeletions})
	apply(create(3), DeleteTopic{UUID{2}})
	apply(DeleteTopic{UUID{3}})
	require.Equal(t, map[UUID]bool{{2}: true, {3}: true}, table.UnconfirmedDeletions(1))
	require.Equal(t, map[UUID]bool{{2}: true}, table.UnconfirmedDeletions(2), "it was fenced before topic 3 existed")
	require.Regexp(t, "0e00000002(00){7}030102(00){22}04$", hex.EncodeToString(table.Snapshot()))

	require.True(t, table.AwaitsConfirmation(ConfirmDeletions{1, 4}))
	apply(ConfirmDeletions{1, 4}, create(4))
	require.False(t, table.AwaitsConfirmation(ConfirmDeletions{1, 4}))
	require.Equal(t, map[UUID]bool{{3}: true}, table.UnconfirmedDeletions(1))

	apply(RegisterBroker{Broker: Broker{ID: 2}}, DeleteTopic{UUID{4}})
	require.Equal(t, map[UUID]bool{{2}: true, {4}: true}, table.UnconfirmedDeletions(2))
	apply(ConfirmDeletions{1, 7}, RemoveBroker{ID: 2, Epoch: 7})
	require.Empty(t, table.deletionBacklogs)
}
