package page

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/gaps"
)

// A span is what a search has still to read of a partition: the records from low up to, but not
// including, high.
type span struct {
	partition samsa.PartitionID
	low, high samsa.Offset
}

// A search finds records in some partitions of a topic, newest first or oldest first. It reads the
// partitions in turn, in steps that grow.
type search struct {
	topic  *samsa.Topic
	key    []byte       // empty: any
	text   []byte       // in the value; empty: any
	oldest bool         // oldest first
	most   int          // records to find
	first  samsa.Offset // size of the first step
	stuck  bool         // the time was too short for the first step

	spans []span
	found [][]samsa.Record // by span, in the order of the search
}

// firstStep is the number of offsets that the first step reads, unless the link is slow. It is at least
// search.most, so that a search without key and text needs one step. lastStep limits the time that is
// lost if a step does not end.
const (
	firstStep = 64
	lastStep  = 16 << 10
)

// run searches until it has found enough, has read everything, or ctx has ended. Afterwards spans say
// what is left to read.
func (s *search) run(ctx context.Context) ([]samsa.Record, error) {
	s.found = make([][]samsa.Record, len(s.spans))
	s.stuck = true
	total := 0
	for step := s.first; total < s.most; step = min(2*step, lastStep) {
		read := false
		for i := range s.spans {
			if s.spans[i].low >= s.spans[i].high || len(s.found[i]) >= s.most {
				continue
			}
			n, err := s.step(ctx, i, step)
			if err != nil && ctx.Err() == nil {
				return nil, err
			}
			if ctx.Err() != nil { // show what there is
				read = false
				break
			}
			read, s.stuck = true, false
			total += n
		}
		if !read {
			break
		}
	}
	return s.merge(), nil
}

// step reads the next offsets of a span, and returns how many records it has found. If it fails, the
// span stays as it is.
func (s *search) step(ctx context.Context, i int, size samsa.Offset) (int, error) {
	left := &s.spans[i]
	from, to := max(left.low, left.high-size), left.high
	if s.oldest {
		from, to = left.low, min(left.high, left.low+size)
	}
	var found []samsa.Record
	full, empty := false, true
	part := s.topic.Partition(left.partition)
	for rec, err := range part.Range(ctx, from, to) {
		if errors.Is(err, samsa.ErrOutOfRange) {
			return 0, s.expired(ctx, left)
		}
		if err != nil {
			return 0, err
		}
		empty = false
		if !s.wants(rec) {
			continue
		}
		found = append(found, rec)
		if full = full || len(found) > s.most; !full {
			continue
		}
		if s.oldest {
			break
		}
		found = slices.Delete(found, 0, 1) // the newest ones stay
	}
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	switch {
	case s.oldest && full:
		left.low = found[len(found)-1].Offset + 1
	case s.oldest:
		left.low = to
	case full:
		left.high = found[0].Offset
	default:
		left.high = from
	}
	if !s.oldest {
		slices.Reverse(found)
	}
	s.found[i] = append(s.found[i], found...)
	if empty {
		s.skipGap(ctx, left)
	}
	return len(found), nil
}

// skipGap moves a span past offsets that have no record. It stops at an error, which the next step
// meets again.
func (s *search) skipGap(ctx context.Context, left *span) {
	first := func(from, to samsa.Offset) (samsa.Offset, error) {
		for rec, err := range s.topic.Partition(left.partition).Range(ctx, from, to) {
			return max(from, rec.Offset), err
		}
		return to, nil
	}
	if s.oldest {
		left.low, _ = first(left.low, left.high)
		return
	}
	left.high, _ = gaps.SkipBack(left.low, left.high, func(from, to samsa.Offset) (bool, error) {
		at, err := first(from, to)
		return at < to, err
	})
}

// expired leaves out the records that have been deleted since the search began.
func (s *search) expired(ctx context.Context, left *span) error {
	info, err := s.topic.Partition(left.partition).Info(ctx)
	if err != nil {
		return err
	}
	if info.Start <= left.low { // the leader has lost the newest ones
		left.high = min(left.high, max(info.HighWatermark, left.low))
		return nil
	}
	left.low = min(info.Start, left.high)
	return nil
}

func (s *search) wants(rec samsa.Record) bool {
	return (len(s.key) == 0 || bytes.Equal(s.key, rec.Key)) && bytes.Contains(rec.Value, s.text)
}

// merge returns the first records of all partitions by time. Those of a partition stay in their
// order. The rest goes back to the spans.
func (s *search) merge() []samsa.Record {
	var all []samsa.Record
	for len(all) < s.most {
		next := -1
		for i, found := range s.found {
			if len(found) > 0 && (next < 0 || s.before(found[0], s.found[next][0])) {
				next = i
			}
		}
		if next < 0 {
			return all
		}
		all = append(all, s.found[next][0])
		s.found[next] = s.found[next][1:]
	}
	for i, found := range s.found {
		switch {
		case len(found) == 0:
		case s.oldest:
			s.spans[i].low = found[0].Offset
		default:
			s.spans[i].high = found[0].Offset + 1
		}
	}
	return all
}

func (s *search) before(a, b samsa.Record) bool {
	if s.oldest {
		return a.Time.Before(b.Time)
	}
	return a.Time.After(b.Time)
}

// left returns how many offsets are left to read.
func (s *search) left() (n samsa.Offset) {
	for _, left := range s.spans {
		n += max(0, left.high-left.low)
	}
	return n
}
