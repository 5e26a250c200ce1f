package partition

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMetadataLevelOnlyIncreases(t *testing.T) {
	table := NewTable()
	require.EqualValues(t, 1, table.Level())
	before := table.Hash()
	require.Equal(t, []bool{false, true, false, false}, table.Apply(1, []Record{
		SetLevel{Level: 1}, SetLevel{Level: 3}, SetLevel{Level: 2}, SetLevel{Level: 3},
	}).Applied, "the level only increases")
	require.EqualValues(t, 3, table.Level())
	require.NotEqual(t, before, table.Hash())

	restored, err := Restore(table.Image(UUID{}, NoBroker, nil))
	require.NoError(t, err)
	require.EqualValues(t, 3, restored.Level())
}

// The error for metadata of an unsupported level tells the operator to start a newer release.
func TestDecodeRejectsNewerMetadataLevel(t *testing.T) {
	entry := EncodeRecords([]Record{SetLevel{Level: NewestLevel + 1}})
	require.Equal(t, "01"+"01"+"08"+"00000011", hex.EncodeToString(entry))
	_, err := DecodeRecords(entry)
	require.ErrorIs(t, err, Unsupported)
	require.ErrorContains(t, err, "has level 17, and this release reads up to level 16; start a newer release")

	table := NewTable()
	table.Apply(1, []Record{SetLevel{Level: NewestLevel + 1}})
	_, err = DecodeSnapshot(table.Snapshot())
	require.ErrorIs(t, err, Unsupported)
}
