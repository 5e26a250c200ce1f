package journal

import (
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
)

const (
	// slowSync is the duration of an fsync from which a commit gathers entries.
	slowSync = time.Millisecond

	// A commit gathers entries for this fraction of an fsync.
	gatherDivisor = 32

	// maxGatherYields limits the CPU time of gathering, and ends it where the clock stands still.
	maxGatherYields = 2000
)

// A syncTimer estimates the duration of the journal's fsyncs. It is safe for concurrent use.
type syncTimer struct {
	now     func() time.Time // nil disables the estimate
	typical atomic.Int64
}

// time calls sync. The estimate falls at once and rises slowly, so that it ignores a fast disk's outliers.
func (t *syncTimer) time(sync func() error) error {
	if t.now == nil {
		return sync()
	}
	began := t.now()
	err := sync()
	took, typical := t.now().Sub(began), time.Duration(t.typical.Load())
	t.typical.Store(int64(min(took, typical+max(typical/2, slowSync/4))))
	return err
}

// SlowDisk reports whether the journal's fsyncs take so long that it pays to wait for more entries.
func (j *Journal) SlowDisk() bool { return time.Duration(j.syncs.typical.Load()) >= slowSync }

// gather gives other logs a moment to join the next frame, if the disk is slow. The writes of one
// transaction arrive microseconds apart, and one that misses the frame would wait for two fsyncs. It yields
// instead of sleeping, because a timer in an idle process can be a millisecond late.
func (j *Journal) gather() {
	if !j.SlowDisk() {
		return
	}
	until := j.syncs.now().Add(time.Duration(j.syncs.typical.Load()) / gatherDivisor)
	for i := 0; i < maxGatherYields && j.syncs.now().Before(until); i++ {
		busy.Yield()
	}
}

// An extendingLog is a [Log] whose entry can grow while it waits for its frame.
type extendingLog interface {
	// ExtendEntry returns the extent of the [Member.Commit] in progress and its data, with the appends since that
	// call if they have at most limit bytes. It is called on any goroutine, while Commit blocks.
	ExtendEntry(e Extent, data []byte, limit int) (Extent, []byte)
}

// extendEntries adds to a closed group what its logs have appended since they joined it, if the disk is slow.
// A log commits one entry at a time, so those batches would wait for another fsync.
func (j *Journal) extendEntries(g *commitGroup) {
	if !j.SlowDisk() {
		return
	}
	for i := range g.entries {
		e := &g.entries[i]
		l, ok := e.member.log.(extendingLog)
		if !ok {
			continue
		}
		limit := min(MaxEntrySize-len(e.data), int(maxFrameSize-g.header.frameSize()))
		if extent, data := l.ExtendEntry(e.row.Extent, e.data, limit); len(data) > len(e.data) {
			g.header.dataSize += int64(len(data) - len(e.data))
			e.row, e.data = row{e.member.number, extent, checksum(data)}, data
		}
	}
}
