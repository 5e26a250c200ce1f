package keyindex

import (
	"context"
	"errors"
	"slices"
)

// ErrMustScan means that the index is behind, and has no space to catch up. Call [Index.Scan], and try again.
var ErrMustScan = errors.New("the key index has no disk space, so the log must be scanned")

const (
	// maxUnfinishedScans allows for one scan that reads, and one that collects the keys of later lookups meanwhile.
	maxUnfinishedScans = 2
	// maxKeyScans keeps a finished scan while two more run, so that a client that has timed out finds its result.
	maxKeyScans = maxUnfinishedScans + 2
)

// A scan reads the log after the checkpoint of the index, and keeps only the entries of some keys (rule K9).
// Index.lock guards it.
type scan struct {
	checkpoint checkpoint
	locations  map[hash]location // nowhere for a requested key that has no record so far
	count      *keyCount         // if it is set, it selects the keys

	started  bool // no keys can be added any more
	finished bool // it has reached the stable offset once, and lookups now advance it
}

func (x *Index) newScan() *scan {
	return &scan{checkpoint: x.checkpoint, locations: make(map[hash]location)}
}

func (x *Index) dropScans() {
	x.keyScans = nil
	x.countScan = nil
}

func (x *Index) dropScan(s *scan) {
	x.keyScans = slices.DeleteFunc(x.keyScans, func(other *scan) bool { return other == s })
	if x.countScan == s {
		x.countScan = nil
	}
}

// Scan reads the part of the log that the index lacks, so that [Index.Lookup] can serve q. Concurrent calls share
// their reads, and a later call continues the work of one whose context has ended. The lookup may require a further
// Scan if there are many others, or if the log or the index has changed.
//
// If the number of keys is unknown (rule K10), the error satisfies [log.NoRoom].
func (x *Index) Scan(ctx context.Context, q Query) error {
	var awaited []*scan
	err := x.withLock(ctx, func() error {
		if len(q.Keys) > 0 {
			awaited = append(awaited, x.joinKeyScan(q.Keys))
		}
		if q.CountKeys {
			awaited = append(awaited, x.joinCountScan())
		}
		return nil
	})
	for err == nil && len(awaited) > 0 {
		err = x.scanLock.run(ctx, func() error {
			return x.cfg.Budget.scans.run(ctx, func() error {
				done, err := x.scanOnce(ctx, awaited[0])
				if done {
					awaited = awaited[1:]
				}
				return err
			})
		})
	}
	return err
}

// findKeyScan returns the oldest scan that has all keys, or nil.
func (x *Index) findKeyScan(keys [][]byte) *scan {
	for _, s := range x.keyScans {
		lacks := func(key []byte) bool {
			_, requested := s.locations[x.salt.hash(key)]
			return !requested
		}
		if !slices.ContainsFunc(keys, lacks) {
			return s
		}
	}
	return nil
}

// joinKeyScan returns the scan to wait for. That has the keys, unless too many others are waiting.
func (x *Index) joinKeyScan(keys [][]byte) *scan {
	if s := x.findKeyScan(keys); s != nil {
		return s
	}
	unfinished := x.unfinishedKeyScans()
	maxKeys := x.cfg.Budget.entriesPerIndex() / maxKeyScans
	var s *scan
	switch n := len(unfinished); {
	case n > 0 && !unfinished[n-1].started && len(unfinished[n-1].locations) < maxKeys:
		s = unfinished[n-1]
	case n == maxUnfinishedScans:
		return unfinished[0]
	default:
		if len(x.keyScans) == maxKeyScans {
			x.dropScan(x.keyScans[0])
		}
		s = x.newScan()
		x.keyScans = append(x.keyScans, s)
	}
	for _, key := range keys {
		s.locations[x.salt.hash(key)] = nowhere
	}
	return s
}

// unfinishedKeyScans relies on scans finishing in order.
func (x *Index) unfinishedKeyScans() []*scan {
	if i := slices.IndexFunc(x.keyScans, func(s *scan) bool { return !s.finished }); i >= 0 {
		return x.keyScans[i:]
	}
	return nil
}

// nextScan returns the scan that must read next for awaited to finish, or nil if that has finished or was dropped.
func (x *Index) nextScan(awaited *scan) *scan {
	switch {
	case awaited.finished:
		return nil
	case awaited == x.countScan:
		return awaited
	case slices.Contains(x.keyScans, awaited):
		return x.unfinishedKeyScans()[0]
	}
	return nil
}

// scanOnce does one read. It holds no lock on the index meanwhile, because lookups that wait for that lock keep those
// of other partitions waiting.
func (x *Index) scanOnce(ctx context.Context, awaited *scan) (done bool, _ error) {
	var s *scan
	var from checkpoint
	var usedSalt salt
	err := x.withLock(ctx, func() error {
		if s = x.nextScan(awaited); s != nil {
			s.started = true
			from, usedSalt = s.checkpoint, x.salt
		}
		return nil
	})
	if s == nil {
		return true, err
	}
	goal := x.indexableEnd(x.cfg.HighWatermark())
	e, readErr := x.readAfter(from, usedSalt)
	// The result is kept even if ctx has ended, or else a read that outlasts every request would never count.
	return false, x.withLock(context.WithoutCancel(ctx), func() error {
		switch {
		case x.nextScan(s) != s: // dropped meanwhile
			return nil
		case errors.Is(readErr, errLogChanged):
			x.dropScan(s)
			return nil
		case readErr != nil:
			return readErr
		case e.bytes == 0 && from.end < goal:
			return ErrBehind
		}
		return x.extendScan(s, e)
	})
}

// extendScan applies a read to an unfinished scan.
func (x *Index) extendScan(s *scan, e extension) error {
	if s.count != nil {
		return x.extendCount(s, e)
	}
	s.extend(e)
	s.finished = x.isAtStableOffset(s)
	return nil
}

func (x *Index) isAtStableOffset(s *scan) bool {
	return s.checkpoint.end >= x.indexableEnd(x.cfg.HighWatermark())
}

// extend updates the locations of the keys that s has.
func (s *scan) extend(e extension) {
	for _, added := range e.entries {
		if _, requested := s.locations[added.hash]; requested {
			s.locations[added.hash] = added.location
		}
	}
	s.checkpoint = e.checkpoint
}

// unindexed is the effect of the records after the checkpoint on a query.
type unindexed struct {
	locations        map[hash]location
	changeOfLiveKeys int64
}

// scanResult fails with [ErrMustScan] unless finished scans cover q.
func (x *Index) scanResult(q Query) (rest unindexed, err error) {
	if len(q.Keys) > 0 {
		s := x.findKeyScan(q.Keys)
		if err := x.catchUpScan(s); err != nil {
			return unindexed{}, err
		}
		rest.locations = s.locations
	}
	if q.CountKeys {
		rest.changeOfLiveKeys, err = x.countResult()
	}
	return rest, err
}

// catchUpScan applies rules K2 to K4 to a finished scan. It fails with [ErrMustScan] if s is nil or cannot be used.
func (x *Index) catchUpScan(s *scan) error {
	if s == nil || !s.finished {
		return ErrMustScan
	}
	err := errLogChanged
	if s.checkpoint.holds(x.cfg.Log) {
		err = x.catchUp(&s.checkpoint, func() (bool, error) {
			e, err := x.readAfter(s.checkpoint, x.salt)
			if err == nil {
				s.extend(e)
			}
			return e.bytes > 0, err
		})
	}
	if errors.Is(err, errLogChanged) || errors.Is(err, ErrBehind) {
		x.dropScan(s)
		return ErrMustScan
	}
	return err
}
