package log_test

import (
	"encoding/binary"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// writeBoundsFile gives the log in "d" a bounds file of version 2.
func writeBoundsFile(t *testing.T, fsys log.FS, start, firstUndeleted uint64) {
	const boundsMagic = 0x53424E44
	payload := make([]byte, 41)
	binary.BigEndian.PutUint64(payload, start)
	binary.BigEndian.PutUint64(payload[33:], firstUndeleted)
	require.NoError(t, log.WriteFile(fsys, "d/bounds", boundsMagic, 2, payload))
}

func TestOpenRejectsFirstUndeletedOffsetThatIsNotAboveStart(t *testing.T) {
	d, l := logWithSegmentsOf(t, 3)
	require.NoError(t, l.Close())
	writeBoundsFile(t, d, 2, 2)
	_, _, err := log.Open(d, "d", log.Config{})
	require.ErrorIs(t, err, log.ErrCorrupt)
}

func TestNoteRemovedOfCurrentOffsetSyncsNothing(t *testing.T) {
	d, l := logWithSegmentsOf(t)
	before := d.Mutations()
	require.NoError(t, l.NoteRemoved(0))
	require.Equal(t, before, d.Mutations())
}

func TestConcurrentNoteRemovedKeepsHighestOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, l := logWithSegmentsOf(t, 1)
		release := d.Hold(logtest.Sync, "")
		done := make(chan error, 2)
		for _, below := range []log.Offset{9, 5} {
			go func() { done <- l.NoteRemoved(below) }()
			synctest.Wait()
		}
		release()
		require.NoError(t, <-done)
		require.NoError(t, <-done)
		require.EqualValues(t, 9, l.RemovedBelow())
	})
}
