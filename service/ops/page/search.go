package page

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/gaps"
	"github.com/samsalog/samsa/service/jobs"
)

// An offsetRange is the range [low, high) that a search has yet to read in one partition.
type offsetRange struct {
	partition samsa.PartitionID
	low, high samsa.Offset
}

// A recordSearch finds records in some partitions of a topic, either newest first or oldest first.
// It reads the partitions round-robin, in chunks of increasing size.
type recordSearch struct {
	topic                   *samsa.Topic
	key                     []byte         // exact key to match; empty matches any
	keyIndex                *gaps.KeyIndex // of key; nil unless an index can serve it
	valueSubstring          []byte         // substring of the value; empty matches any
	oldestFirst             bool
	limit                   int          // maximum number of results
	initialChunkOffsets     samsa.Offset // number of offsets in the first chunk
	timedOutWithoutProgress bool         // the search timed out before reading a single chunk

	ranges         []offsetRange
	matchesByRange [][]samsa.Record // matches for each range, in search order
}

// defaultSearchChunkOffsets is the number of offsets in the first chunk, unless an earlier request
// timed out. It is at least maxSearchResults, so an unfiltered search needs only one chunk.
// maxSearchChunkOffsets limits the work that is wasted when reading a chunk times out.
const (
	defaultSearchChunkOffsets = 64
	maxSearchChunkOffsets     = 16 << 10
)

// run searches until it has found enough records, has read everything, or ctx is done. Afterwards
// s.ranges holds the offsets that remain to be searched.
func (s *recordSearch) run(ctx context.Context) ([]samsa.Record, error) {
	s.matchesByRange = make([][]samsa.Record, len(s.ranges))
	var total atomic.Int64
	for i := range s.ranges {
		total.Add(int64(s.searchKeyIndex(ctx, i)))
	}
	s.timedOutWithoutProgress = total.Load() == 0
	for step := s.initialChunkOffsets; int(total.Load()) < s.limit; step = min(2*step, maxSearchChunkOffsets) {
		var read atomic.Bool
		err := parallel.Do(ctx, parallel.Numbers[int](len(s.ranges)), func(ctx context.Context, i int) error {
			if s.ranges[i].low >= s.ranges[i].high || len(s.matchesByRange[i]) >= s.limit {
				return nil
			}
			n, err := s.searchNextChunk(ctx, i, step)
			total.Add(int64(n))
			if err == nil && ctx.Err() == nil {
				read.Store(true)
			}
			return err
		})
		if err != nil && ctx.Err() == nil {
			return nil, err
		}
		if read.Load() {
			s.timedOutWithoutProgress = false
		}
		if !read.Load() || ctx.Err() != nil { // after a timeout, return the partial results
			break
		}
	}
	return s.mergeMatchesByTime(), nil //nolint:nilerr // a timeout yields partial results
}

// searchKeyIndex searches as much of range i as the index can serve, and returns the number of
// matches. It looks for one match beyond the limit, at which the next page begins.
func (s *recordSearch) searchKeyIndex(ctx context.Context, i int) int {
	collect := func(rec samsa.Record) bool {
		if s.matches(rec) {
			s.matchesByRange[i] = append(s.matchesByRange[i], rec)
		}
		return len(s.matchesByRange[i]) <= s.limit
	}
	rng := &s.ranges[i]
	if s.oldestFirst {
		rng.low, _ = s.keyIndex.Forward(ctx, rng.partition, rng.low, rng.high, collect)
	} else {
		rng.high, _ = s.keyIndex.Backward(ctx, rng.partition, rng.low, rng.high, collect)
	}
	return len(s.matchesByRange[i])
}

// searchNextChunk reads the next size offsets of range i and returns the number of matches. If it
// fails, the range is unchanged.
func (s *recordSearch) searchNextChunk(ctx context.Context, i int, size samsa.Offset) (int, error) {
	rng := &s.ranges[i]
	from, to := max(rng.low, rng.high-size), rng.high
	if s.oldestFirst {
		from, to = rng.low, min(rng.high, rng.low+size)
	}
	var found []samsa.Record
	full, empty := false, true
	part := s.topic.Partition(rng.partition)
	for rec, err := range part.Range(ctx, from, to) {
		if errors.Is(err, samsa.ErrOutOfRange) {
			return 0, s.clampRangeToLog(ctx, rng)
		}
		if err != nil {
			return 0, err
		}
		empty = false
		if !s.matches(rec) {
			continue
		}
		found = append(found, rec)
		if full = full || len(found) > s.limit; !full {
			continue
		}
		if s.oldestFirst {
			break
		}
		found = slices.Delete(found, 0, 1) // keep the newest matches
	}
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	switch {
	case s.oldestFirst && full:
		rng.low = found[len(found)-1].Offset + 1
	case s.oldestFirst:
		rng.low = to
	case full:
		rng.high = found[0].Offset
	default:
		rng.high = from
	}
	if !s.oldestFirst {
		slices.Reverse(found)
	}
	s.matchesByRange[i] = append(s.matchesByRange[i], found...)
	if empty {
		s.skipEmptyOffsets(ctx, rng)
	}
	return len(found), nil
}

// skipEmptyOffsets shrinks a range past offsets that have no records. It stops at an error, which
// the next searchNextChunk call will encounter again.
func (s *recordSearch) skipEmptyOffsets(ctx context.Context, rng *offsetRange) {
	first := func(from, to samsa.Offset) (samsa.Offset, error) {
		for rec, err := range s.topic.Partition(rng.partition).Range(ctx, from, to) {
			return max(from, rec.Offset), err
		}
		return to, nil
	}
	if s.oldestFirst {
		rng.low, _ = first(rng.low, rng.high)
		return
	}
	rng.high, _ = gaps.SkipEmptyOffsetsBackward(rng.low, rng.high, func(from, to samsa.Offset) (bool, error) {
		at, err := first(from, to)
		return at < to, err
	})
}

// clampRangeToLog shrinks a range to exclude the records that have been deleted since the search
// began.
func (s *recordSearch) clampRangeToLog(ctx context.Context, rng *offsetRange) error {
	info, err := s.topic.Partition(rng.partition).Info(ctx)
	if err != nil {
		return err
	}
	if info.Start <= rng.low { // the start is intact, so the end of the log was truncated
		rng.high = min(rng.high, max(info.Stable, rng.low))
		return nil
	}
	rng.low = min(info.Start, rng.high)
	return nil
}

func (s *recordSearch) matches(rec samsa.Record) bool {
	event, rec := jobs.Explain(nil, rec) // the visitor searches the text that the page shows
	return (len(s.key) == 0 || bytes.Equal(s.key, rec.Key)) &&
		(containsText(rec.Value, s.valueSubstring) || containsText([]byte(event), s.valueSubstring))
}

// containsText reports whether value contains text, which the visitor may have copied from its display. That
// has escapes, and a browser pastes line breaks and no-break spaces as plain spaces.
func containsText(value, text []byte) bool {
	if bytes.Contains(value, text) {
		return true
	}
	isPlain := !slices.ContainsFunc(value, func(b byte) bool { return b < ' ' || b > '~' })
	if isPlain || !bytes.ContainsAny(text, ` \`) {
		return false
	}
	pasted := func(shown string) string {
		return strings.ReplaceAll(strings.ReplaceAll(shown, "\n", " "), "\u00a0", " ")
	}
	wanted := pasted(string(text))
	return strings.Contains(pasted(escapeLine(value)), wanted) || strings.Contains(pasted(escapeMultiline(value)), wanted)
}

// mergeMatchesByTime merges the matches of all partitions by timestamp, preserving the order within
// each partition, and returns up to s.limit of them. The offsets of the surplus matches are
// returned to their ranges.
func (s *recordSearch) mergeMatchesByTime() []samsa.Record {
	var all []samsa.Record
	for len(all) < s.limit {
		next := -1
		for i, found := range s.matchesByRange {
			if len(found) > 0 && (next < 0 || s.sortsBefore(found[0], s.matchesByRange[next][0])) {
				next = i
			}
		}
		if next < 0 {
			return all
		}
		all = append(all, s.matchesByRange[next][0])
		s.matchesByRange[next] = s.matchesByRange[next][1:]
	}
	for i, found := range s.matchesByRange {
		switch {
		case len(found) == 0:
		case s.oldestFirst:
			s.ranges[i].low = found[0].Offset
		default:
			s.ranges[i].high = found[0].Offset + 1
		}
	}
	return all
}

func (s *recordSearch) sortsBefore(a, b samsa.Record) bool {
	if s.oldestFirst {
		return a.Time.Before(b.Time)
	}
	return a.Time.After(b.Time)
}

// remainingOffsets returns the number of offsets that have not been searched yet.
func (s *recordSearch) remainingOffsets() (n samsa.Offset) {
	for _, rng := range s.ranges {
		n += max(0, rng.high-rng.low)
	}
	return n
}
