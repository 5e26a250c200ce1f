// Package follow decides whether the reader of a compacted partition may keep its summary of the records, such
// as a table or an index. It does no I/O. The log can change behind a reader in two ways:
//
//   - It loses records. A recreated topic has another ID, and a restored one is in another cluster. A truncated log
//     may have grown past the reader again, so after each interruption the reader fetches its last batch once more.
//     See [Cursor.SetSource] and [Cursor.HasDiverged].
//   - Compaction removes an unread tombstone, which leaves a gap in the offsets. Superseded values and
//     transactions leave gaps too. See [Cursor.GapsAreSuspect].
package follow

import (
	"cmp"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Source identifies the log of one leader, in which an offset is never used twice.
type Source struct {
	Cluster partition.UUID
	ID      partition.ID
	Epoch   log.Epoch
}

// A Cursor is the position of a reader. Callers may set Confirmed, and only read the other fields.
type Cursor struct {
	Source    Source
	Next      log.Offset
	HasRead   bool // a record was read since the last Restart
	Confirmed bool // the source is known to have the batch before Next

	batchEpoch    log.Epoch  // of the batch before Next
	lastOffset    log.Offset // of the latest record read
	lastTimestamp int64

	hasCaughtUp    bool
	currentAt      time.Time  // the unread tombstones that matter survive for their retention from then on; zero if unknown
	removedAtFirst log.Offset // tombstones below it had deleted their values before the first record was read
}

// Restart moves the cursor to an offset, and forgets the records read.
func (c *Cursor) Restart(offset log.Offset) {
	*c = Cursor{Source: c.Source, Next: offset, Confirmed: true, lastOffset: -1}
}

// SetSource interrupts the cursor for another leader, and restarts it for another topic or cluster.
func (c *Cursor) SetSource(s Source) {
	if s.Cluster != c.Source.Cluster || s.ID != c.Source.ID {
		c.Restart(0)
	}
	if s != c.Source {
		c.Source = s
		c.Interrupt()
	}
}

// Interrupt records that another replica may respond from now on. Each is compacted at its own pace.
func (c *Cursor) Interrupt() {
	c.Confirmed = false
	c.currentAt = time.Time{}
	c.removedAtFirst = 0
}

// HasDiverged reports whether the response to a fetch shows that the log does not continue the records read.
// A cursor that is not confirmed must fetch from Next-1, and a batch that has not diverged confirms it.
func (c *Cursor) HasDiverged(from log.Offset, a partition.ReadAnswer, batches []log.Batch) bool {
	if a.Start > from || a.HighWatermark < c.Next {
		return true
	}
	if from == c.Next || len(batches) == 0 {
		return false
	}
	for rec, err := range batches[0].Records() { // epochs repeat if a disk is rolled back
		if err == nil && rec.Offset == c.lastOffset && rec.Timestamp != c.lastTimestamp {
			return true
		}
	}
	return batches[0].First() > from || batches[0].Epoch() != c.batchEpoch
}

// GapsAreSuspect reports whether a gap in a response may hide the tombstone of a value that was read. It must
// precede [Cursor.Advance]. retention is the topic's TombstoneRetention.
func (c *Cursor) GapsAreSuspect(now time.Time, a partition.ReadAnswer, retention time.Duration) bool {
	switch {
	case !c.HasRead, a.RemovedKnown && a.Removed <= max(c.Next, c.removedAtFirst):
		return false
	case c.currentAt.IsZero(), a.RemovedKnown && c.hasCaughtUp:
		return true
	}
	// Half of the retention is a margin for long compaction passes. The wall clock counts too, because the
	// monotonic one stops while the machine is suspended.
	elapsed := max(now.Sub(c.currentAt), now.Round(0).Sub(c.currentAt.Round(0)))
	return retention >= 0 && elapsed >= cmp.Or(retention, partition.DefaultTombstoneRetention)/2
}

// Advance visits the unread records below end in the response to a fetch of committed records, and returns
// the total size of the gaps. Each record is valid until the next one.
func (c *Cursor) Advance(sentAt time.Time, a partition.ReadAnswer, batches []log.Batch, end log.Offset, visit func(*log.Record, log.Epoch)) (skipped log.Offset, _ error) {
	if !c.HasRead { // a tombstone matters only if its value is read, which is from now on
		c.hasCaughtUp = false
		c.currentAt = sentAt
		c.removedAtFirst = a.Removed
	}
	var rec log.Record
	for _, b := range batches {
		batchEnd := min(b.Next(), end)
		if batchEnd <= c.Next {
			continue
		}
		records := b.Reader()
		for !b.Control() && records.Next(&rec) && rec.Offset < end {
			if rec.Offset < c.Next {
				continue
			}
			skipped += rec.Offset - c.Next
			c.Next, c.batchEpoch = rec.Offset+1, b.Epoch()
			c.lastOffset, c.lastTimestamp = rec.Offset, rec.Timestamp
			c.HasRead = true
			visit(&rec, b.Epoch())
		}
		if err := records.Err(); err != nil {
			return skipped, err
		}
		skipped += batchEnd - c.Next
		c.Next, c.batchEpoch = batchEnd, b.Epoch()
	}
	return skipped, nil
}

// CaughtUp records that the cursor has reached an offset that was the stable offset at or after the given time.
func (c *Cursor) CaughtUp(at time.Time) {
	c.hasCaughtUp = true
	c.currentAt = at
}
