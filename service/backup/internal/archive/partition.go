package archive

import (
	"slices"
	"sort"

	"github.com/cespare/xxhash/v2"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
)

// An Extent is a sequence of batches of one partition in a data object.
type Extent struct {
	// First and Next are the range of its offsets. The first batch may begin before First, if the
	// records there had been deleted.
	First, Next log.Offset
	Object      ObjectID
	At, Size    int32 // position in the object, in bytes
	Records     int32
	Checksum    uint64 // of all its bytes, because a batch's own CRC does not cover its offset
}

// Checksum returns the Extent.Checksum of data.
func Checksum(data []byte) uint64 { return xxhash.Sum64(data) }

// A Partition is the archived part of a log. It has no markers, and no aborted or undecided records.
//
// If a transaction was open at the cut, End is its first offset, and further extents may follow. These
// unstable extents lack the open transactions, so the next point replaces them if one has committed.
type Partition struct {
	Bounds
	Extents []Extent // in offset order. Offsets between them have no records
}

// Bounds are the offsets of a [Partition].
type Bounds struct {
	Start   log.Offset // the log start offset
	End     log.Offset // the archive has the records below it
	Highest log.Offset // the highest high watermark that a writer has seen, in any branch of the log
	// Removed is the offset below which the leader had removed tombstones, as of the last fetch.
	Removed log.Offset
	Tail    Tail
}

// A Tail identifies the last batch with records below Bounds.End. It is zero if there is none. If the
// log still has that batch, it continues the archived branch.
type Tail struct {
	First, Next log.Offset
	Checksum    uint64
	Epoch       log.Epoch // not part of the identity, because a restore changes it
}

// TailOf returns the Tail for a batch.
func TailOf(b log.Batch) Tail {
	identity := b[batchheader.CRCPos:batchheader.Size] // includes a checksum of the records
	return Tail{First: b.First(), Next: b.Next(), Checksum: xxhash.Sum64(identity), Epoch: b.Epoch()}
}

// Matches reports whether b is the batch that t identifies.
func (t Tail) Matches(b log.Batch) bool {
	other := TailOf(b)
	other.Epoch = t.Epoch
	return t == other
}

func (p Partition) equal(other Partition) bool {
	return p.Bounds == other.Bounds && sameElements(p.Extents, other.Extents)
}

// sameElements is slices.Equal, but takes constant time for the slices that clones share.
func sameElements[T comparable](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || slices.Equal(a, b))
}

// stableExtents returns the number of extents that begin below p.End.
func (p *Partition) stableExtents() int {
	n := len(p.Extents)
	for n > 0 && p.Extents[n-1].First >= p.End {
		n--
	}
	return n
}

// DropUnstable removes and returns the extents from p.End on.
func (p *Partition) DropUnstable() []Extent {
	n := p.stableExtents()
	unstable := p.Extents[n:]
	if len(unstable) > 0 {
		p.Extents = p.Extents[:n:n] // clones share the array
	}
	return unstable
}

// Reset drops all records, so that the log is copied again from start.
func (p *Partition) Reset(start log.Offset) {
	*p = Partition{Start: start, End: start, Highest: max(p.Highest, start)}
}

// DeleteBefore raises the log start offset, and drops the extents below it.
func (p *Partition) DeleteBefore(start log.Offset) {
	if start <= p.Start {
		return
	}
	p.Start, p.End, p.Highest = start, max(p.End, start), max(p.Highest, start)
	p.Extents = p.ExtentsFrom(start)
	if p.Tail.Next <= start {
		p.Tail = Tail{}
	}
}

// ExtentsFrom returns the extents that have offsets at or above the given one.
func (p *Partition) ExtentsFrom(offset log.Offset) []Extent {
	return p.Extents[sort.Search(len(p.Extents), func(i int) bool { return p.Extents[i].Next > offset }):]
}

// A Range is the offsets from First up to, but not including, Next.
type Range struct{ First, Next log.Offset }

// Replace puts extents in the place of those that overlap r.
func (p *Partition) Replace(r Range, extents []Extent) {
	before := p.Extents[:len(p.Extents)-len(p.ExtentsFrom(r.First))]
	p.Extents = slices.Concat(before, extents, p.ExtentsFrom(r.Next))
}
