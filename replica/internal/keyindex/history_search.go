package keyindex

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/log"
)

// supersededEntries holds the entries of a history that are in memory, except for the latest of each key.
type supersededEntries struct {
	locations map[hash][]location // in order of offset
	count     int
}

// add ignores the location nowhere.
func (s *supersededEntries) add(h hash, l location) {
	if l == nowhere {
		return
	}
	if s.locations == nil {
		s.locations = make(map[hash][]location)
	}
	s.locations[h] = append(s.locations[h], l)
	s.count++
}

// mergeWith returns all entries in the order of a run, given the sorted latest ones.
func (s *supersededEntries) mergeWith(latest []entry) []entry {
	all := make([]entry, 0, len(latest)+s.count)
	for _, e := range latest {
		for _, l := range s.locations[e.hash] {
			all = append(all, entry{e.hash, l})
		}
		all = append(all, e)
	}
	return all
}

func (x *Index) entriesInMemory() int { return len(x.recent) + x.superseded.count }

// A searchResult has the locations of all of a key's records in a range of offsets.
type searchResult struct {
	locations []location // in order of offset
	end       log.Offset // of that range
	salt      salt
}

// search returns at most limit locations of a key, from an offset below the high watermark on. The range of the
// result is never empty.
func (x *Index) search(ctx context.Context, key []byte, from log.Offset, limit int) (result searchResult, _ error) {
	err := x.withLock(ctx, func() error {
		err := x.catchUp(&x.checkpoint, x.readNextWithinBudget)
		if err != nil && !log.NoRoom(err) {
			return err
		}
		target := entry{x.salt.hash(key), newLocation(from, false)}
		if from < x.checkpoint.end {
			result, err = x.searchIndexed(target, limit)
		} else {
			result, err = x.searchLog(target)
		}
		result.salt = x.salt
		return err
	})
	if len(result.locations) >= limit {
		result.locations = result.locations[:limit]
		result.end = result.locations[limit-1].offset() + 1
	}
	return result, err
}

// searchIndexed may return more than limit locations. The first limit ones are then complete.
func (x *Index) searchIndexed(target entry, limit int) (searchResult, error) {
	var found []location
	for _, r := range x.runs {
		if r.end <= target.location.offset() || len(found) == limit {
			continue
		}
		reader, err := x.openRun(r, 1)
		if err != nil {
			return searchResult{}, err
		}
		found, err = reader.appendLocations(found, target, limit)
		_ = reader.file.Close() // it was only read
		if err != nil {
			return searchResult{}, err
		}
	}
	superseded := x.superseded.locations[target.hash]
	first, _ := slices.BinarySearch(superseded, target.location)
	found = append(found, superseded[first:min(first+limit, len(superseded))]...)
	if latest := x.recent[target.hash]; latest >= target.location {
		found = append(found, latest)
	}
	return searchResult{locations: found, end: x.checkpoint.end}, nil
}

// searchLog does one read of the part of the log that the index has no space for (rule K9).
func (x *Index) searchLog(target entry) (searchResult, error) {
	from := x.emptyCheckpoint()
	from.end = max(from.start, target.location.offset())
	e, err := x.readAfter(from, x.salt)
	if err == nil && e.checkpoint.end == target.location.offset() || err == errLogChanged {
		err = ErrBehind
	}
	result := searchResult{end: e.checkpoint.end}
	for _, found := range e.entries {
		if found.hash == target.hash {
			result.locations = append(result.locations, found.location)
		}
	}
	return result, err
}
