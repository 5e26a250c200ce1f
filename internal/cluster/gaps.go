package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A restore leaves a gap in each partition: a billion offsets without records, covered by a few empty
// batches. Nothing records where gaps are. But a range in which one matters consists mostly of the
// gap, so reading one batch from its middle finds it.
const (
	// MinGap is the size below which gaps are not searched for, and count as records.
	MinGap = 100_000

	maxGapMisses = 2  // reads without a result, which is what a search costs if there is no gap
	maxGapProbes = 32 // all reads
)

// An offsetRange is the half-open interval [from, to).
type offsetRange struct{ from, to log.Offset }

func (o offsetRange) size() log.Offset { return max(o.to-o.from, 0) }

// isGap reports whether a batch covers offsets that a restore has left unused.
func isGap(b log.Batch) bool { return b.Count() == 0 && b.Next()-b.First() >= MinGap }

// findGaps returns the sorted gaps within a range of stable offsets. It may miss those that are
// small in comparison to the records around them, and returns what it has found if a read fails.
func (gc GapClient) findGaps(ctx context.Context, topic string, id partition.ID, within offsetRange) (gaps []offsetRange) {
	unknown := []offsetRange{within} // sorted by size
	for misses := 0; misses < maxGapMisses && misses+len(gaps) < maxGapProbes; {
		largest := unknown[len(unknown)-1]
		if largest.size() < MinGap {
			break
		}
		batches, err := gc.router.FetchBatches(ctx, topic, id, largest.from+largest.size()/2, 1)
		if err != nil || len(batches) == 0 {
			break
		}
		b := batches[0]
		if isGap(b) {
			gaps = append(gaps, offsetRange{max(b.First(), largest.from), min(b.Next(), largest.to)})
		} else {
			misses++
		}
		unknown = append(unknown[:len(unknown)-1], offsetRange{largest.from, min(b.First(), largest.to)}, offsetRange{b.Next(), largest.to})
		slices.SortFunc(unknown, func(a, b offsetRange) int { return cmp.Compare(a.size(), b.size()) })
	}
	slices.SortFunc(gaps, func(a, b offsetRange) int { return cmp.Compare(a.from, b.from) })
	return gaps
}

// OffsetsInGaps returns how many of the stable offsets in [from, to) are known to lie in gaps.
func (gc GapClient) OffsetsInGaps(ctx context.Context, t partition.Topic, p partition.PartitionID, from, to log.Offset) log.Offset {
	return offsetsFrom(from, gc.findGaps(ctx, t.Config.Name, partition.ID{Topic: t.ID, Partition: p}, offsetRange{from, to}))
}

// offsetsFrom counts the offsets of ranges that are at least from.
func offsetsFrom(from log.Offset, ranges []offsetRange) (n log.Offset) {
	for _, o := range ranges {
		n += offsetRange{max(o.from, from), o.to}.size()
	}
	return n
}

// A Backlog is the part of a partition that a group has not read.
type Backlog struct {
	From   log.Offset // the group's position
	Stable log.Offset
	End    log.Offset // the high watermark

	// Visible is the leader's InfoResponse.Next for From, or 0 if that is unknown.
	Visible log.Offset
	// ExpectEmpty is set if the backlog may begin with offsets without records that the leader does not skip.
	ExpectEmpty bool
}

// GroupPosition returns the offset from which a group will read a partition. committed is -1 if it has
// no commit there, and startTime is [group.Info.StartTime]. If the leader does not respond, the position
// is too low at worst.
func (gc GapClient) GroupPosition(ctx context.Context, id partition.ID, committed log.Offset, startTime int64) log.Offset {
	st, _ := gc.router.View.State(id)
	if committed >= 0 || startTime == 0 || st.Leader == partition.NoBroker {
		return max(committed, 0)
	}
	resp, err := gc.router.FindTime(ctx, st.Leader, partition.FindTimeRequest{ID: id, Time: startTime})
	if err != nil || resp.Code != partition.OK {
		return 0
	}
	return resp.Offset
}

// Lag estimates the number of records in a backlog. It leaves out the offsets before the first record
// if there is a sign of them: a gap, a marker, an aborted batch, or b.ExpectEmpty. inGaps counts those
// that it leaves out after that record. All offsets from the stable one on count, because they cannot
// be read yet. If reads fail, the lag is too high at worst.
func (gc GapClient) Lag(ctx context.Context, t partition.Topic, p partition.PartitionID, b Backlog) (lag, inGaps log.Offset) {
	from := max(b.From, b.Visible)
	gaps := gc.findGaps(ctx, t.Config.Name, partition.ID{Topic: t.ID, Partition: p}, offsetRange{from, b.Stable})
	for _, gap := range gaps {
		if gap.from == from {
			from = gap.to
		}
	}
	// The leader's search is bounded, so it may have stopped early if it has skipped more than a marker.
	if from < b.Stable && (b.ExpectEmpty || len(gaps) > 0 || b.Visible > b.From+1) {
		from = gc.nextRecordOffset(ctx, t.Config.Name, p, from, b.Stable)
	}
	inGaps = offsetsFrom(from, gaps)
	return max(b.End-from-inGaps, 0), inGaps
}

// nextRecordOffset returns the first offset in [from, end) that has a record, or end. If the
// partition cannot be read, it returns from.
func (gc GapClient) nextRecordOffset(ctx context.Context, topic string, p partition.PartitionID, from, end log.Offset) log.Offset {
	for rec, err := range gc.router.Range(ctx, topic, p, from, end) {
		if err != nil {
			return from
		}
		return rec.Offset
	}
	return end
}
