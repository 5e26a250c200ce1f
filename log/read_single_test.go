package log_test

import (
	"fmt"
	"math/rand"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// singleReadConfig gives each segment an offset index of several windows.
var singleReadConfig = log.Config{SegmentBytes: 128 << 10, IndexInterval: 256}

// writeMixedBatches fills three segments with batches of one to three records, some larger than the index interval.
func writeMixedBatches(t *testing.T, fsys log.FS) (batches []log.Batch) {
	l, rng := openLog(t, fsys, "log", singleReadConfig), rand.New(rand.NewSource(1))
	for len(l.Segments()) < 3 {
		b := batchOf([]string{strings.Repeat("v", rng.Intn(300)), "b", "c"}[:1+rng.Intn(3)]...)
		first, err := l.Append(0, b)
		require.NoError(t, err)
		b.Place(first, 0)
		batches = append(batches, b)
	}
	require.NoError(t, l.Close())
	return batches
}

func requireSingleReads(t *testing.T, l *log.Log, batches []log.Batch, after func()) {
	for _, i := range rand.New(rand.NewSource(2)).Perm(len(batches)) {
		for offset := batches[i].Last(); offset >= batches[i].First(); offset-- {
			data, err := l.Read(offset, l.End(), 1)
			require.NoError(t, err)
			require.Equal(t, batches[i], log.Batch(data), "offset %d", offset)
			after()
		}
	}
}

func TestReadOfOneBatchLoadsNoIndex(t *testing.T) {
	var read int
	fsys := readCountingFS{log.NewMemFS(), &read}
	batches := writeMixedBatches(t, fsys)
	l := openLog(t, fsys, "log", singleReadConfig)
	read = 0
	requireSingleReads(t, l, batches, func() {
		require.Less(t, read, 1500)
		read = 0
	})
}

func TestReadOfOneBatchSurvivesADamagedIndex(t *testing.T) {
	index := filepath.Join("log", fmt.Sprintf("%020d.index", 0))
	truncateTo := func(size int64) func(*logtest.Disk) error {
		return func(d *logtest.Disk) error {
			f, err := d.Open(index)
			if err != nil {
				return err
			}
			defer f.Close()
			return f.Truncate(size)
		}
	}
	for name, damage := range map[string]func(*logtest.Disk) error{
		"missing":        func(d *logtest.Disk) error { return d.Remove(index) },
		"empty":          truncateTo(0),
		"short":          truncateTo(100),
		"wrong offset":   func(d *logtest.Disk) error { return d.FlipBit(index, 512+3, 0) },
		"wrong position": func(d *logtest.Disk) error { return d.FlipBit(index, 512+7, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			disk := logtest.NewDisk(log.NewMemFS())
			batches := writeMixedBatches(t, disk)
			require.NoError(t, damage(disk))
			requireSingleReads(t, openLog(t, disk, "log", singleReadConfig), batches, func() {})
		})
	}
}
