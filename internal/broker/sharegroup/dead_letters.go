package sharegroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/partition/topics/deadletter"
)

const (
	deadLetterTimeout    = 30 * time.Second // of one batch
	deadLetterBatchBytes = 512 << 10        // the last dead letter may exceed it
	minDeadLetterBackoff = 100 * time.Millisecond
	maxDeadLetterBackoff = time.Minute

	// The dead letter of a larger record would be refused, and hold up those behind it.
	maxCopiedBytes   = topics.HandlerBatchBytes - 2*deadLetterBatchBytes
	maxCopiedHeaders = log.MaxHeaders - 16

	// maxScannedOffsets is the distance between two dead letters beyond which the second one gets its own read.
	maxScannedOffsets = 1000
)

type writerKey struct {
	term  context.Context
	group string
}

// A deadLetterWriter stores the pending dead letters of a group (rule S6), and ends when there are none. Storing one
// twice is harmless, because its key in the compacted topic is the same.
type deadLetterWriter struct {
	*Server
	writerKey
	notified bool // there may be more since the current round began; guarded by Server.mu
}

func (s *Server) startDeadLetterWriter(term context.Context, group string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key := writerKey{term, group}
	if w := s.writers[key]; w != nil {
		w.notified = true
		return
	}
	if s.writers == nil {
		s.writers = make(map[writerKey]*deadLetterWriter)
	}
	s.writers[key] = &deadLetterWriter{Server: s, writerKey: key}
	s.goroutines.Go(s.writers[key].run)
}

func (w *deadLetterWriter) run() {
	backoff, lastLogged := minDeadLetterBackoff, ""
	for {
		stored, err := w.round()
		if w.stopUnlessNeeded(stored || err != nil) {
			return
		}
		if stored || err == nil {
			backoff = minDeadLetterBackoff
			continue
		}
		if backoff > time.Second && err.Error() != lastLogged { // a shorter failure is that of a failover
			level := slog.LevelWarn
			if code, ok := errors.AsType[partition.Code](err); ok && !code.Retriable() {
				level = slog.LevelError
			}
			w.Logger.Log(w.term, level, "dead letters not written; their records stay unfinished", "group", w.group, "error", err)
			lastLogged = err.Error()
		}
		sleep.For(w.term, backoff)
		backoff = min(2*backoff, maxDeadLetterBackoff)
	}
}

func (w *deadLetterWriter) stopUnlessNeeded(hasWork bool) (stopped bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if stopped = w.term.Err() != nil || !hasWork && !w.notified; stopped {
		delete(w.writers, w.writerKey)
	}
	w.notified = false
	return stopped
}

// round stores one batch of dead letters for each partition that has any.
func (w *deadLetterWriter) round() (stored bool, err error) {
	c := w.newCall(w.group, 0)
	var ids []partition.ID
	c.apply(func(g *share.Group) { ids = g.DeadLetterPartitions() })
	for _, id := range ids {
		var pending []share.DeadLetter
		c.step(func(_ time.Time, g *share.Group) bool {
			pending = g.DeadLetters(id)
			return true // after a failover, an uncommitted rejection could be followed by an acceptance
		})
		if !c.commit(w.term) || len(pending) == 0 {
			continue
		}
		n, storeErr := w.store(id, pending)
		if err = cmp.Or(err, storeErr); storeErr == nil {
			stored = c.apply(func(g *share.Group) { g.FinishDeadLetters(id, pending[:n]) })
		}
	}
	return stored, cmp.Or(err, c.code.Err())
}

// store stores the first n of the pending dead letters.
func (w *deadLetterWriter) store(id partition.ID, pending []share.DeadLetter) (n int, err error) {
	ctx, cancel := context.WithTimeout(w.term, deadLetterTimeout)
	defer cancel()
	if w.topicName(id) == "" {
		if err := w.Router.Sync(ctx); err != nil {
			return 0, err
		}
	}
	var batch log.Builder
	source, n := w.topicName(id), len(pending)
	if source != "" {
		if n, err = w.readLetters(ctx, source, id, pending, &batch); err != nil {
			return 0, err
		}
	}
	attrs := []any{"group", w.group, "topic", source, "partition", id.Partition, "first_offset", pending[0].Offset, "last_offset", pending[n-1].Offset}
	if batch.Count() > 0 {
		if err := w.append(ctx, source, batch.Build()); err != nil {
			return 0, err
		}
		w.Logger.Error("records became dead letters", append(attrs, "records", batch.Count(), "remedy", "see samsa dead list "+w.group)...)
	}
	if missing := n - batch.Count(); missing > 0 {
		w.Logger.Warn("failed records were deleted before they became dead letters", append(attrs, "records", missing)...)
	}
	return n, nil
}

// readLetters appends the dead letters of the first n pending records to batch, except those that the log no longer has.
func (w *deadLetterWriter) readLetters(ctx context.Context, topic string, id partition.ID, pending []share.DeadLetter, batch *log.Builder) (n int, err error) {
	for n = 1; n < len(pending) && pending[n].Offset-pending[n-1].Offset <= maxScannedOffsets; {
		n++
	}
	_, info, err := w.Router.LeaderInfo(ctx, topic, id.Partition)
	from, to := max(pending[0].Offset, info.Start), min(pending[n-1].Offset+1, info.End)
	if err != nil || from >= to {
		return n, err
	}
	i := 0
	for rec, err := range (cluster.Scanner{Router: w.Router, Uncommitted: true}).Range(ctx, topic, id.Partition, from, to) {
		if err != nil || rec.TopicID != id.Topic {
			return n, err
		}
		for pending[i].Offset < rec.Offset {
			i++
		}
		if pending[i].Offset == rec.Offset {
			key, value, headers := newLetter(topic, id.Partition, rec.Record, pending[i]).Encode(w.group)
			if batch.Append(time.Now().UnixMilli(), key, value, headers); batch.Size() >= deadLetterBatchBytes {
				return i + 1, nil
			}
		}
	}
	return n, nil
}

func newLetter(topic string, p partition.PartitionID, rec log.Record, failed share.DeadLetter) *deadletter.Letter {
	l := &deadletter.Letter{
		Topic: topic, Partition: p, Offset: rec.Offset, Time: time.UnixMilli(rec.Timestamp), Key: rec.Key, Value: rec.Value, Headers: rec.Headers,
		Attempts: failed.Deliveries, Reason: deadletter.ReasonRejected, Error: "a worker has rejected the record",
	}
	if failed.Failure == share.OutOfDeliveries {
		l.Reason, l.Error = deadletter.ReasonDeliveries, "each delivery was released, or not acknowledged in time"
	}
	l.Variant = deadletter.VariantOf(l.Fingerprint()) // an earlier topic of that name may have a dead letter at this offset
	if log.RecordSize(rec.Key, rec.Value, rec.Headers) > maxCopiedBytes || len(rec.Headers) > maxCopiedHeaders {
		l.Key, l.Value, l.Headers = nil, []byte{}, nil
		l.Error += "; it is too large for a dead letter, so read it from its topic"
	}
	return l
}

// append writes a batch to the group's dead-letter topic. It never writes to a topic of that name in which an
// application has stored records.
func (w *deadLetterWriter) append(ctx context.Context, source string, batch log.Batch) error {
	name := topics.DeadLetterTopic(w.group)
	cfg := topics.DeadLetters.Settings(name)
	if err := w.Router.TopicAdmin().EnsureSupporting(ctx, topics.DeadLetters, cfg, source); err != nil && !errors.Is(err, partition.TopicExists) {
		return err
	}
	t, err := w.Router.Find(ctx, name)
	if err != nil {
		return err
	}
	adopted, err := w.Router.TopicAdmin().Adopt(ctx, name)
	if err != nil {
		return err
	}
	if !adopted {
		return fmt.Errorf("%w: topic %q has records, and is not a dead-letter topic; delete it, or make it compacted with a MaxBatchBytes of %d",
			partition.TopicExists, name, cfg.MaxBatchBytes)
	}
	req := partition.ProduceRequest{ID: partition.ID{Topic: t.ID}, Acks: partition.AcksAll, TimeoutMs: int32(deadLetterTimeout.Milliseconds())}
	resp, err := w.Router.Produce(ctx, req, batch)
	if err = cmp.Or(err, resp.Code.Err()); err != nil {
		return fmt.Errorf("topic %q: %w", name, err)
	}
	return nil
}
