// Package repair (engine internals) has the messages and rules by which a backup repairs a damaged sole replica.
//
//  1. The broker names the replica in its response to the backup's report.
//  2. The backup requests the damaged ranges, and gives up unless its archive covers all of them.
//  3. It sends a patch for each range. The broker applies it if the archive has the same branch of the log.
//  4. It requests the ranges again. If none is left, the broker clears the damage.
//
// The broker keeps no state between requests, so any writer of any archive can start over at any time.
package repair

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// MaxPatchBytes limits the batches of one request. It exceeds the default size of a segment.
const MaxPatchBytes = partition.LargestBatch + 8<<20

const maxTextBytes = 4 << 10

// A Request asks for the damaged ranges of a replica, or carries the patch for one of them.
type Request struct {
	ID      partition.ID
	Damage  log.DamagedRange // zero unless the request has a patch
	History History
}

// HasPatch reports whether the request's batches, of which there may be none, are to replace m.Damage.
func (m *Request) HasPatch() bool { return m.Damage != log.DamagedRange{} }

// History is the evidence that an archive has the records of a log. A log that has lost its end gives
// those offsets to other records.
type History struct {
	CheckedIn log.Epoch // the leader epoch in which the writer has compared the two, or log.NoEpoch
	// The last archived record and its leader epoch. They serve if damage prevents that comparison.
	LastOffset log.Offset
	LastEpoch  log.Epoch
	LastHash   uint64 // see [HashRecord]; 0 if unknown
}

// Matches reports whether the evidence holds for a replica. leaderEpoch is log.NoEpoch unless it leads, and
// epochAt is [log.Log.EpochAt].
func (h History) Matches(leaderEpoch log.Epoch, epochAt func(log.Offset) (log.Epoch, bool)) bool {
	epoch, ok := epochAt(h.LastOffset)
	return ok && epoch == h.LastEpoch || leaderEpoch != log.NoEpoch && h.CheckedIn == leaderEpoch
}

// HasSameBranch reports whether the archive that has sent a patch has the records that l had in the damaged
// range. leaderEpoch is as for [History.Matches].
func HasSameBranch(req Request, l *log.Log, leaderEpoch log.Epoch) bool {
	// The archive may go on with offsets that had no records. A new epoch there may have filled them.
	h, throughDamage := req.History, req.History
	throughDamage.LastOffset = max(h.LastOffset, req.Damage.Next-1)
	if !h.Matches(leaderEpoch, l.EpochAt) || !throughDamage.Matches(leaderEpoch, l.EpochAt) {
		return false
	}
	// A broker that has started from an old copy of its directory uses its epochs a second time.
	data, _ := l.Read(h.LastOffset, l.End(), 1) // the record may be damaged too, or deleted
	b, _, err := log.SplitBatch(data)
	if h.LastHash == 0 || err != nil {
		return true
	}
	own := HashRecord(b, h.LastOffset)
	return own == 0 || own == h.LastHash
}

// HashRecord returns a hash of the record at off that compaction and restores preserve, or 0 if b is
// damaged or has no such record.
func HashRecord(b log.Batch, off log.Offset) uint64 {
	if b.Check() != nil {
		return 0
	}
	for rec, err := range b.Records() {
		if err == nil && rec.Offset == off {
			h := fnv.New64a()
			_, _ = h.Write(binary.BigEndian.AppendUint64(nil, uint64(rec.Timestamp)))
			_, _ = h.Write(rec.Key)
			_, _ = h.Write(rec.Value)
			return h.Sum64() | 1
		}
	}
	return 0
}

// A Response describes the damage of a replica. For a patch, it has only Code and Text.
type Response struct {
	Code partition.Code
	Text string

	Damage         []log.DamagedRange
	Start          log.Offset // the first record that has not been deleted
	CompactedBelow log.Offset // the records below it have superseded earlier ones
}

// CheckCoverage returns an error unless an archive of the offsets from start to end can repair all damage.
// It must reach CompactedBelow too, or a patch could bring back a key whose tombstone is gone.
func (m *Response) CheckCoverage(start, end log.Offset) error {
	for _, d := range m.Damage {
		first, next := max(d.First, m.Start), max(d.Next, m.CompactedBelow)
		if first < d.Next && (first < start || next > end) {
			return fmt.Errorf("the repair needs the offsets [%d, %d), and the archive has [%d, %d)", first, next, start, end)
		}
	}
	return nil
}

// Layout implements [wire.Message].
func (m *Request) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	layOutRange(&m.Damage, c)
	c.Int32(&m.History.CheckedIn)
	c.Int64(&m.History.LastOffset)
	c.Int32(&m.History.LastEpoch)
	c.OptionalInt64(1, &m.History.LastHash)
}

// Layout implements [wire.Message].
func (m *Response) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Text(&m.Text, maxTextBytes)
	c.Int64(&m.Start)
	c.Int64(&m.CompactedBelow)
	for d := range c.List(&m.Damage, wire.NoLimit, rangeSize) {
		layOutRange(d, c)
	}
}

const rangeSize = 16

func layOutRange(d *log.DamagedRange, c *wire.Codec) {
	c.Int64(&d.First)
	c.Int64(&d.Next)
}
