package log_test

import (
	"math/rand"
	"testing"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

// The timestamps rise, fall or stay level, and the bounds of the search fall inside segments and
// inside batches.
func TestOffsetOfMaxTimestampAgreesWithLinearSearch(t *testing.T) {
	for seed := range sample.Of(300) {
		rng, fsys := rand.New(rand.NewSource(int64(seed))), log.NewMemFS()
		cfg := log.Config{SegmentBytes: 2000, IndexInterval: 300}
		l, _, err := log.Open(fsys, "a", cfg)
		require.NoError(t, err)
		var times []int64
		var batchEnds []log.Offset // by offset
		for i := range rng.Intn(80) {
			batch := make([]int64, 1+rng.Intn(4))
			for k := range batch {
				batch[k] = int64(1000 + i*(seed%3-1) + rng.Intn(20))
				batchEnds = append(batchEnds, log.Offset(len(times)+len(batch)))
			}
			_, err := l.Append(0, batchWithTimestamps(batch...))
			require.NoError(t, err)
			times = append(times, batch...)
		}
		check := func() {
			for range 20 {
				upTo := log.Offset(rng.Intn(len(times) + 2))
				want, found := log.Offset(0), false
				for o := l.FirstUndeletedOffset(); o < l.End() && batchEnds[o] <= upTo; o++ {
					if !found || times[o] > times[want] {
						want, found = o, true
					}
				}
				got, ok, err := l.OffsetOfMaxTimestamp(upTo)
				require.NoError(t, err)
				require.Equal(t, []any{want, found}, []any{got, ok}, "seed %d, offsets %d to %d", seed, l.FirstUndeletedOffset(), upTo)
			}
		}
		for range 4 {
			check()
			require.NoError(t, l.DeleteRecordsBefore(min(l.FirstUndeletedOffset()+log.Offset(rng.Intn(30)), l.End())))
			check()
			require.NoError(t, l.Close())
			l, _, err = log.Open(fsys, "a", cfg)
			require.NoError(t, err)
		}
		require.NoError(t, l.Close())
	}
}

// readCountingFS counts the bytes that are read from files.
type readCountingFS struct {
	log.FS
	bytes *int
}

type readCountingFile struct {
	log.File
	bytes *int
}

func (c readCountingFS) Open(name string) (log.File, error) {
	f, err := c.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return readCountingFile{f, c.bytes}, nil
}

func (f readCountingFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	*f.bytes += n
	return n, err
}

func TestOffsetOfMaxTimestampReadsLittleOfLargeLog(t *testing.T) {
	const batches = 4000
	for name, tt := range map[string]struct {
		slope int64
		want  log.Offset
	}{"rising": {1, batches - 11}, "level": {0, 0}, "falling": {-1, 0}} {
		fsys, cfg := readCountingFS{log.NewMemFS(), new(0)}, log.Config{SegmentBytes: 1 << 20}
		l, _, err := log.Open(fsys, "a", cfg)
		require.NoError(t, err)
		for i := range int64(batches) {
			var b log.Builder
			b.Append(batches+i*tt.slope, nil, make([]byte, 900), nil)
			_, err := l.Append(0, b.Build())
			require.NoError(t, err)
		}
		require.NoError(t, l.Close())
		l, _, err = log.Open(fsys, "a", cfg)
		require.NoError(t, err)
		*fsys.bytes = 0
		got, ok, err := l.OffsetOfMaxTimestamp(batches - 10)
		require.NoError(t, err)
		require.True(t, ok, name)
		require.Equal(t, tt.want, got, name)
		require.Less(t, *fsys.bytes, 100<<10, name)
		require.NoError(t, l.Close())
	}
}
