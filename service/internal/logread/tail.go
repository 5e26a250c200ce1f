package logread

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/cluster/follow"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// unknownTombstoneRetention is assumed if the client may not see the topic's settings, as on Kafka. No topic
// that a service creates has a shorter one.
const unknownTombstoneRetention = time.Hour

// ErrLogChanged means that a [Tail] must resume before it reads on.
var ErrLogChanged = errors.New("the topic has changed during the request; try again")

// A Tail updates a summary of a compacted partition on demand. It starts over whenever a [follow.Cursor] finds that
// the summary may differ from the log. It is not safe for concurrent use.
type Tail struct {
	Router    *cluster.Router
	Topic     string
	ID        partition.ID  // with a zero topic ID, a recreated topic is no error
	Latest    bool          // the leader must confirm its epoch; see [cluster.Router.LatestInfo]
	Recheck   bool          // each Resume fetches the last batch again, and so detects a disk that was rolled back
	Timeout   time.Duration // of Resume and of each fetch, or 0
	MaxMissed log.Offset    // the number of missed tombstones that the caller tolerates while the leader stays

	cursor    follow.Cursor
	rewound   bool
	missed    log.Offset    // an upper bound of the tombstones missed
	maxEpoch  log.Epoch     // of the source and its batches
	metadata  follow.Source // according to the client, which may lag behind the leader
	stable    log.Offset    // at the last Resume
	resumedAt time.Time
}

// Position returns the partition, and the next offset to read.
func (t *Tail) Position() Position { return Position{cmp.Or(t.cursor.Source.ID, t.ID), t.cursor.Next} }

// Rewind makes the next [Tail.Resume] start over.
func (t *Tail) Rewind() { t.rewound = true }

// SeekBack makes a tail that has just caught up repeat the records from an offset on.
func (t *Tail) SeekBack(offset log.Offset) { t.cursor.Restart(offset) }

// HighWatermark is an end for [Tail.Update]. Unlike the stable offset, it includes the open transactions.
func HighWatermark(info partition.InfoResponse) log.Offset { return info.HighWatermark }

// Update resumes, and reads up to the given end of the log. It calls discard whenever it starts over. After an
// error, the next call continues where this one has stopped.
func (t *Tail) Update(ctx context.Context, end func(partition.InfoResponse) log.Offset, discard func(), visit func(*log.Record)) (partition.InfoResponse, error) {
	for {
		info, continues, err := t.Resume(ctx)
		if err != nil {
			return info, err
		}
		if !continues {
			discard()
		}
		if err := t.Read(ctx, end(info), visit); !errors.Is(err, ErrLogChanged) {
			return info, err
		}
	}
}

// Resume must precede each series of reads. If continues is false, the tail has moved to the start of the log,
// and the caller must discard its summary.
func (t *Tail) Resume(ctx context.Context) (info partition.InfoResponse, continues bool, err error) {
	ctx, cancel := t.limit(ctx)
	defer cancel()
	if info, err = t.findSource(ctx); err != nil {
		return info, false, err
	}
	c := &t.cursor
	bounds := partition.ReadAnswer{Start: info.Start, HighWatermark: info.HighWatermark}
	continues = c.HasRead && !t.rewound && (t.missed == 0 || c.Confirmed) && !c.HasDiverged(c.Next, bounds, nil)
	if continues && (t.Recheck || !c.Confirmed) {
		l := Reader{Router: t.Router, Topic: t.Topic, ID: c.Source.ID}
		last, err := l.batchAt(ctx, c.Next-1)
		if err != nil && !errors.Is(err, partition.OutOfRange) {
			return info, false, err
		}
		continues = err == nil && !c.HasDiverged(c.Next-1, bounds, []log.Batch{last})
		c.Confirmed = true
	}
	if !continues {
		c.Restart(info.Start)
		t.rewound = false
		t.missed = 0
	}
	return info, continues, nil
}

// findSource points the cursor at the current leader, and returns the offsets of its log.
func (t *Tail) findSource(ctx context.Context) (partition.InfoResponse, error) {
	request := t.Router.LeaderInfo
	if t.Latest {
		request = t.Router.LatestInfo
	}
	t.resumedAt = time.Now()
	t.metadata = t.Router.Source(t.Topic, t.ID.Partition)
	id, info, err := request(ctx, t.Topic, t.ID.Partition)
	switch {
	case err != nil:
		return info, err
	case t.Router.Source(t.Topic, t.ID.Partition) != t.metadata:
		return t.findSource(ctx)
	case t.ID.Topic != (partition.UUID{}) && id != t.ID:
		return info, partition.TopicDeleted
	}
	t.stable = info.Stable()
	if source := (follow.Source{Cluster: t.metadata.Cluster, ID: id, Epoch: info.Epoch}); source != t.cursor.Source {
		t.cursor.SetSource(source)
		t.maxEpoch = info.Epoch
	}
	return info, nil
}

// Read visits the unread records below end, which the log must have had at the time of Resume. It waits for the
// transactions that are open among them.
func (t *Tail) Read(ctx context.Context, end log.Offset, visit func(*log.Record)) error {
	isFirst := !t.cursor.HasRead
	for t.cursor.Next < end {
		if err := t.readOneFetch(ctx, end, visit); err != nil {
			return err
		}
		if t.rewound && !isFirst { // a first read goes on, because another one would be no faster
			return ErrLogChanged
		}
	}
	if end >= t.stable {
		t.cursor.CaughtUp(t.resumedAt)
	}
	return nil
}

func (t *Tail) readOneFetch(ctx context.Context, end log.Offset, visit func(*log.Record)) error {
	ctx, cancel := t.limit(ctx)
	defer cancel()
	c, sentAt := &t.cursor, time.Now()
	a, batches, err := cluster.Scanner{Router: t.Router}.Fetch(ctx, t.Topic, c.Source.ID, c.Next, ScanBytes)
	metadata := t.Router.Source(t.Topic, t.ID.Partition)
	if metadata != t.metadata && metadata == c.Source {
		t.metadata = metadata
		return ctx.Err() // the log is the same, but stale metadata may have misdirected this fetch
	}
	knownEpoch := t.maxEpoch
	for _, b := range batches {
		t.maxEpoch = max(t.maxEpoch, b.Epoch())
	}
	if t.maxEpoch > knownEpoch || metadata != t.metadata || errors.Is(err, partition.OutOfRange) {
		c.Interrupt()
		return cmp.Or(ctx.Err(), ErrLogChanged)
	} else if err != nil {
		return err
	}
	cfg, _ := t.Router.TopicConfig(t.Topic)
	if cfg.MaxBatchBytes == 0 {
		cfg.TombstoneRetention = unknownTombstoneRetention
	}
	suspect := c.GapsAreSuspect(time.Now(), a, cfg.TombstoneRetention)
	skipped, err := c.Advance(sentAt, a, batches, end, func(rec *log.Record, _ log.Epoch) { visit(rec) })
	if suspect {
		t.missed += skipped
	}
	if t.missed > t.MaxMissed {
		t.Rewind()
	}
	return cmp.Or(err, ctx.Err())
}

func (t *Tail) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if t.Timeout == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, t.Timeout)
}
