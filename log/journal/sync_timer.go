package journal

import (
	"sync/atomic"
	"time"
)

// slowSync is the duration of an fsync from which the disk counts as slow.
const slowSync = time.Millisecond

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
