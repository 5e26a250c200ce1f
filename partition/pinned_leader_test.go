package partition

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
)

// newTableWithPin returns a table with one partition, whose second replica is the pinned leader.
func newTableWithPin(t *testing.T) (*Table, ID) {
	id := ID{Topic: UUID{1}}
	table, err := Restore(Image{Offset: 1, Topics: []Topic{{
		ID: id.Topic, Config: TopicConfig{Name: "rides", KeyHash: XXHash64}, Partitions: []*State{{Replicas: ids(1, 2), ISR: ids(1, 2), Leader: 2}},
	}}})
	require.NoError(t, err)
	require.EqualValues(t, 1, table.DesiredLeader(id))
	require.Equal(t, []bool{true}, table.Apply(2, []Record{PinLeader{ID: id, Leader: 2}}).Applied)
	require.EqualValues(t, 2, table.DesiredLeader(id))
	return table, id
}

func TestPinLeaderIsSkippedUnlessBrokerLeads(t *testing.T) {
	table, id := newTableWithPin(t)
	changes := table.Apply(3, []Record{PinLeader{ID: id, Leader: 1}, PinLeader{ID: ID{Topic: UUID{9}}, Leader: 2}})
	require.Equal(t, []bool{false, false}, changes.Applied)
	require.EqualValues(t, 2, table.PinnedLeader(id))
}

func TestPinIsRemoved(t *testing.T) {
	id := ID{Topic: UUID{1}}
	for name, record := range map[string]Record{
		"on request":        PinLeader{ID: id},
		"with the topic":    DeleteTopic{Topic: id.Topic},
		"by a reassignment": ChangePartition{ID: id, State: State{Replicas: ids(2, 1), ISR: ids(1, 2), Leader: 2, PartitionEpoch: 1}},
	} {
		table, _ := newTableWithPin(t)
		require.Equal(t, []bool{true}, table.Apply(3, []Record{record}).Applied, name)
		require.Equal(t, NoBroker, table.PinnedLeader(id), name)
	}
}

func TestImageKeepsPins(t *testing.T) {
	table, id := newTableWithPin(t)
	image := table.Image(UUID{1}, 1, nil)
	var w wire.Writer
	image.Layout(w.Codec())
	decoded, err := wire.Decode[Image](w.Bytes())
	require.NoError(t, err)
	restored, err := Restore(decoded)
	require.NoError(t, err)
	require.EqualValues(t, 2, restored.PinnedLeader(id))
}

func TestSnapshotKeepsPins(t *testing.T) {
	table, _ := newTableWithPin(t)
	snapshot := table.Snapshot()
	require.Regexp(t, "08"+"01000000000000000000000000000000"+"00000000"+"00000002$", hex.EncodeToString(snapshot))
	restored, err := DecodeSnapshot(snapshot)
	require.NoError(t, err)
	require.Equal(t, table, restored)

	snapshot[len(snapshot)-1] = 7
	_, err = DecodeSnapshot(snapshot)
	require.ErrorContains(t, err, "broker 7 is pinned")
}
