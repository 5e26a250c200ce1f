package log

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzSlots(f *testing.F) {
	file := make([]byte, 2*slotStride)
	appendSlot(file[:0], checkpointSlot{sequence: 2, end: 5, recoveryPoint: 3, recoveryPos: 9})
	appendSlot(file[slotStride:slotStride], checkpointSlot{sequence: 3, end: 6, recoveryPoint: 3, recoveryPos: 9})
	f.Add(file)
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := parseSlots(b)
		if err != nil {
			return
		}
		back, err := parseSlot(appendSlot(nil, s))
		require.NoError(t, err)
		require.Equal(t, s, back)
	})
}

func TestCheckpointNeverOverwritesSyncedSlot(t *testing.T) {
	// The synced slot must stay intact, because a crash may tear the slot that is being written.
	w := checkpointFile{syncedSequence: 4, last: checkpointSlot{sequence: 4}}
	fsys := NewMemFS()
	var err error
	w.file, err = fsys.Create("flushed")
	require.NoError(t, err)
	for range 5 {
		require.NoError(t, w.write(checkpointSlot{}))
		require.EqualValues(t, 1, w.last.sequence%2)
	}
	require.NoError(t, w.sync(w.syncedAt))
	require.NoError(t, w.write(checkpointSlot{}))
	require.EqualValues(t, 0, w.last.sequence%2)
}
