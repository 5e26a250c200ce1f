// Package retention decides when a replica rolls, expires and compacts its segments. It does no
// I/O and reads no clock.
//
// Producers choose the timestamps of records, so timestamps cannot say how long a record has been
// stored. Each replica therefore keeps [Arrivals], which bound the arrival time of its records from
// above. A missing or lost bound can delay a deletion, but never brings one forward.
package retention

import (
	"cmp"
	"math"
	"time"

	"github.com/samsalog/samsa/partition"
)

// Interval is how often a broker records arrivals and applies retention and compaction.
const Interval = 10 * time.Second

// Never is the duration of a limit that does not apply.
const Never time.Duration = math.MaxInt64

// compactionGrace is the Policy.Grace of a compacted topic with unlimited retention.
const compactionGrace = 7 * 24 * time.Hour

// A Policy holds the limits that follow from a topic's configuration.
type Policy struct {
	Age   time.Duration // age at which a record expires
	Bytes int64         // size limit per partition; 0 means no limit

	RollAfter time.Duration // time from a segment's first arrival until the segment is closed
	SaveEvery time.Duration // minimum time between two writes of the arrivals file
	Grace     time.Duration // how long records written by an earlier release are exempt from the limits

	MinLag       time.Duration // how long a new record is exempt from compaction
	CompactAfter time.Duration // time from a record's arrival until a compaction must cover it
	TombstoneAge time.Duration // how long a tombstone survives after its first compaction
	MergeWithin  time.Duration // compaction merges only segments that end in the same period of this length
}

// PolicyOf returns the policy of a topic.
func PolicyOf(t partition.TopicConfig) Policy {
	p := Policy{Age: Never, RollAfter: Never, CompactAfter: Never, MergeWithin: Never, Grace: orNever(t.Retention)}
	if !t.Compact || t.CompactAndDelete {
		p.Age, p.Bytes = orNever(t.Retention), max(t.RetentionBytes, 0)
	}
	if p.Age != Never {
		slack := max(p.Age/10, time.Minute)
		p.RollAfter, p.MergeWithin = rollAfter(slack), slack/10
	}
	if t.Compact {
		p.setCompaction(t)
	}
	p.RollAfter = min(p.RollAfter, orNever(t.SegmentAge))
	p.SaveEvery = min(p.RollAfter/4, p.CompactAfter/20, time.Hour)
	return p
}

func (p *Policy) setCompaction(t partition.TopicConfig) {
	p.MinLag = max(t.MinCompactionLag, 0)
	p.TombstoneAge = orNever(cmp.Or(t.TombstoneRetention, partition.DefaultTombstoneRetention))
	switch {
	case t.MaxCompactionLag != 0:
		p.Grace = 0 // the user has configured the compaction schedule explicitly
	case p.Grace == Never:
		p.Grace = compactionGrace
	}
	if t.MaxCompactionLag < 0 {
		return
	}
	slack := min(partition.DefaultMaxCompactionLag, Never-p.MinLag)
	if t.MaxCompactionLag > 0 {
		slack = t.MaxCompactionLag - p.MinLag
	}
	// A tenth of the slack is left for the compaction itself.
	p.CompactAfter = p.MinLag + max(slack-slack/10-3*Interval, 0)
	if p.MinLag > 0 { // a segment is compactable only once its newest record is old enough
		p.RollAfter = min(p.RollAfter, rollAfter(slack))
	}
}

// rollAfter returns the age at which to close segments so that no record outlives its limit by
// more than slack. A record waits for the newest one in the leader's segment, and on a follower's
// disk also for the newest one in the follower's segment, so each may span a third of the slack.
// The first arrival is recorded up to one Interval late, and half an Interval absorbs timer jitter.
func rollAfter(slack time.Duration) time.Duration {
	return max((slack/3).Truncate(Interval)-Interval-Interval/2, 0)
}

func orNever(d time.Duration) time.Duration {
	if d <= 0 {
		return Never
	}
	return d
}
