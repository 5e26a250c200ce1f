package log

import "time"

// A log preallocates by writing zeros after the last batch of the active segment. Later batches
// overwrite them, and recovery treats them as the end of the log. This helps in two cases:
//
//   - Frequent small flushes. Overwriting allocated blocks changes no file metadata, so the sync
//     takes about 0.6 times as long as one that extends the file. The zeros themselves become
//     durable with the preceding flush.
//   - Many small batches between flushes. On ext4, overwriting is faster than extending the file
//     with each write. Including the cost of the zeros, writes of 1 KiB take 0.8 times as long, and
//     writes of 16 KiB 0.6 times.
//
// Every byte is then written twice, which pays off only while batches or flushes are small.
const (
	defaultPreallocBytes   = 4 << 20     // default for Config.ZerosAhead
	maxSmallFlushBytes     = 16 << 10    // largest flush that counts as small
	minSmallFlushStreak    = 8           // consecutive small flushes that enable preallocation
	minPreallocStep        = 64 << 10    // first step; each further step doubles
	flushesPerPreallocStep = 128         // flushes that a full step lasts, so under 1% pay for one
	maxPauseInFlushStreak  = time.Second // a longer pause between flushes ends a streak
	preallocAlignment      = 64 << 10    // alignment of the zeros written for small appends
)

var zeroBlock [64 << 10]byte

// A preallocHeuristic tracks a log's recent flushes and appends to decide how much to preallocate.
// Log.mu guards it.
type preallocHeuristic struct {
	consecutiveSmallFlushes int   // length of the current streak of small, frequent flushes
	smallFlushBytes         int64 // total bytes flushed in that streak
	lastFlush               time.Time
	lastPreallocBytes       int64 // size of the last preallocation step
	unflushedBytes          int64 // bytes appended since the last flush
}

// recordFlush records a flush of the given number of bytes.
func (h *preallocHeuristic) recordFlush(bytes int64, now time.Time) {
	if bytes > maxSmallFlushBytes || now.Sub(h.lastFlush) > maxPauseInFlushStreak {
		*h = preallocHeuristic{}
	}
	if bytes > 0 && bytes <= maxSmallFlushBytes {
		h.consecutiveSmallFlushes++
		h.smallFlushBytes += bytes
	}
	h.lastFlush, h.unflushedBytes = now, 0
}

// preallocForFlushes returns how many zeros to write for frequent small flushes, at most limit,
// given that left preallocated bytes remain.
func (h *preallocHeuristic) preallocForFlushes(left, limit int64) int64 {
	if h.consecutiveSmallFlushes < minSmallFlushStreak {
		return 0
	}
	mean := h.smallFlushBytes / int64(h.consecutiveSmallFlushes)
	if left >= mean {
		return 0
	}
	h.lastPreallocBytes = min(max(2*h.lastPreallocBytes, minPreallocStep), max(mean*flushesPerPreallocStep, minPreallocStep), limit)
	return h.lastPreallocBytes
}

// preallocForAppends records an append of n bytes that ends at position end, and returns how many
// zeros to write after it so that the next appends do not extend the file. The existing zeros end
// at preallocEnd.
//
// It returns 0 if little has been appended since the last flush, because the next flush would have
// to write the zeros too. It also returns 0 near the end of the segment, because trimPreallocated
// would then have to sync the whole segment.
func (h *preallocHeuristic) preallocForAppends(n, end, preallocEnd, limit, segmentBytes int64) int64 {
	h.unflushedBytes += n
	step := min(preallocAlignment, limit)
	if step == 0 || h.unflushedBytes < step || n > step/2 || preallocEnd >= end+n {
		return 0
	}
	to := (end + n + step - 1) / step * step
	if to > segmentBytes-segmentBytes/16 {
		return 0
	}
	return to - end
}

// preallocate extends the zeros of the active segment to n bytes after end, where its batches end,
// and returns the new end of the zeros. A failed write is not an error if the file can be truncated
// back to end. Only the writer calls preallocate, before it publishes the append.
func (l *Log) preallocate(file File, end, preallocEnd, n int64) (int64, error) {
	to := min(end+n, l.segmentBytes.Load())
	for at := max(end, preallocEnd); at < to; {
		part := zeroBlock[:min(to-at, int64(len(zeroBlock)))]
		if _, err := file.WriteAt(part, at); err != nil {
			l.mu.Lock()
			l.state.preallocHeuristic = preallocHeuristic{}
			l.mu.Unlock()
			return 0, file.Truncate(end)
		}
		at += int64(len(part))
	}
	return max(preallocEnd, to), nil
}

// trimPreallocated durably removes the zeros of a segment that is about to be rolled, so that a
// full segment never ends in zeros, even after a crash.
func (l *Log) trimPreallocated(s *segment) error {
	file, err := l.pinSegmentForWrite(s)
	if err != nil {
		return err
	}
	defer l.unpin(s)
	if s.preallocEnd <= s.size {
		return nil
	}
	if err := file.Truncate(s.size); err != nil {
		return err
	}
	if err := file.Sync(); err != nil {
		return l.failPermanently(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.preallocEnd = 0
	return nil
}
