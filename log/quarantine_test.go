package log_test

import (
	"math/rand"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// SetAside leaves a directory that opens as an empty log, and keeps the old segments for an
// operator.
func TestQuarantineEmptiesLogAndKeepsSegmentFiles(t *testing.T) {
	d, _ := diskWithClosedLog(t)
	for _, name := range []string{"partition", "d.txt", "00000000000000000000.log.damaged"} {
		f, err := d.Create("d/" + name)
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}
	segments := listFiles(t, d, ".log")
	first := fileContents(t, d, segments[0])
	require.Greater(t, len(segments), 3)
	require.NoError(t, log.SetAside(d, "d"))

	var want []string
	for _, name := range segments {
		want = append(want, name+".aside")
	}
	require.Equal(t, want, listFiles(t, d, ".aside"))
	require.Equal(t, first, fileContents(t, d, want[0]))
	require.Len(t, listFiles(t, d, ""), len(want)+3, "the log's other files are removed and unrelated files are kept")

	l := openLog(t, d, "d", smallSegmentsConfig)
	require.Zero(t, l.Start())
	require.Zero(t, l.End())
	require.Zero(t, l.RemovedBelow())
	appendValues(t, l, 3, "anew")
	require.NoError(t, l.Close())

	require.NoError(t, log.SetAside(d, "d"))
	require.Subset(t, listFiles(t, d, ".aside"), want, "previously quarantined files are kept")
	require.Equal(t, first, fileContents(t, d, want[0]))
	dropped, err := log.DropAside(d, "d")
	require.NoError(t, err)
	require.True(t, dropped)
	require.Len(t, listFiles(t, d, ""), 3)
	dropped, err = log.DropAside(d, "d")
	require.NoError(t, err)
	require.False(t, dropped)
	dropped, err = log.DropAside(d, "nowhere")
	require.NoError(t, err)
	require.False(t, dropped)
}

// After a crash at any call, repeating SetAside yields an empty log and quarantines every segment.
func TestSegmentQuarantineCanBeRepeatedAfterCrash(t *testing.T) {
	for _, how := range crashKinds {
		for n := 1; ; n++ {
			d, _ := diskWithClosedLog(t)
			segments := listFiles(t, d, ".log")
			d.Crash(n)
			err := log.SetAside(d, "d")
			if err == nil {
				break
			}
			require.ErrorIs(t, err, logtest.ErrCrashed)
			require.NoError(t, how.applyDataLoss(d, rand.New(rand.NewSource(int64(n)))))
			require.NoError(t, log.SetAside(d, "d"), "%s at call %d", how.name, n)
			var left []string
			for _, name := range listFiles(t, d, ".aside") {
				left = append(left, strings.TrimSuffix(name, ".aside"))
			}
			require.Equal(t, segments, left, "%s at call %d", how.name, n)
			l := openLog(t, d, "d", smallSegmentsConfig)
			require.Zero(t, l.End(), "%s at call %d", how.name, n)
			require.NoError(t, l.Close())
		}
	}
}

// Scrub reads from the disk even if the batches are cached.
func TestScrubReadsFromDiskEvenIfBatchesAreCached(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	cfg := smallSegmentsConfig
	cfg.Memory = log.NewMemory(1 << 20)
	l := openLog(t, d, "d", cfg)
	defer l.Close()
	appendBatches(t, l, 50)
	end, err := l.Flush()
	require.NoError(t, err)
	appendValues(t, l, 9, "not flushed")

	scrub := func() (at log.Offset, calls int, err error) {
		buf := make([]byte, 700)
		for ; ; calls++ {
			next, err := l.Scrub(at, buf)
			if err != nil || next == at {
				return at, calls, err
			}
			at = next
		}
	}
	at, calls, err := scrub()
	require.NoError(t, err)
	require.Equal(t, end, at, "up to the flushed end")
	require.Greater(t, calls, 5)

	segment := listFiles(t, d, ".log")[2]
	require.NoError(t, d.FlipBit("d/"+segment, 70, 1))
	require.Len(t, readValues(t, l, 0), 101, "readers are served from memory")
	_, _, err = scrub()
	var bad *log.CorruptError
	require.ErrorAs(t, err, &bad)
	require.Equal(t, segment, bad.File)
}
