package remote

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

// waitBatchBytes keeps the batches of a wait topic small, because handlers fetch a whole one to load a
// single record.
const waitBatchBytes = 32 << 10

// A waitTopicCopy moves the waiting and scheduled records of one group in one topic. Their entries
// contain offsets and topic IDs, so they are rewritten instead of copied. Each call of Copy writes all
// of them again, and its commit invalidates those of earlier calls.
type waitTopicCopy struct {
	topic          *topicCopy
	name           string
	source, target partition.Topic // target is zero until it exists
	owner          uint64
	logs           []waitLogCopy // by partition of the topic
}

type waitLogCopy struct {
	*window.Transfer
	entries offsetRange // in the source
}

// planWaitTopic reads a group's wait topic. It returns nil if there is nothing to move.
func planWaitTopic(ctx context.Context, t *topicCopy, g *groupCopy) (*waitTopicCopy, error) {
	w := &waitTopicCopy{topic: t, name: topics.WaitTopic(g.name, t.name), owner: max(rand.Uint64(), 1), logs: make([]waitLogCopy, len(g.positions))}
	var exists bool
	if w.source, exists = t.from.View.Topic(w.name); !exists || g.store != nil {
		for _, pos := range g.positions {
			if c := window.ParseCommit(pos).Checkpoint; c != nil && c.Waiting+c.Scheduled > 0 {
				return nil, fmt.Errorf("its waiting records are in topic %q, which the source client cannot see; "+
					"grant access to it or, if it was deleted, run the handlers once", w.name)
			}
		}
		return nil, nil
	}
	var err error
	if w.target, err = t.to.Find(ctx, w.name); err != nil && !errors.Is(err, partition.UnknownTopic) {
		return nil, fmt.Errorf("target cluster: %w", err)
	}
	if c := w.target.Config; w.targetExists() && configsAreKnown(c) && deletesRecords(c) {
		return nil, fmt.Errorf("its wait topic %q in the target cluster would delete waiting records; delete it, and Copy creates it", w.name)
	}
	for i, pos := range g.positions {
		if err := w.scan(ctx, partition.PartitionID(i), pos); err != nil {
			return nil, fmt.Errorf("topic %q: %w", w.name, err)
		}
	}
	return w, nil
}

func (w *waitTopicCopy) targetExists() bool { return len(w.target.Partitions) > 0 }

func (w *waitTopicCopy) scan(ctx context.Context, p partition.PartitionID, pos samsa.Position) error {
	t, l := w.topic, &w.logs[p]
	_, start, _, err := t.from.Bounds(ctx, t.name, p)
	if err != nil {
		return err
	}
	l.Transfer = window.NewTransfer(pos, t.source.ID, w.source.ID, start)
	if int(p) >= len(w.source.Partitions) { // handlers add partitions only when they need them
		return nil
	}
	if _, l.entries.start, l.entries.end, err = t.from.Bounds(ctx, w.name, p); err != nil {
		return err
	}
	for rec, err := range t.from.Range(ctx, w.name, p, l.entries.start, l.entries.end) {
		if err != nil {
			return err
		}
		l.Apply(rec.Offset, rec.Key, rec.Value, rec.Headers)
	}
	return nil
}

// visitOffsets passes every source offset of a partition that must be translated to visit.
func (w *waitTopicCopy) visitOffsets(p int, visit func(log.Offset) log.Offset) {
	w.logs[p].Position(window.Destination{InCopy: visit})
	for offset := range w.logs[p].Originals() {
		visit(offset)
		visit(offset + 1)
	}
}

func (w *waitTopicCopy) destination(p *partitionCopy) window.Destination {
	return window.Destination{TopicID: w.topic.target.ID, WaitTopicID: w.target.ID, Owner: w.owner, InCopy: p.offsets.translate}
}

// checkOriginals returns an error if the copy of the topic lacks the original of a waiting record. Such
// a record would have no offset in the target.
func (w *waitTopicCopy) checkOriginals() error {
	missing := 0
	for _, p := range w.topic.partitions {
		for offset := range w.logs[p.id].Originals() {
			if p.offsets.translate(offset) == p.offsets.translate(offset+1) {
				missing++
			}
		}
	}
	if missing > 0 {
		return fmt.Errorf("%d of its waiting records have been removed from the topic, and cannot be moved; run its handlers in the source "+
			"until they are finished or, to give them up, delete topic %q and run the handlers once", missing, w.name)
	}
	return nil
}

// prepareTarget creates the wait topic in the target, or adds the partitions that it lacks.
func (w *waitTopicCopy) prepareTarget(ctx context.Context, to *samsa.Client) (err error) {
	switch want := len(w.logs); {
	case !w.targetExists():
		cfg := handlerTopicConfig(w.source.Config)
		cfg.Partitions, cfg.Compact, cfg.Retention, cfg.RetentionBytes = want, true, 0, 0
		cfg = w.topic.to.TopicAdmin().FollowSources(cfg, w.topic.to.TopicAdmin().ReplicationSources(w.topic.name))
		if w.topic.mustCreate {
			cfg.Replicas, cfg.MinISR = w.topic.target.Config.Replicas, w.topic.target.Config.MinISR
			cfg = cfg.WithKeyHashOf(w.topic.target.Config)
		}
		err = w.topic.to.TopicAdmin().CreateUserTopic(ctx, cfg)
	case len(w.target.Partitions) < want:
		err = to.AddPartitions(ctx, w.name, want)
	}
	if err == nil {
		w.target, err = w.topic.to.Find(ctx, w.name)
	}
	return err
}

// copyJobs writes the waiting records to the target. The topic's records must have been copied.
func (w *waitTopicCopy) copyJobs(ctx context.Context, to *samsa.Client) error {
	if err := w.checkOriginals(); err != nil { // some may have expired since the scan
		return err
	}
	producer, err := to.NewProducer(samsa.ProducerConfig{
		Partitioner: samsa.Manual, Compression: samsa.Snappy, BatchBytes: waitBatchBytes, BufferBytes: max(w.source.Config.MaxBatchBytes, topics.HandlerBatchBytes),
	})
	if err != nil {
		return err
	}
	err = w.topic.forEachPartition(ctx, func(p *partitionCopy, ctx context.Context) error { return w.copyLog(ctx, producer, p) })
	return errors.Join(err, producer.Close())
}

func (w *waitTopicCopy) copyLog(ctx context.Context, producer *samsa.Producer, p *partitionCopy) error {
	l, dest := w.logs[p.id], w.destination(p)
	send := func(entries []samsa.Record) ([]samsa.Record, error) {
		for i := range entries {
			entries[i].Topic, entries[i].Partition = w.name, p.id
		}
		return producer.SendAll(ctx, entries)
	}
	var payloads []samsa.Record
	var sourceOffsets []log.Offset // of payloads
	bytes, remaining := 0, 0
	for range l.Originals() {
		remaining++
	}
	for rec, err := range w.topic.from.Range(ctx, w.name, p.id, l.entries.start, l.entries.end) {
		if err != nil {
			return err
		}
		entry, ok := l.Payload(dest, rec.Offset, rec.Key, rec.Value)
		if !ok {
			continue
		}
		payloads, sourceOffsets = append(payloads, entry), append(sourceOffsets, rec.Offset)
		if bytes, remaining = bytes+len(entry.Value), remaining-1; bytes < copyBatchBytes && remaining > 0 {
			continue
		}
		sent, err := send(payloads)
		if err != nil {
			return err
		}
		var states []samsa.Record
		for i, copied := range sent {
			if entry, ok := l.State(dest, sourceOffsets[i], copied.Offset); ok {
				states = append(states, entry)
			}
		}
		if _, err := send(states); err != nil {
			return err
		}
		payloads, sourceOffsets, bytes = nil, nil, 0
	}
	if remaining > 0 {
		return errors.New("waiting records were finished or damaged during the copy; stop all groups, and call Copy again")
	}
	return nil
}
