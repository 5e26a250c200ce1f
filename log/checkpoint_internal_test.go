package log

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/journal"
)

func FuzzSlots(f *testing.F) {
	file := make([]byte, 2*checkpointSlotStride)
	appendCheckpointSlot(file[:0], checkpointSlot{sequence: 2, flushedEnd: 5, recoveryPoint: 3, recoveryFilePos: 9})
	appendCheckpointSlot(file[checkpointSlotStride:checkpointSlotStride], checkpointSlot{sequence: 3, flushedEnd: 6, recoveryPoint: 3, recoveryFilePos: 9})
	f.Add(file)
	f.Add(appendCheckpointSlot(nil, checkpointSlot{sequence: 2, membership: journal.Membership{Journal: 7, Number: 1}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := parseNewestCheckpointSlot(b)
		if err != nil {
			return
		}
		back, err := parseCheckpointSlot(appendCheckpointSlot(nil, s))
		require.NoError(t, err)
		require.Equal(t, s, back)
	})
}

func TestCheckpointWriteNeverOverwritesLastSyncedCheckpoint(t *testing.T) {
	// The synced slot must stay intact, because a crash may tear the slot that is being written.
	w := checkpointFile{syncedSequence: 4, lastSlot: checkpointSlot{sequence: 4}}
	fsys := NewMemFS()
	var err error
	w.file, err = fsys.Create("flushed")
	require.NoError(t, err)
	for range 5 {
		require.NoError(t, w.write(checkpointSlot{}))
		require.EqualValues(t, 1, w.lastSlot.sequence%2)
	}
	require.NoError(t, w.sync(w.syncedAt))
	require.NoError(t, w.write(checkpointSlot{}))
	require.EqualValues(t, 0, w.lastSlot.sequence%2)
}
