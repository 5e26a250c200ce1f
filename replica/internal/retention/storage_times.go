package retention

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// A StorageTime records that all records below EndOffset had been stored by StoredByUnixMilli.
type StorageTime struct {
	EndOffset         log.Offset
	Epoch             log.Epoch // epoch of the record at EndOffset-1, used to detect a later truncation
	StoredByUnixMilli int64     // Unix milliseconds
}

// RecordStorageTimes holds the storage times of one log's records. Each entry covers a range of records,
// so a record may be older than its entry says, but never newer.
type RecordStorageTimes struct {
	// PreUpgradeRecords covers the records that an earlier release wrote without storage times, and
	// has the time at which they were found. It is zero if there were none.
	PreUpgradeRecords StorageTime

	entries []StorageTime // sorted by strictly increasing EndOffset
}

// EndOffset returns the offset below which all records have a storage time.
func (t *RecordStorageTimes) EndOffset() log.Offset {
	if len(t.entries) == 0 {
		return 0
	}
	return t.entries[len(t.entries)-1].EndOffset
}

// indexOfEntryCovering returns the index of the first entry that covers off, or the number of
// entries if none does.
func (t *RecordStorageTimes) indexOfEntryCovering(off log.Offset) int {
	return sort.Search(len(t.entries), func(i int) bool { return t.entries[i].EndOffset > off })
}

// StorageTimeAt returns the latest time, in Unix milliseconds, at which the record at off can have
// been stored, or 0 if no entry covers it yet.
func (t *RecordStorageTimes) StorageTimeAt(off log.Offset) int64 {
	if i := t.indexOfEntryCovering(off); i < len(t.entries) {
		return t.entries[i].StoredByUnixMilli
	}
	return 0
}

// IsAtLeastAsOldAs reports whether the record at off is known to have been stored at least age ago.
func (t *RecordStorageTimes) IsAtLeastAsOldAs(off log.Offset, now time.Time, age time.Duration) bool {
	return off < t.EndOffset() && now.UnixMilli()-t.StorageTimeAt(off) >= age.Milliseconds()
}

// EndOfRecordsOlderThan returns the offset below which all records were stored at least age ago.
func (t *RecordStorageTimes) EndOfRecordsOlderThan(now time.Time, age time.Duration) log.Offset {
	end := log.Offset(0)
	for _, e := range t.entries {
		if now.UnixMilli()-e.StoredByUnixMilli < age.Milliseconds() {
			break
		}
		end = e.EndOffset
	}
	return end
}

// AgedDuring returns the range of the records that may have reached the given age during a gap. It ends with
// a segment, because the records inside one share the entry of its last record.
func (t *RecordStorageTimes) AgedDuring(g Gap, age time.Duration, segments []log.SegmentInfo) (from, to log.Offset) {
	from, to = t.EndOfRecordsOlderThan(g.From.For(age), age), t.EndOfRecordsOlderThan(g.To.For(age), age)
	for _, s := range segments {
		if s.Base >= to {
			return from, s.Base
		}
	}
	return from, t.EndOffset()
}

// Latest returns the latest storage time.
func (t *RecordStorageTimes) Latest() time.Time {
	latest := int64(0)
	for _, e := range t.entries {
		latest = max(latest, e.StoredByUnixMilli)
	}
	return time.UnixMilli(latest)
}

// Redate raises the storage times between from and to to the latter, and reports whether there were any.
func (t *RecordStorageTimes) Redate(from, to time.Time) (changed bool) {
	raise := func(e *StorageTime) {
		if e.EndOffset > 0 && from.UnixMilli() <= e.StoredByUnixMilli && e.StoredByUnixMilli < to.UnixMilli() {
			e.StoredByUnixMilli, changed = to.UnixMilli(), true
		}
	}
	raise(&t.PreUpgradeRecords)
	for i := range t.entries {
		raise(&t.entries[i])
	}
	return changed
}

// NextAging returns the first time after now at which further records reach the given age, or zero.
func (t *RecordStorageTimes) NextAging(now time.Time, age time.Duration) (next time.Time) {
	if age == Never {
		return next
	}
	for _, e := range t.entries { // a step of the clock may have left them out of order
		if at := time.UnixMilli(e.StoredByUnixMilli + age.Milliseconds()); at.After(now) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}

// Append adds a locally observed entry, unless its records are already covered. It never changes
// older entries, so that a backward clock jump cannot make their records look older.
func (t *RecordStorageTimes) Append(e StorageTime) {
	if e.EndOffset > t.EndOffset() {
		t.entries = append(t.entries, e)
	}
}

// AdoptFromLeader adds an entry that the leader has reported, and drops the entries that it makes
// redundant.
func (t *RecordStorageTimes) AdoptFromLeader(e StorageTime) {
	to := t.indexOfEntryCovering(e.EndOffset)
	from := to
	for from > 0 && t.entries[from-1].StoredByUnixMilli >= e.StoredByUnixMilli {
		from--
	}
	if from == 0 || t.entries[from-1].EndOffset < e.EndOffset {
		t.entries = slices.Replace(t.entries, from, to, e)
	}
}

// DropTruncated shortens or drops the entries of records that were truncated, so that the records
// that reuse their offsets do not inherit their age. endOf is [log.Log.EndOf].
func (t *RecordStorageTimes) DropTruncated(endOf func(log.Epoch) (log.Epoch, log.Offset, bool)) {
	for len(t.entries) > 0 {
		e := t.entries[len(t.entries)-1]
		epoch, end, ok := endOf(e.Epoch)
		ok = ok && epoch == e.Epoch
		if ok && end >= e.EndOffset {
			break // logs that share a record share all records before it
		}
		t.entries = t.entries[:len(t.entries)-1]
		if e.EndOffset = end; ok {
			t.Append(e)
		}
	}
	t.PreUpgradeRecords.EndOffset = min(t.PreUpgradeRecords.EndOffset, t.EndOffset())
}

// PruneToSegmentEdges keeps only the entries that cover the first or the last record of a segment,
// and the newest one. Whole segments are deleted and compacted, so no decision depends on the
// others.
func (t *RecordStorageTimes) PruneToSegmentEdges(segments []log.SegmentInfo) {
	kept, previous := t.entries[:0], log.Offset(0)
	for i, e := range t.entries { // e covers the offsets from previous to e.EndOffset
		for len(segments) > 0 && segments[0].Base < previous {
			segments = segments[1:]
		}
		if i == len(t.entries)-1 || len(segments) > 0 && segments[0].Base <= e.EndOffset {
			kept = append(kept, e)
		}
		previous = e.EndOffset
	}
	t.entries = kept
}

// The file "arrivals" in a partition's directory is written with [log.WriteFile]. The payload of
// version 1 is:
//
//	upgrade  entry
//	entries  uvarint count, followed by that many entries
//	entry    end int64, epoch int32, time int64
const (
	StorageTimesFile = "arrivals"
	FileMagic        = 0x53415252 // "SARR"
	FileVersion      = 1

	encodedEntryBytes = 8 + 4 + 8
)

// Encode returns the payload of [StorageTimesFile].
func (t *RecordStorageTimes) Encode() []byte {
	var w wire.Writer
	put := func(e StorageTime) {
		w.Int64(int64(e.EndOffset))
		w.Int32(int32(e.Epoch))
		w.Int64(e.StoredByUnixMilli)
	}
	put(t.PreUpgradeRecords)
	w.Count(len(t.entries))
	for _, e := range t.entries {
		put(e)
	}
	return w.Bytes()
}

// DecodeStorageTimes is the inverse of [RecordStorageTimes.Encode].
func DecodeStorageTimes(payload []byte) (RecordStorageTimes, error) {
	r := wire.NewReader(payload)
	take := func() StorageTime {
		return StorageTime{EndOffset: log.Offset(r.Int64()), Epoch: log.Epoch(r.Int32()), StoredByUnixMilli: r.Int64()}
	}
	t := RecordStorageTimes{PreUpgradeRecords: take()}
	for range r.Count(len(payload), encodedEntryBytes) {
		e := take()
		if e.EndOffset <= t.EndOffset() {
			return RecordStorageTimes{}, fmt.Errorf("%w: storage time at offset %d is out of order", wire.ErrMalformed, e.EndOffset)
		}
		t.Append(e)
	}
	if err := r.Done(); err != nil {
		return RecordStorageTimes{}, err
	}
	return t, nil
}
