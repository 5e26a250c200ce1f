package remote

import (
	"bytes"
	"errors"
	"hash/maphash"
	"slices"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/log"
)

// maxSurplusKeys bounds the memory of a prefixMatcher to about 30 MiB.
const maxSurplusKeys = 500_000

var errOtherRecords = errors.New("the topic has records in the other cluster that the source lacks, or has compacted or deleted since an earlier Copy; " +
	"unless they are needed, delete the target topic and create it again")

// A prefixMatcher checks that a target partition holds the result of an earlier Copy, and pairs its
// records with those of the source. Since then, records may have been removed from one of the two:
//
//   - Compaction of the target leaves gaps. Each missing offset stands for one source record.
//   - Retention in the source leaves surplus records at the start of the target.
//   - Compaction of the source leaves surplus records anywhere. Each must be superseded by a record
//     with its key that is no older. Otherwise it is foreign, or the source has removed the key's
//     tombstone, so that the target would keep a deleted key.
//
// With both gaps and surplus records, the pairing is ambiguous, and is refused.
type prefixMatcher struct {
	next                             func() (consume.Record, error, bool) // iterates over the target
	target                           offsetRange
	sourceCompacted, targetCompacted bool

	visited  log.Offset // number of target offsets that have been accounted for
	ahead    consume.Record
	hasAhead bool // ahead has been read, and follows a gap

	sawMatch, sawGap, sawSurplus bool
	surplus                      map[uint64]surplusRecord // records that are not superseded yet, by key hash
}

type surplusRecord struct {
	timestamp int64
	tombstone bool // needs no successor
}

var surplusKeySeed = maphash.MakeSeed()

// match must be called for every source record in order. It returns the record's offset in the
// target, or false if it has not been copied.
func (m *prefixMatcher) match(rec *log.Record) (at log.Offset, copied bool, err error) {
	for !copied && m.target.start+m.visited < m.target.end {
		if !m.hasAhead {
			if m.ahead, err, m.hasAhead = m.next(); err != nil {
				return 0, false, err
			}
		}
		at = m.target.start + m.visited
		m.visited++
		ok := true
		switch {
		case !m.hasAhead: // a gap at the end is no evidence of an earlier Copy
			ok = false
		case m.ahead.Offset > at:
			copied, m.sawGap, ok = true, true, m.targetCompacted
		case equalContents(&m.ahead.Record, rec):
			copied, m.sawMatch, m.hasAhead = true, true, false
		default:
			m.sawSurplus, m.hasAhead = true, false
			ok = m.visited <= rec.Offset && m.addSurplus(&m.ahead.Record) // it must have had a source offset
		}
		if !ok || m.sawGap && m.sawSurplus {
			return 0, false, errOtherRecords
		}
	}
	if !m.supersede(rec) {
		return 0, false, errOtherRecords
	}
	return at, copied, nil
}

// addSurplus reports whether the source may have removed a record that the target has.
func (m *prefixMatcher) addSurplus(rec *log.Record) bool {
	if !m.sourceCompacted {
		return !m.sawMatch
	}
	if !m.supersede(rec) || len(m.surplus) == maxSurplusKeys {
		return false
	}
	if m.surplus == nil {
		m.surplus = make(map[uint64]surplusRecord)
	}
	m.surplus[maphash.Bytes(surplusKeySeed, rec.Key)] = surplusRecord{rec.Timestamp, rec.Value == nil}
	return true
}

// supersede forgets the surplus record with the key of rec. It returns false if that one is newer.
func (m *prefixMatcher) supersede(rec *log.Record) bool {
	if len(m.surplus) == 0 {
		return true
	}
	key := maphash.Bytes(surplusKeySeed, rec.Key)
	earlier, found := m.surplus[key]
	delete(m.surplus, key)
	return !found || earlier.timestamp <= rec.Timestamp
}

// finish returns an error unless the source's records have accounted for all of the target's.
func (m *prefixMatcher) finish() error {
	if m.target.start+m.visited < m.target.end || m.sawSurplus && !m.sawMatch && !m.sourceCompacted {
		return errOtherRecords
	}
	for _, rec := range m.surplus {
		if !rec.tombstone {
			return errOtherRecords
		}
	}
	return nil
}

// equalContents reports whether two records differ at most in their offsets.
func equalContents(a, b *log.Record) bool {
	equal := func(x, y []byte) bool { return (x == nil) == (y == nil) && bytes.Equal(x, y) }
	return a.Timestamp == b.Timestamp && equal(a.Key, b.Key) && equal(a.Value, b.Value) &&
		slices.EqualFunc(a.Headers, b.Headers, func(x, y log.Header) bool { return x.Key == y.Key && equal(x.Value, y.Value) })
}
