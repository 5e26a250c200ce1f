package window

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

func newBatchWindow(size int) *Window {
	w := newWindow()
	w.UseOrderedBatches(size)
	return w
}

func TestWindowOfBatchesIsFullBeforeItsCommitIs(t *testing.T) {
	for gap, want := range map[samsa.Offset]int{1: 1200, 63: 1200, 64: 601, 1 << 13: 401, 1 << 27: 241} {
		w := newBatchWindow(10_000)
		read := 0
		take := func() {
			w.Take(now, samsa.Offset(read)*gap, 0, new(Item))
			read++
		}
		for !w.Full() {
			take()
		}
		require.Equal(t, want, read, "gaps of %d", gap)
		for range Limit / 2 {
			take()
		}
		pos := w.Position(now)
		require.Zero(t, pos.Offset)
		require.Less(t, len(pos.Metadata), handlercommit.MaxBytes-1400, "space for the checkpoint and letter intents")
	}
}

func TestWindowHoldsARunningBatchAndTheNext(t *testing.T) {
	const size = 200
	w := newBatchWindow(size)
	for offset := range samsa.Offset(2 * size) {
		if offset == size {
			require.True(t, w.Full())
			startRunnableRecords(w, now)
		}
		require.False(t, w.Full())
		w.Take(now, offset, 0, new(Item))
	}
	require.True(t, w.Full())
}

func TestListedBytesFollowRecordsThatFinishInAnyOrder(t *testing.T) {
	w, rng := newBatchWindow(1000), rand.New(rand.NewPCG(1, 2))
	offset := samsa.Offset(0)
	for range 200 {
		offset += 1 << rng.IntN(20)
		w.Take(now, offset, 0, new(Item))
	}
	items, _ := startRunnableRecords(w, now)
	for len(items) > 0 {
		want := 1
		for i := range items[1:] {
			want += len(binary.AppendUvarint(nil, uint64(items[i+1].offset-items[i].offset)<<1))
		}
		require.Equal(t, want, w.listedBytes)
		i := rng.IntN(len(items))
		w.Handled(now, items[i])
		items = slices.Delete(items, i, i+1)
	}
	require.Zero(t, w.listedBytes)
}

func TestCrashSuspectsCoverABatchAndOnePoll(t *testing.T) {
	crashed := handlercommit.State{UncleanTakeovers: crashesBeforeIsolation}
	for offset, want := range map[samsa.Offset]bool{1000 + Limit/2 - 1: true, 1000 + Limit/2: false} {
		w := New(samsa.Position{Metadata: crashed.Encode(0)}, 3)
		w.UseOrderedBatches(1000)
		w.Take(now, offset, 0, new(Item))
		require.Equal(t, want, w.Start(now).Alone, offset)
	}
}
