package keyindex

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/log"
)

const (
	// maxCatchUpReads limits the reads with which a lookup catches up by itself. It covers what a restart leaves unsaved.
	maxCatchUpReads = 2 * maxUnsavedBytes / readBytes
	// maxLookupAttempts limits how often a lookup starts over because the index or the log has changed.
	maxLookupAttempts = 4
)

// A Query asks for the latest records of some keys.
type Query struct {
	Keys      [][]byte
	CountKeys bool

	// MaxBytes limits the records of the result, except for the first. Meter is charged for them all. Keys whose
	// records exceed either stay unresolved.
	MaxBytes int
	Meter    log.Meter
}

// A Result is the response to a [Query].
type Result struct {
	// Records has an element for each key: nil if the key is unresolved, and one with the Offset -1 if it has no record.
	// The records have no Key.
	Records  []*log.Record
	LiveKeys int64 // the number of keys with a value, if the query has asked for it
}

// Lookup returns a result that reflects at least all records below the current stable offset. It fails with
// [ErrBehind] or [ErrMustScan] instead of reading much of the log.
//
// Only a leader whose high watermark has reached its own epoch knows that offset. The caller must check afterwards that
// the replica still leads, because a follower may have truncated the log.
func (x *Index) Lookup(ctx context.Context, q Query) (Result, error) {
	l := lookup{index: x, Query: q, missing: make(map[log.Offset]bool)}
	for range maxLookupAttempts {
		if result, err := l.attempt(ctx); !errors.Is(err, errTryAgain) {
			return result, err
		}
	}
	return Result{}, ErrBehind
}

var errTryAgain = errors.New("the lookup must start over")

// A lookup is the state of one call to Lookup.
type lookup struct {
	Query
	index *Index

	// missing has the offsets whose records an earlier attempt has not found.
	missing map[log.Offset]bool
}

func (l *lookup) attempt(ctx context.Context) (result Result, err error) {
	x := l.index
	var locations []location
	var usedSalt salt
	caughtUp := false
	err = x.withLock(ctx, func() (err error) {
		var rest unindexed
		if err = x.catchUp(&x.checkpoint, x.readNextWithinBudget); log.NoRoom(err) {
			rest, err = x.scanResult(l.Query)
		}
		if err != nil {
			return err
		}
		caughtUp, usedSalt = true, x.salt
		if l.CountKeys {
			if result.LiveKeys, err = x.countLiveKeys(sortedEntries(x.recent)); err != nil {
				return err
			}
			result.LiveKeys += rest.changeOfLiveKeys
		}
		locations, err = x.locate(l.Keys, rest.locations)
		return err
	})
	if caughtUp && errors.Is(err, ErrBehind) { // a damaged run was discarded
		return Result{}, errTryAgain
	}
	if err != nil {
		return Result{}, err
	}
	result.Records, err = l.readRecords(ctx, locations)
	if stale, ok := errors.AsType[*staleError](err); ok {
		clear(l.missing)
		err = x.withLock(ctx, func() error {
			if x.salt == usedSalt { // otherwise another lookup was faster
				x.discardFrom(0, stale)
			}
			return errTryAgain
		})
	}
	return result, err
}

// catchUp implements rule K2 for the index or a scan, whose checkpoint c is advanced by readNext.
func (x *Index) catchUp(c *checkpoint, readNext func() (progressed bool, _ error)) error {
	goal := x.indexableEnd(x.cfg.HighWatermark())
	for reads := 0; c.end < goal; reads++ {
		if progressed, err := readNext(); err != nil {
			return err
		} else if !progressed || reads == maxCatchUpReads {
			return ErrBehind
		}
		// Records that have since reached a full segment may have superseded some that were still to be read.
		goal = max(goal, min(x.indexableEnd(x.cfg.HighWatermark()), x.cfg.Log.ActiveSegmentBase()))
	}
	return nil
}

// readNextWithinBudget leaves the writing of runs to Update, unless that is far behind.
func (x *Index) readNextWithinBudget() (progressed bool, _ error) {
	if x.entriesInMemory() >= x.cfg.Budget.maxEntriesPerIndex() {
		if err := x.flush(); err != nil {
			return false, err
		}
	}
	return x.readNext()
}

// locate returns the location of each key. scanned has those after the checkpoint, and may be nil.
func (x *Index) locate(keys [][]byte, scanned map[hash]location) ([]location, error) {
	hashes := make([]hash, len(keys))
	entries := make([]entry, len(keys))
	for i, key := range keys {
		hashes[i] = x.salt.hash(key)
		entries[i] = entry{hashes[i], cmp.Or(scanned[hashes[i]], x.recent[hashes[i]])}
	}
	slices.SortFunc(entries, compareHashes)
	if err := x.searchRuns(entries); err != nil {
		return nil, err
	}
	locations := make([]location, len(keys))
	for i, h := range hashes {
		at, _ := slices.BinarySearchFunc(entries, entry{hash: h}, compareHashes)
		locations[i] = entries[at].location
	}
	return locations, nil
}

// A staleError means that the log does not have the record that the index has for a key.
type staleError struct{ offset log.Offset }

func (e *staleError) Error() string {
	return fmt.Sprintf("the log does not have the indexed record at offset %d", e.offset)
}

// readRecords implements rule K5. It reads in order of offset, so that each batch is read once.
func (l *lookup) readRecords(ctx context.Context, locations []location) ([]*log.Record, error) {
	x := l.index
	order := make([]int, len(locations))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(locations[a], locations[b]) })

	records := make([]*log.Record, len(locations))
	reader := recordReader{index: x}
	absent := &log.Record{Offset: -1}
	var newlyMissing []log.Offset
	size := 0
	for _, i := range order {
		at := locations[i]
		if at == nowhere || l.missing[at.offset()] && x.hasExpired(at) {
			records[i] = absent
			continue
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		rec, err := reader.read(at.offset())
		if err != nil {
			return nil, err
		}
		if rec == nil && !l.missing[at.offset()] {
			newlyMissing = append(newlyMissing, at.offset())
			continue
		}
		if rec == nil || rec.Key == nil || !bytes.Equal(rec.Key, l.Keys[i]) {
			return nil, &staleError{at.offset()}
		}
		n := log.RecordSize(nil, rec.Value, rec.Headers)
		if size > 0 && size+n > l.MaxBytes || !l.Meter.Charge(n) {
			break
		}
		size += n
		records[i] = copyWithoutKey(rec)
	}
	if len(newlyMissing) == 0 {
		return records, nil
	}
	for _, offset := range newlyMissing {
		l.missing[offset] = true
	}
	return nil, errTryAgain
}

// copyWithoutKey returns a record that does not keep its batch in memory.
func copyWithoutKey(rec *log.Record) *log.Record {
	c := &log.Record{Offset: rec.Offset, Timestamp: rec.Timestamp, Value: bytes.Clone(rec.Value), Headers: slices.Clone(rec.Headers)}
	for i := range c.Headers {
		c.Headers[i].Value = bytes.Clone(c.Headers[i].Value)
	}
	return c
}

// A recordReader reads single indexed records, at offsets that do not decrease.
type recordReader struct {
	index *Index

	batchEnd log.Offset
	records  log.RecordReader
	current  log.Record
}

// read returns the record at an offset, or nil if the log has no visible one. It is valid until the next call.
func (r *recordReader) read(offset log.Offset) (*log.Record, error) {
	if offset >= r.batchEnd {
		data, err := r.index.readIndexable(offset, r.index.cfg.Log.End(), 1)
		if err != nil || len(data) == 0 {
			return nil, err
		}
		b, _, err := log.SplitBatch(data)
		if err != nil {
			return nil, &LogError{offset, err}
		}
		r.batchEnd, r.records, r.current = b.Next(), b.Reader(), log.Record{Offset: -1}
	}
	for more := true; more && r.current.Offset < offset; {
		more = r.records.Next(&r.current)
	}
	if err := r.records.Err(); err != nil {
		return nil, &LogError{offset, err}
	}
	if r.current.Offset != offset {
		return nil, nil
	}
	return &r.current, nil
}
