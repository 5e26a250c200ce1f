package keyindex

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa/log"
)

const (
	// readBytes is the size of one read of the log. Lookups wait for at most one.
	readBytes = 128 << 10

	flushTempName = "flush.tmp"
)

// Update indexes the log up to its current stable offset, and writes and merges runs as necessary. Afterwards the runs
// cover all full segments below that offset, so call it before a compaction: see rule K4.
//
// If a run does not fit on the disk, Update does all other work first, and its error then satisfies [log.NoRoom].
// An error that matches [log.ErrFailed] comes from a sync. After any other, Update can be called again.
func (x *Index) Update(ctx context.Context) error {
	err := x.updateLock.run(ctx, func() error {
		return x.lock.run(ctx, func() error {
			x.forgetShortage()
			return nil
		})
	})
	if err != nil {
		return err
	}
	return x.Advance(ctx)
}

// Advance is like [Index.Update], but does not retry the runs that did not fit (rule K8). So it needs no backoff.
func (x *Index) Advance(ctx context.Context) error {
	return x.updateLock.run(ctx, func() error {
		goal := x.indexableEnd(x.cfg.HighWatermark())
		for done := false; !done; {
			err := x.cfg.Budget.updates.run(ctx, func() (err error) {
				done, err = x.updateOnce(ctx, goal)
				return err
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// updateOnce does one read or one merge. The merge comes first, because each run slows down the next flush.
func (x *Index) updateOnce(ctx context.Context, goal log.Offset) (done bool, _ error) {
	var m merge
	err := x.withLock(ctx, func() error {
		x.dropDeletedRuns()
		if m = x.planMerge(); m.inputs != nil {
			return nil
		}
		if x.entriesInMemory() >= x.cfg.Budget.entriesPerIndex() {
			if err := x.flush(); !log.NoRoom(err) || x.entriesInMemory() >= x.cfg.Budget.maxEntriesPerIndex() {
				return err
			}
		}
		if x.checkpoint.end < goal {
			if progressed, err := x.readNext(); progressed || err != nil {
				return err
			}
		}
		if saved := x.savedEnd(); saved < x.checkpoint.end && (saved < x.cfg.Log.ActiveSegmentBase() || x.unsavedBytes >= x.cfg.Budget.unsavedBytesPerIndex()) {
			return x.flush()
		}
		done = true
		return x.shortage.err
	})
	if m.inputs == nil {
		return done, err
	}
	mergeErr := x.merge(ctx, m)
	if !log.NoRoom(mergeErr) {
		return false, mergeErr
	}
	return false, x.lock.run(ctx, func() error {
		x.shortage.note(totalEntries(m.inputs), mergeErr)
		return nil
	})
}

// indexableEnd implements rule K1 for a high watermark.
func (x *Index) indexableEnd(high log.Offset) log.Offset {
	if x.cfg.History {
		return high
	}
	return min(x.cfg.Log.Stable(high), high)
}

// readNext adds the next batches of the log to the index. It returns false if there are none.
func (x *Index) readNext() (progressed bool, _ error) {
	e, err := x.readAfter(x.checkpoint, x.salt)
	if errors.Is(err, errLogChanged) {
		x.discardStale()
		return true, nil
	}
	if err != nil || e.bytes == 0 {
		return false, err
	}
	for _, added := range e.entries {
		if x.cfg.History {
			x.superseded.add(added.hash, x.recent[added.hash])
		}
		x.recent[added.hash] = added.location
	}
	x.checkpoint = e.checkpoint
	x.unsavedBytes += int64(e.bytes)
	x.dropScans()
	return true, nil
}

// An extension is the result of one read of the log.
type extension struct {
	checkpoint checkpoint // after the read
	entries    []entry    // in order of offset
	bytes      int        // of the batches; 0 if there were none
}

// readAfter reads the batches that follow a checkpoint (rule K1). It fails with errLogChanged if the checkpoint no
// longer holds. It needs no lock.
func (x *Index) readAfter(from checkpoint, s salt) (extension, error) {
	l, next := x.cfg.Log, from
	high := x.cfg.HighWatermark()
	if high > next.high {
		next.high = high
		next.epoch, _ = l.EpochAt(high - 1)
	}
	batches, err := x.readIndexable(next.end, x.indexableEnd(high), readBytes)
	// A follower's log can change during the read.
	next.removedBelow = l.RemovedBelow()
	next.start = max(next.start, l.FirstUndeletedOffset())
	if !from.sharesHistory(l) || from.missesTombstones(next.removedBelow) {
		return extension{}, errLogChanged
	}
	if err != nil || len(batches) == 0 || !next.sharesHistory(l) {
		return extension{checkpoint: from}, err
	}
	entries, err := entriesOf(batches, s, &next)
	return extension{checkpoint: next, entries: entries, bytes: len(batches)}, err
}

// entriesOf returns an entry for each record with a key from c.end on, and advances c past the batches.
func entriesOf(batches []byte, s salt, c *checkpoint) (entries []entry, err error) {
	for len(batches) > 0 {
		var b log.Batch
		if b, batches, err = log.SplitBatch(batches); err != nil {
			return nil, &LogError{c.end, err}
		}
		var rec log.Record
		records := b.Reader()
		for records.Next(&rec) {
			if rec.Key == nil || rec.Offset < c.end || b.Control() {
				continue
			}
			at := locationOf(&rec)
			if c.history {
				at = newLocation(rec.Offset, b.Transactional())
			}
			c.last, c.lastTimestamp = entry{s.hash(rec.Key), at}, rec.Timestamp
			entries = append(entries, c.last)
		}
		if err := records.Err(); err != nil {
			return nil, &LogError{c.end, err}
		}
		c.end = b.Next()
	}
	return entries, nil
}

// flush saves the entries in memory, unless they are known not to fit.
func (x *Index) flush() error {
	entries := int64(x.entriesInMemory())
	if x.shortage.excludes(entries) {
		return x.shortage.err
	}
	err := x.writeRecent()
	if log.NoRoom(err) {
		x.shortage.note(entries, err)
	}
	return err
}

// writeRecent writes the entries in memory as a run. It does not sync the file, which a power failure can thus damage.
func (x *Index) writeRecent() error {
	r := &run{salt: x.salt, base: x.savedEnd(), checkpoint: x.checkpoint}
	w, err := x.createRun(flushTempName, r, int64(x.entriesInMemory())) // first, so that a retry on a full disk costs nothing
	if err != nil {
		return err
	}
	defer w.release()
	entries := sortedEntries(x.recent)
	if x.cfg.History {
		entries = x.superseded.mergeWith(entries)
	} else if r.liveKeys, err = x.countLiveKeys(entries); err != nil {
		return err
	}
	for _, e := range entries {
		if err := w.add(e); err != nil {
			return err
		}
	}
	if err := w.finish(false); err != nil {
		return err
	}
	if err := w.publish(); err != nil {
		return err
	}
	x.continueAfter(append(x.runs, r))
	return nil
}

func sortedEntries(locations map[hash]location) []entry {
	entries := make([]entry, 0, len(locations))
	for h, l := range locations {
		entries = append(entries, entry{h, l})
	}
	slices.SortFunc(entries, compareHashes)
	return entries
}

// countLiveKeys returns the number of keys with a value, given the sorted entries in memory.
func (x *Index) countLiveKeys(recent []entry) (count int64, _ error) {
	if n := len(x.runs); n > 0 {
		count = x.runs[n-1].liveKeys
	}
	previous := make([]entry, len(recent))
	for i, e := range recent {
		previous[i].hash = e.hash
	}
	if err := x.searchRuns(previous); err != nil {
		return 0, err
	}
	return count + changeOfLiveKeys(previous, recent), nil
}

// changeOfLiveKeys returns the number of values that are gained if each previous entry is replaced by the later one.
func changeOfLiveKeys(previous, later []entry) (change int64) {
	for i, e := range later {
		if previous[i].location.hasValue() {
			change--
		}
		if e.location.hasValue() {
			change++
		}
	}
	return change
}

// maxReadAttempts limits the reads of a batch that compaction keeps replacing before its verdict is looked up.
const maxReadAttempts = 3

// readIndexable is like [log.Log.Read]. Except for a history, it replaces markers and aborted batches with batches
// without records.
func (x *Index) readIndexable(from, upTo log.Offset, maxBytes int) ([]byte, error) {
	l := x.cfg.Log
	for range maxReadAttempts {
		stored, err := l.Read(from, upTo, maxBytes)
		if errors.Is(err, log.ErrOutOfRange) { // the log has changed since the checkpoint was validated
			break
		}
		if err != nil {
			return nil, &LogError{from, err}
		}
		if x.cfg.History {
			return stored, nil
		}
		if visible := l.HideAbortedAndMarkers(stored); len(visible) > 0 || len(stored) == 0 {
			return visible, nil
		}
	}
	return nil, ErrBehind
}
