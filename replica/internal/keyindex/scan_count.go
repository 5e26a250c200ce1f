package keyindex

import (
	"fmt"
	"maps"
	"math"

	"github.com/samsalog/samsa/log"
)

var errCountUnknown = fmt.Errorf("the number of keys is unknown, because they changed while they were counted without an index: %w", log.ErrFull)

// A keyCount is the progress of a scan that counts the keys (rule K10). Each pass over the log covers the next range
// of hashes, which shrinks until its entries fit in memory.
type keyCount struct {
	first, last uint64 // the range of hash.high in the current pass

	counted          checkpoint // at the end of the previous pass, unless first is 0
	changeOfLiveKeys int64      // in the previous passes, compared with the index
}

func (c *keyCount) selects(h hash) bool { return c.first <= h.high && h.high <= c.last }

func (x *Index) joinCountScan() *scan {
	if x.countScan == nil {
		x.countScan = x.newScan()
		x.countScan.count = &keyCount{last: math.MaxUint64}
	}
	return x.countScan
}

// extendCount applies a read to an unfinished count.
func (x *Index) extendCount(s *scan, e extension) error {
	c, maxKeys := s.count, x.cfg.Budget.entriesPerIndex()
	for _, added := range e.entries {
		if c.selects(added.hash) {
			s.locations[added.hash] = added.location
		}
		for len(s.locations) > maxKeys && c.first < c.last {
			c.last = c.first + (c.last-c.first)/2
			maps.DeleteFunc(s.locations, func(h hash, _ location) bool { return !c.selects(h) })
		}
	}
	s.checkpoint = e.checkpoint
	if !x.isAtStableOffset(s) {
		return nil
	}
	return x.endPass(s)
}

// endPass adds the keys of a pass to the count, and starts the next pass if there is one.
func (x *Index) endPass(s *scan) error {
	c := s.count
	if c.first > 0 && (!c.counted.holds(x.cfg.Log) || c.counted.last != s.checkpoint.last) {
		x.dropScan(s)
		return errCountUnknown
	}
	scanned := sortedEntries(s.locations)
	indexed := make([]entry, len(scanned))
	for i, e := range scanned {
		indexed[i] = entry{e.hash, x.recent[e.hash]}
	}
	if err := x.searchRuns(indexed); err != nil {
		return err
	}
	c.changeOfLiveKeys += changeOfLiveKeys(indexed, scanned)
	c.counted = s.checkpoint
	if c.last == math.MaxUint64 {
		s.locations = nil
		s.finished = true
		return nil
	}
	c.first = c.last + 1
	c.last = math.MaxUint64
	clear(s.locations)
	s.checkpoint = x.checkpoint
	return nil
}

// countResult returns the change of the number of keys since the checkpoint of the index.
func (x *Index) countResult() (int64, error) {
	s := x.countScan
	if err := x.catchUpScan(s); err != nil {
		return 0, err
	}
	if s.checkpoint.last != s.count.counted.last {
		x.dropScan(s)
		return 0, ErrMustScan
	}
	return s.count.changeOfLiveKeys, nil
}
