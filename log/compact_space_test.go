package log_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

// A fixedReserveFS reports a fixed amount of free and of lendable space. Its writes always succeed.
type fixedReserveFS struct {
	log.FS
	free, lendable int64
	err            error
}

func (f *fixedReserveFS) Room(string) (int64, error) { return f.free, f.err }
func (f *fixedReserveFS) Lendable(float64) int64     { return f.lendable }

func (f *fixedReserveFS) Lend(_ error, _ int64, _ float64, write func() error) error { return write() }

func TestCompactSkipsSegmentWhoseLiveRecordsDoNotFit(t *testing.T) {
	large, small := keyedBatch("large", make([]byte, 1000)), keyedBatch("small", []byte("v"))
	needed := int64(len(large) + log.BatchOverhead) // a filler replaces the superseded batch
	for _, test := range []struct {
		name          string
		available     int64
		queryErr      error
		secondSegment []log.Batch
		cleanTo       log.Offset
		more          bool
		err           error
	}{
		{name: "exact fit", available: needed, secondSegment: []log.Batch{small}, cleanTo: 3},
		{name: "one byte short", available: needed - 1, secondSegment: []log.Batch{small}, err: log.ErrFull},
		{name: "a later segment frees space", available: needed - 1, secondSegment: []log.Batch{small, small}, more: true},
		{name: "free space is unknown", queryErr: syscall.EIO, secondSegment: []log.Batch{small}, cleanTo: 3},
	} {
		t.Run(test.name, func(t *testing.T) {
			fsys := &fixedReserveFS{FS: log.NewMemFS(), free: 1 << 30}
			l := openLog(t, fsys, "d", log.Config{Space: log.NewSpace(fsys, "d", 0), ZerosAhead: -1})
			appendAll(t, l, large, large)
			require.NoError(t, l.Roll())
			appendAll(t, l, test.secondSegment...)
			require.NoError(t, l.Roll())
			fsys.free = test.available / 2
			fsys.lendable = test.available - fsys.free
			fsys.err = test.queryErr

			c, err := newKeyedLog(t, l, 1).compact(0, log.CompactConfig{UseReservedDiskSpace: true})
			require.ErrorIs(t, err, test.err)
			require.Equal(t, test.more, c.More)
			require.Equal(t, test.cleanTo, l.CompactedBelow())
		})
	}
}
