package diskspace

import (
	"math"
	"path/filepath"
	"strings"
)

// minReserve is the size of a new reserve. It is enough to start a small broker, and takes less time
// to write than one fsync.
const minReserve = 128 << 10

// Usage describes the logs of a broker.
type Usage struct {
	Logs           int64 // number of logs that are not empty
	Bytes          int64 // their total size
	CompactedBytes int64 // the part of Bytes that is in compacted topics
}

// ReserveSize returns the size of the reserve for these logs on a disk of the given capacity. It grows
// with the data, so that a small directory stays small.
func (u Usage) ReserveSize(capacity int64) int64 {
	size := min(u.Bytes/64, 16<<20)         // for indexes and producer snapshots
	size += min(u.CompactedBytes/4, 64<<20) // for the live records of one segment; package resize allows for this
	if capacity < math.MaxInt64 {           // on a real disk, each small file takes a whole block
		size += 1<<20 + min(u.Logs*(32<<10), capacity/32, 15<<20)
	}
	return minReserve + size - size%minReserve
}

// BufferSpace returns how much of the reserve is for the write buffers of the given number of busy logs,
// on a disk of the given capacity, in a process with the given memory.
func BufferSpace(logs int, capacity, memory int64) int64 {
	const bytesPerLog = 64 << 10 // the largest buffer
	return min(int64(logs)*bytesPerLog, capacity/64, max(memory/64, 8<<20), 32<<20)
}

// ShouldCompactEarly reports whether a log should be compacted at once because space is low. It has
// total bytes, of which dirty are not compacted yet. full means that the broker rejects records.
func ShouldCompactEarly(dirty, total int64, full bool) bool {
	switch {
	case total < 64<<10: // the files of a new segment may take more than is freed
		return false
	case full: // a single tombstone may free much
		return dirty > 0
	}
	return dirty > total/10 // bounds the work per appended byte
}

// ShouldCompactOffsetsEarly is [ShouldCompactEarly] for a coordinator's log. That keeps growing on a full
// disk, and must be compacted before it has used up its share of even the smallest reserve.
func ShouldCompactOffsetsEarly(dirty, total int64, full bool) bool {
	return full && dirty >= minReserve/64 || ShouldCompactEarly(dirty, total, full)
}

// ShouldReclaim reports whether a segment should be rewritten without its deleted records because space is
// low, given the bytes that this frees and writes. full means that the broker rejects records.
func ShouldReclaim(freed, written int64, full bool) bool {
	if full {
		written /= 10
	}
	return freed >= max(written, 16<<10) // the files of a new segment take a few blocks
}

// shareOf returns the fraction of the reserve that writes to a file may use. path is relative to the
// data directory. While the logs are recovering, a write to a segment restores acknowledged records.
func shareOf(path string, recovering bool) float64 {
	ext := filepath.Ext(path)
	switch depth := strings.Count(path, string(filepath.Separator)); {
	case depth == 2 && filepath.Base(filepath.Dir(path)) == keyIndexDir: // lookups work without the index
		return 0
	case recovering:
		return 1
	case depth == 0 && (ext == ".0" || ext == ".1"): // without the journal, logs sync their own segments
		return 0
	case depth == 1 && (ext == ".log" || ext == ".cleaned"): // the log calls Lend for the writes that qualify
		return 0
	case ext == ".log": // the metadata log keeps growing, and must leave something for retention
		return 0.75
	}
	return 1
}
