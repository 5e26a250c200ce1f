package window

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestScheduledRecordsOfKeyStartInDueOrder(t *testing.T) {
	w := newWindow()
	for offset, delay := range []time.Duration{2 * time.Second, time.Second} {
		w.Take(now, samsa.Offset(offset), 0, &Item{Record: samsa.Record{Key: []byte("a")}, NotBefore: now.Add(delay)})
	}
	_, offsets := startRunnableRecords(w, now.Add(time.Minute))
	require.Equal(t, []samsa.Offset{1}, offsets)
}

func TestCancelOfRunnableRecordKeepsOthersRunnable(t *testing.T) {
	for canceled, want := range [][]samsa.Offset{{1, 2, 3}, {0, 2, 3}, {0, 1, 3}} {
		w := newWindow()
		addRecordsWithKeys(w, "a b c")
		w.Cancel(now, samsa.Offset(canceled), nil)
		addRecordsWithKeys(w, "d")
		_, offsets := startRunnableRecords(w, now)
		require.Equal(t, want, offsets)
	}
}

// After a commit without a checkpoint, a scheduled record may have a job of each former owner.
func TestReadyListAcceptsRecordsWithEqualOffsets(t *testing.T) {
	var l readyList
	listed, inserted := &Item{offset: 5}, &Item{offset: 5}
	l.append(listed)
	l.insertByOffset(inserted)
	require.Same(t, inserted, l.head)
	require.Same(t, listed, l.head.nextReady)
}
