package local

import (
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// A timestampPolicy holds a topic's settings for record timestamps. It is immutable.
type timestampPolicy struct {
	logAppendTime bool
	limits        partition.TimestampLimits
}

// UsesLogAppendTime reports whether [Replica.Produce] gives records the time that is passed to it.
// It may be called from any goroutine.
func (r *Replica) UsesLogAppendTime() bool { return r.timestampPolicy.Load().logAppendTime }

// checkTimestamps returns OK if the timestamps of a well-formed batch are within the topic's limits. If the
// broker's clock is in doubt, they may agree with any of the times that could be right.
func (r *Replica) checkTimestamps(ctx context.Context, b log.Batch, now time.Time) partition.Code {
	machine := r.host.WallClock().Machine(now)
	code := r.checkTimestampsAt(ctx, b, machine)
	if code == partition.OK {
		return partition.OK
	}
	t := r.host.Timeline(now)
	others := []time.Time{t.Wall}
	if t.UntilTrusted() > 0 {
		others = append(others, t.Trusted)
	}
	for _, later := range []time.Time{t.Latest, t.WithoutRecentSteps()} {
		if b.MaxTimestamp() >= later.Add(-partition.MaxAhead).UnixMilli() { // it may be years ahead, and must not admit all times before it
			others = append(others, later)
		}
	}
	for _, other := range others {
		if other.Sub(machine).Abs() > retention.ClockTolerance && r.checkTimestampsAt(ctx, b, other) == partition.OK {
			return partition.OK
		}
	}
	return code
}

func (r *Replica) checkTimestampsAt(ctx context.Context, b log.Batch, now time.Time) partition.Code {
	limits := r.timestampPolicy.Load().limits
	earliest, latest := limits.Range(now)
	if b.MaxTimestamp() > latest {
		return partition.InvalidTimestamp
	}
	if limits.Age <= 0 {
		return partition.OK // the usual case, which needs no further pass over the records
	}
	switch tooOld, err := r.Log.HasTimestampBefore(ctx, b, earliest); {
	case err != nil:
		return partition.OutOfResources // the records are valid, so the wait for memory has failed
	case tooOld:
		return partition.TimestampTooOld
	}
	return partition.OK
}

// appendWithTimestamps is like [Replica.Append], but applies LogAppendTime. If the topic has that
// setting, appendTime is the records' timestamp in the log, which for a duplicate is that of the
// earlier attempt. Otherwise it is 0.
func (r *Replica) appendWithTimestamps(now time.Time, p *Producer) (at Appended, appendTime int64, err error) {
	if !r.UsesLogAppendTime() {
		at, err = r.appendFor(p, p.Batch)
		return at, 0, err
	}
	appendTime = r.host.WallClock().Corrected(now).UnixMilli()
	if at, err = r.appendFor(p, p.Batch.WithAppendTime(appendTime)); at.Known {
		appendTime, _ = r.Log.TimestampOfOriginal(p.Batch)
	}
	return at, appendTime, err
}
