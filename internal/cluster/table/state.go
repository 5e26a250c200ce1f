package table

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/cluster/follow"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// unknownTombstoneRetention is assumed if the client may not see the topic's settings, as on Kafka.
const unknownTombstoneRetention = time.Minute

// errRetry means that a response was of no use, and that the request is repeated after a backoff.
var errRetry = errors.New("retry")

// A state is the working copy of a table, with the cursors that maintain it. It does no I/O, and is
// not safe for concurrent use.
type state struct {
	decode    func(*consume.Record) Value
	cluster   partition.UUID
	topic     partition.UUID // zero while the topic does not exist
	config    partition.TopicConfig
	placement placement
	cursors   []*cursor // indexed by partition

	versions map[string]*version // for each key, a list with the latest record in each partition
	dirty    map[string]struct{} // the keys that have changed since the last flush; nil before the first
	prune    bool                // some versions may be obsolete
	lastMark int
	sequence int64 // the number of records applied

	lastHeaders []log.Header   // of the latest payload
	decoding    consume.Record // the argument of decode, reused to save an allocation

	// misplaced is the first tombstone outside its key's partition that has deleted a value in that one.
	misplaced *origin
	// ambiguous is the first tombstone that was taken for a cleanup, but may have been a deletion.
	ambiguous *origin
	// sweepAbandoned means that a tombstone may have expired unread during a sweep. That can repeat indefinitely.
	sweepAbandoned bool
}

func newState(decode func(*consume.Record) Value) *state {
	return &state{decode: decode, versions: make(map[string]*version)}
}

// setTopic applies the topic's current metadata, which is zero if the topic does not exist.
// counts is its entry in [partition.Image.PartitionCounts].
func (s *state) setTopic(cluster partition.UUID, t partition.Topic, counts []int32) {
	if t.ID != s.topic || cluster != s.cluster {
		s.cluster, s.topic, s.cursors, s.prune = cluster, t.ID, nil, true
	}
	if counts != nil || len(t.Partitions) != len(s.cursors) { // Apache Kafka sends no counts
		s.prune = s.prune || !slices.Equal(counts, s.placement.counts)
		s.placement = placement{t.Config.KeyHash, len(t.Partitions), counts}
	}
	s.config = t.Config
	if s.config.MaxBatchBytes == 0 {
		s.config.TombstoneRetention = unknownTombstoneRetention
	}
	if len(t.Partitions) <= len(s.cursors) {
		return
	}
	// Keys move to the new partitions. Their earlier records must be known before the later ones
	// are published.
	for _, c := range s.cursors {
		c.beginRebuild()
	}
	for n := len(s.cursors); n < len(t.Partitions); n++ {
		c := new(cursor)
		c.SetSource(follow.Source{Cluster: cluster, ID: partition.ID{Topic: t.ID, Partition: partition.PartitionID(n)}, Epoch: log.NoEpoch})
		s.reload(c, 0)
		s.cursors = append(s.cursors, c)
	}
}

// isCurrent reports whether c belongs to the current topic and cluster.
func (s *state) isCurrent(c *cursor) bool {
	return int(c.Source.ID.Partition) < len(s.cursors) && s.cursors[c.Source.ID.Partition] == c
}

// reload makes the partition's versions obsolete, and reads it again from start.
func (s *state) reload(c *cursor, start log.Offset) {
	s.lastMark++
	c.mark, c.minMark, s.prune = s.lastMark, s.lastMark, true
	c.start = start
	c.Restart(start)
	c.rebuilding, c.suspect, c.sweeping = true, false, false
	c.dropTarget()
}

// handleResponse applies the response to a request from nextRequest. Its code is OK or OutOfRange.
func (s *state) handleResponse(now time.Time, r request, a partition.ReadAnswer, batches []log.Batch) error {
	c := r.cursor
	switch {
	case c.HasDiverged(r.from, a, batches), !c.Confirmed && a.Code == partition.OK && a.Start < c.start:
		s.reload(c, a.Start)
		c.epoch = r.epoch
		return nil
	case a.Code != partition.OK || r.from < c.Next && len(batches) == 0:
		return errRetry
	}
	c.Confirmed, c.epoch = true, r.epoch
	maySetTarget := r.round == c.round
	if a.Start > c.start {
		c.start, s.prune = a.Start, true
		c.beginRebuild()
	}
	if err := s.applyBatches(now, r, a, batches); err != nil {
		return err
	}
	if c.targetAt.IsZero() && maySetTarget {
		c.target, c.targetAt = a.Stable(), r.sentAt
	}
	if !c.targetAt.IsZero() && c.Next >= c.target {
		s.caughtUp(c)
	}
	s.endSweepIfComplete(c)
	return nil
}

// applyBatches applies the records from the cursor's position on, and checks for gaps between them.
func (s *state) applyBatches(now time.Time, r request, a partition.ReadAnswer, batches []log.Batch) error {
	c := r.cursor
	suspect := c.GapsAreSuspect(now, a, s.config.TombstoneRetention)
	if suspect {
		c.beginRebuild() // also withhold the records before a possible gap
	}
	rec := consume.Record{Topic: s.config.Name, TopicID: s.topic, Partition: c.Source.ID.Partition}
	skipped, err := c.Advance(r.sentAt, a, batches, math.MaxInt64, func(record *log.Record, epoch log.Epoch) {
		rec.Record, rec.Epoch = *record, epoch
		s.apply(c, &rec)
	})
	if suspect && skipped > 0 {
		s.sweepAbandoned = s.sweepAbandoned || c.sweeping
		c.suspectMissedTombstone()
	}
	return err
}

// caughtUp starts a pending sweep, or ends the rebuild, when the cursor has reached its target.
func (s *state) caughtUp(c *cursor) {
	c.CaughtUp(c.targetAt)
	c.targetAt = time.Time{}
	if c.suspect {
		s.lastMark++
		c.mark, c.suspect = s.lastMark, false
		c.sweeping, c.sweepPosition, c.sweepEnd = true, c.start, c.Next
	}
	c.rebuilding = c.sweeping
}

// handleSweepResponse applies the successful response to a request from nextSweepRequest. It gives
// the current mark to the versions whose records still exist.
func (s *state) handleSweepResponse(r request, batches []log.Batch) error {
	c := r.cursor
	if !c.sweeping || r.mark != c.mark {
		return nil
	}
	for _, b := range batches {
		for rec, err := range b.Records() {
			if err != nil {
				return err
			}
			v := s.versions[string(rec.Key)].in(c.Source.ID.Partition)
			switch {
			case v == nil || v.mark < c.minMark || rec.Offset >= c.sweepEnd:
			case rec.Offset == v.offset:
				v.mark = c.mark
			case rec.Offset > v.offset: // an earlier leader had removed this tombstone already
				v.mark = c.minMark
			}
		}
		c.sweepPosition = b.Next()
	}
	s.endSweepIfComplete(c)
	return nil
}

// endSweepIfComplete makes the versions that a complete sweep has not found obsolete. A later record
// may be the reason for that, so the rebuild continues to the current end of the log.
func (s *state) endSweepIfComplete(c *cursor) {
	if c.sweeping && max(c.sweepPosition, c.start) >= c.sweepEnd {
		c.sweeping, c.minMark, s.prune = false, c.mark, true
		c.dropTarget()
	}
}
