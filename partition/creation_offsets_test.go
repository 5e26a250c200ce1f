package partition

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func allCreationOffsets(t *Table) (all []log.Offset) {
	for p := PartitionID(0); ; p++ {
		at, ok := t.CreatedAt(ID{UUID{9}, p})
		if !ok {
			return all
		}
		all = append(all, at)
	}
}

func TestTableRecordsMetadataOffsetAtWhichPartitionWasCreated(t *testing.T) {
	one := func() []*State { return []*State{{Replicas: []BrokerID{1}, ISR: []BrokerID{1}, Leader: 1}} }
	members := []Member{{1, 2}}
	table := NewTable()
	table.Apply(2, []Record{RegisterBroker{Broker: Broker{ID: 1}}})
	table.Apply(3, []Record{ChangeBroker{ID: 1, Epoch: 2}})
	table.Apply(7, []Record{CreateTopic{Topic: Topic{ID: UUID{9}, Config: TopicConfig{Name: "a", Partitions: 1}, Partitions: one()}, Members: members}})
	old := table.Snapshot()
	table.Apply(8, []Record{AddPartitions{Topic: UUID{9}, Expect: 1, Partitions: append(one(), one()...), Members: members}})
	require.Equal(t, []log.Offset{7, 8, 8}, allCreationOffsets(table))

	again, err := DecodeSnapshot(table.Snapshot())
	require.NoError(t, err)
	require.Equal(t, []log.Offset{7, 8, 8}, allCreationOffsets(again))

	// These bytes are stored on users' disks, so a format change requires a new record type.
	const record = "03" + "09000000000000000000000000000000" + "01" + "0000000000000007"
	at := len(old) - len(record)/2
	require.Equal(t, record, hex.EncodeToString(old[at:]))

	// Snapshots written by the first release have no such record.
	first := append([]byte{}, old[:at]...)
	first[9]-- // the record count
	again, err = DecodeSnapshot(first)
	require.NoError(t, err)
	again.Apply(8, []Record{AddPartitions{Topic: UUID{9}, Expect: 1, Partitions: one(), Members: members}})
	require.Equal(t, []log.Offset{0, 8}, allCreationOffsets(again))

	again.Apply(9, []Record{DeleteTopic{Topic: UUID{9}}})
	require.Empty(t, allCreationOffsets(again))
	_, err = DecodeSnapshot(again.Snapshot())
	require.NoError(t, err)
}
