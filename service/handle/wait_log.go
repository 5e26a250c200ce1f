package handle

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/logread"
)

const (
	// waitLogBatchBytes keeps batches small, because loading one job fetches its whole batch.
	waitLogBatchBytes = 32 << 10
	// replayTimeout must be below the TombstoneRetention in the settings of [topics.Wait].
	replayTimeout = 30 * time.Minute
)

var (
	errNoWaitLog      = errors.New("the wait topic does not exist, or lacks the partition")
	errBadWaitTopic   = errors.New("the wait topic must be compacted, without CompactAndDelete")
	errWaitLogChanged = errors.New("the wait topic was deleted")
	errWaitLogNoSpace = errors.New("a full disk has no space to create the wait topic's partition")
)

// A waitLog is one partition of a wait topic; see package backlog.
type waitLog struct {
	router   *cluster.Router
	producer *samsa.Producer
	topic    string
	id       partition.ID
	payloads *logread.ReadAhead
}

// newWaitLogProducer returns the producer for wait logs. It has no timeout, because a
// payload with an unknown outcome could not be deleted.
func newWaitLogProducer(client *samsa.Client) (*samsa.Producer, error) {
	return client.NewProducer(samsa.ProducerConfig{
		Partitioner: samsa.Manual, BatchBytes: waitLogBatchBytes, BufferBytes: maxBatchBytes, Compression: samsa.Snappy,
		DeliveryTimeout: 10 * 365 * 24 * time.Hour,
	})
}

// findWaitLog returns the wait log of a source partition.
func (w *waitLogOpener) findWaitLog(ctx context.Context, source samsa.TopicPartition) (*waitLog, error) {
	l := &waitLog{router: unexported.Router(w.client), producer: w.producer, topic: topics.WaitTopic(w.cfg.Group, source.Topic)}
	var err error
	l.id, err = l.router.ResolvePartition(ctx, l.topic, source.Partition)
	if errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition) {
		return nil, errNoWaitLog
	} else if err != nil {
		return nil, err
	}
	// Retention is zero for a Kafka topic whose configuration this client may not read.
	if t, _ := l.router.View.TopicByID(l.id.Topic); t.Config.Retention != 0 && (!t.Config.Compact || t.Config.CompactAndDelete) {
		return nil, errBadWaitTopic
	}
	l.payloads = logread.NewReadAhead(logread.Reader{Router: l.router, Topic: l.topic, ID: l.id})
	return l, nil
}

// createWaitLog is like findWaitLog, but creates the wait topic or adds partitions to it if necessary.
func (w *waitLogOpener) createWaitLog(ctx context.Context, source samsa.TopicPartition) (*waitLog, error) {
	if l, err := w.findWaitLog(ctx, source); !errors.Is(err, errNoWaitLog) {
		return l, err
	}
	router, name := unexported.Router(w.client), topics.WaitTopic(w.cfg.Group, source.Topic)
	t, err := router.Find(ctx, source.Topic)
	if err != nil {
		return nil, err
	}
	if _, exists := router.View.Topic(name); exists {
		err = w.client.AddPartitions(ctx, name, len(t.Partitions))
	} else {
		cfg := topics.Wait.Settings(name)
		cfg.Partitions = len(t.Partitions)
		err = router.TopicAdmin().EnsureSupporting(ctx, topics.Wait, cfg, source.Topic)
	}
	l, findErr := w.findWaitLog(ctx, source) // another member may have been faster
	if findErr != nil && err != nil {
		return nil, err
	}
	return l, findErr
}

func (l *waitLog) exists() bool {
	_, ok := l.router.View.TopicByID(l.id.Topic)
	return ok
}

// awaitsSpace reports whether the log's leader has no replica to serve, and its disk is full.
func (l *waitLog) awaitsSpace(ctx context.Context) bool {
	state, _ := l.router.View.State(l.id)
	if leader, _ := l.router.View.Broker(state.Leader); !leader.Full {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, waitLogOpenTimeout)
	defer cancel()
	resp, err := l.router.Info(ctx, state.Leader, partition.InfoRequest{ID: l.id})
	return err == nil && resp.Code == partition.NotLeader
}

// address sets the topic and partition of entries.
func (l *waitLog) address(entries []samsa.Record) {
	for i := range entries {
		entries[i].Topic, entries[i].Partition = l.topic, l.id.Partition
	}
}

// append writes entries, and returns the offset of each one, or -1 if it was not acknowledged.
func (l *waitLog) append(ctx context.Context, entries []samsa.Record) ([]samsa.Offset, error) {
	l.address(entries)
	return l.offsetsOf(l.producer.SendAll(ctx, entries))
}

// appendTogether is like append, but writes all entries in one batch. It returns no offsets if that fails.
func (l *waitLog) appendTogether(ctx context.Context, entries []samsa.Record) ([]samsa.Offset, error) {
	l.address(entries)
	return l.offsetsOf(l.producer.SendTogether(ctx, entries))
}

// offsetsOf converts the result of a send to that of append.
func (l *waitLog) offsetsOf(sent []samsa.Record, err error) ([]samsa.Offset, error) {
	offsets := make([]samsa.Offset, len(sent))
	for i, rec := range sent {
		if offsets[i] = rec.Offset; rec.Topic == "" {
			offsets[i] = -1
		}
	}
	if !l.exists() { // the entries may have gone to a new topic of the same name
		return offsets, errWaitLogChanged
	}
	return offsets, err
}

// end returns an offset above every entry that has been acknowledged so far. It takes a write to find
// one, because a deposed leader could report an outdated high watermark.
func (l *waitLog) end(ctx context.Context) (samsa.Offset, error) {
	offsets, err := l.append(ctx, backlog.ID{}.AppendTombstones(nil, math.MaxInt64, false)) // no job has this ID
	return offsets[0] + 1, err
}

// replay applies the entries below end to r. It returns the number of records that are not entries.
func (l *waitLog) replay(ctx context.Context, r *backlog.Replay, end samsa.Offset) (malformed int, err error) {
	ctx, cancel := context.WithTimeout(ctx, replayTimeout)
	defer cancel()
	_, info, err := l.router.LeaderInfo(ctx, l.topic, l.id.Partition)
	if err != nil {
		return 0, err
	}
	for rec, err := range l.router.Range(ctx, l.topic, l.id.Partition, info.Start, end) {
		switch {
		case err != nil:
			return 0, err
		case rec.TopicID != l.id.Topic:
			return 0, errWaitLogChanged
		case r.ApplyTimed(rec.Offset, rec.Timestamp, rec.Key, rec.Value, rec.Headers) != nil:
			malformed++
		}
	}
	return malformed, l.replayAgain(ctx, r, info.Start, end)
}

// replayMirror is like replay, but reads only the entries that a mirror lacks. f may be nil.
func (l *waitLog) replayMirror(ctx context.Context, f *followedLog, r *backlog.Replay, end samsa.Offset) (malformed int, err error) {
	start, ok := f.finish(ctx, end)
	if !ok {
		return l.replay(ctx, r, end)
	}
	f.mirror.MoveTo(r, start)
	return f.malformed, l.replayAgain(ctx, r, start, end)
}

// replayAgain makes the second pass of a replay of the entries in [start, end).
func (l *waitLog) replayAgain(ctx context.Context, r *backlog.Replay, start, end samsa.Offset) error {
	if from, to := backlog.SecondPass(r); max(from, start) < min(to, end) {
		for rec, err := range l.router.Range(ctx, l.topic, l.id.Partition, max(from, start), min(to, end)) {
			if err != nil {
				return err
			}
			backlog.Reapply(r, rec.Offset, rec.Key, rec.Value)
		}
	}
	return nil
}

// search applies the entries from an offset on to s.
func (l *waitLog) search(ctx context.Context, s *backlog.Search, from samsa.Offset) error {
	end, err := l.end(ctx)
	if err != nil {
		return err
	}
	_, info, err := l.router.LeaderInfo(ctx, l.topic, l.id.Partition)
	if err != nil {
		return err
	}
	for rec, err := range l.router.Range(ctx, l.topic, l.id.Partition, max(from, info.Start), end) {
		if err != nil {
			return err
		}
		s.Apply(rec.Offset, rec.Key, rec.Value, rec.Headers)
	}
	return nil
}

// maxBytesPerLoad is the size of the payloads after which waitLog.read returns.
const maxBytesPerLoad = 4 << 20

// read returns the payloads for the first jobs of a plan. A payload is nil if the log no longer has it.
func (l *waitLog) read(ctx context.Context, plan []*backlog.Job) (payloads []*backlog.Payload, err error) {
	offsets := make([]samsa.Offset, len(plan))
	for i, j := range plan {
		offsets[i] = j.At
	}
	for i, bytes := 0, 0; i < len(plan) && bytes < maxBytesPerLoad; i++ {
		rec, err := l.payloads.Read(ctx, offsets[i], func() []samsa.Offset { return offsets[i+1:] })
		if err != nil && !errors.Is(err, logread.ErrCompacted) {
			return payloads, err
		}
		payloads = append(payloads, nil)
		if p, err := backlog.ParsePayload(rec.Key, rec.Value); err == nil {
			payloads[i] = &p
			bytes += len(rec.Value)
		}
	}
	return payloads, nil
}
