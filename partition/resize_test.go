package partition

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
)

// newResizedTable returns a table in a running resize that has changed its only topic.
func newResizedTable(t testing.TB) *Table {
	before := TopicConfig{Name: "rides", Replicas: 5, MinISR: 3, KeyHash: XXHash64}
	after := before
	after.MinISR = 2
	table, err := Restore(Image{Offset: 1, Topics: []Topic{{ID: UUID{1}, Config: before, Partitions: []*State{{Replicas: ids(1)}}}}})
	require.NoError(t, err)
	resize := Resize{Version: 1, Phase: ResizeRunning, Brokers: ids(1), Drained: ids(2), FormerVoters: ids(3), BytesPerSecond: 9, FormerReplicas: 3}
	changes := table.Apply(2, []Record{SetResize{resize}, SetResize{resize}, ChangeTopic{Topic: UUID{1}, Expect: before, Config: after}})
	require.Equal(t, []bool{true, false, true}, changes.Applied, "a resize of the same version is skipped")
	return table
}

func TestSnapshotAndImageKeepResize(t *testing.T) {
	table := newResizedTable(t)
	const (
		resize  = "0000000000000001" + "01" + "0100000001" + "0100000002" + "0100000003" + "0000000000000009" + "00000003" + "00"
		history = "01" + "01000000000000000000000000000000" + "0000000500000003" + "01" + "0000000500000003"
	)
	require.Regexp(t, "09"+resize+history+"$", hex.EncodeToString(table.Snapshot()))
	restored, err := DecodeSnapshot(table.Snapshot())
	require.NoError(t, err)
	require.Equal(t, table, restored)

	var w wire.Writer
	image := table.Image(UUID{7}, 1, ids(1))
	image.Layout(w.Codec())
	decoded, err := wire.Decode[Image](w.Bytes())
	require.NoError(t, err)
	restored, err = Restore(decoded)
	require.NoError(t, err)
	require.Equal(t, table, restored)
}

func TestDeletedTopicLosesItsReplicationHistory(t *testing.T) {
	table := newResizedTable(t)
	table.Apply(3, []Record{DeleteTopic{Topic: UUID{1}}})
	require.Nil(t, table.Image(UUID{}, NoBroker, nil).Replication)
}

func TestRecoveryCancelsResize(t *testing.T) {
	table := newResizedTable(t)
	table.Recover(9, nil, map[ID]State{{Topic: UUID{1}}: {Replicas: ids(1)}})
	require.Equal(t, ResizeCancelled, table.Resize().Phase)
}
