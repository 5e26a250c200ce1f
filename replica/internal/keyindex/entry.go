package keyindex

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"

	"github.com/samsalog/samsa/log"
)

// A hash stands in for a key.
type hash struct{ high, low uint64 }

func (h hash) compare(other hash) int {
	if h.high != other.high {
		return cmp.Compare(h.high, other.high)
	}
	return cmp.Compare(h.low, other.low)
}

// A salt is chosen whenever an index is built from the start.
type salt [16]byte

func (s salt) hash(key []byte) hash {
	var buf [128]byte
	sum := sha256.Sum256(append(append(buf[:0], s[:]...), key...))
	return hash{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

// A location is the offset of a record plus one, shifted left by one bit. That marks a tombstone or, in a history, a
// record of a transaction.
type location uint64

// nowhere is the location of a key without a record.
const nowhere location = 0

func newLocation(offset log.Offset, marked bool) location {
	l := location(offset+1) << 1
	if marked {
		l |= 1
	}
	return l
}

func locationOf(rec *log.Record) location { return newLocation(rec.Offset, rec.Value == nil) }

func (l location) offset() log.Offset    { return log.Offset(l>>1) - 1 }
func (l location) isTombstone() bool     { return l&1 == 1 }
func (l location) isTransactional() bool { return l&1 == 1 }
func (l location) hasValue() bool        { return l != nowhere && !l.isTombstone() }

// An entry locates the latest record of a key within a range of offsets, or any of its records in a history.
type entry struct {
	hash     hash
	location location
}

const entrySize = 24

func compareHashes(a, b entry) int { return a.hash.compare(b.hash) }

// compareEntries gives the order of a run.
func compareEntries(a, b entry) int {
	if a.hash != b.hash {
		return compareHashes(a, b)
	}
	return cmp.Compare(a.location, b.location)
}

func (e entry) put(b []byte) {
	binary.BigEndian.PutUint64(b, e.hash.high)
	binary.BigEndian.PutUint64(b[8:], e.hash.low)
	binary.BigEndian.PutUint64(b[16:], uint64(e.location))
}

func decodeEntry(b []byte) entry {
	return entry{
		hash:     hash{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])},
		location: location(binary.BigEndian.Uint64(b[16:])),
	}
}
