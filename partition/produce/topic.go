package produce

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/partition/window"
)

// A topic is what the producer keeps of one that it has sent to.
type topic struct {
	name     string
	id       partition.UUID
	counts   *topicCounts
	maxBatch atomic.Int64
	hash     partition.KeyHash        // what partition.ByKey stands for
	keyed    atomic.Bool              // records without a key are refused
	queues   atomic.Pointer[[]*queue] // by partition; replaced when there are more
	sticky   atomic.Int32             // the partition for records without a key
}

// A directory finds topics by their names. It never changes.
type directory struct {
	all  map[string]*topic
	name string // of the newest one: most producers have no other, and to compare is quicker than to search
	one  *topic // nil: there is none

	stale *atomic.Bool // set when the topics must be refreshed before the next record is routed
}

func (d *directory) find(name string) *topic {
	if name == d.name {
		return d.one
	}
	return d.all[name]
}

// with returns a directory in which t has that name; nil: no topic has it.
func (d *directory) with(name string, t *topic) *directory {
	all := maps.Clone(d.all)
	if all == nil {
		all = make(map[string]*topic)
	}
	if all[name] = t; t == nil {
		delete(all, name)
	}
	return &directory{all, name, t, d.stale}
}

// moveOn makes another partition that of the records without a key, if it was
// this one: its batch has left or is full.
func (t *topic) moveOn(from partition.PartitionID) {
	next := (int(from) + 1) % len(*t.queues.Load())
	t.sticky.CompareAndSwap(int32(from), int32(next))
}

// largest returns the size of the largest record that the topic takes.
func (t *topic) largest() int { return int(t.maxBatch.Load()) - log.BatchOverhead }

// route returns the queue that a record goes to.
func (p *Producer) route(ctx context.Context, rec *Record, wait topicWait) (*queue, error) {
	t := p.current().find(rec.Topic)
	if t == nil || p.manual && int(rec.Partition) >= len(*t.queues.Load()) {
		var err error
		if t, err = p.lookUp(ctx, rec.Topic, wait); err != nil {
			return nil, &Error{Topic: rec.Topic, Partition: rec.Partition, Err: err}
		}
	}
	return p.pick(t, *t.queues.Load(), rec)
}

// pick chooses a record's queue among those of t.
func (p *Producer) pick(t *topic, queues []*queue, rec *Record) (*queue, error) {
	part := rec.Partition
	if !p.manual {
		chosen, ok := p.choose(t, rec.Key, len(queues))
		if !ok {
			chosen = partition.PartitionID(min(int(t.sticky.Load()), len(queues)-1)) // t may have grown since
		}
		part = chosen
	}
	if part < 0 || int(part) >= len(queues) {
		return nil, &Error{Topic: rec.Topic, Partition: part,
			Err: fmt.Errorf("%w: the topic has %d partitions", partition.UnknownPartition, len(queues))}
	}
	return queues[part], nil
}

// choose returns the partition of a key. False: the key does not decide.
func (p *Producer) choose(t *topic, key []byte, partitions int) (partition.PartitionID, bool) {
	if p.byKey {
		return t.hash.Partition(key, partitions)
	}
	return p.cfg.Partitioner.Partition(key, partitions)
}

// remember keeps what is known of a topic. A topic that is known by its id keeps
// its queues, and gets more if it has more partitions now: two for one partition would
// know no order. stale is the flag that the directory had before found was read.
func (p *Producer) remember(name string, found Topic, stale *atomic.Bool) (*topic, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed.Load() {
		return nil, ErrClosed
	}
	t := p.byID[found.ID]
	if t == nil {
		if found.Partitions < 1 {
			return nil, partition.UnknownTopic
		}
		t = p.newTopic(name, found)
		p.byID[found.ID] = t
	}
	t.update(p, found)
	delete(p.missing, name)
	next := p.topics.Load().with(name, t)
	if stale.Load() {
		next.stale = stale // found may be outdated, and a refresh since then has not covered t
	}
	p.topics.Store(next)
	return t, nil
}

// update applies newer metadata to t. The caller holds the producer's mu.
func (t *topic) update(p *Producer, found Topic) {
	t.keyed.Store(found.Keyed)
	t.maxBatch.Store(int64(cmp.Or(found.MaxBatchBytes, 1<<20)))
	t.extend(p, found.Partitions)
}

func (p *Producer) newTopic(name string, found Topic) *topic {
	t := &topic{name: name, id: found.ID, counts: p.cfg.Counts.topics.At(name, Other), hash: found.KeyHash}
	t.queues.Store(new([]*queue))
	t.sticky.Store(int32(p.cfg.First % uint32(found.Partitions)))
	return t
}

// extend makes the queues that are lacking; the caller holds the producer's mu.
func (t *topic) extend(p *Producer, partitions int) {
	have := *t.queues.Load()
	if partitions <= len(have) {
		return
	}
	queues := slices.Clone(have)
	for n := len(have); n < partitions; n++ {
		queues = append(queues, &queue{
			producer: p, topic: t, id: partition.ID{Topic: t.id, Partition: partition.PartitionID(n)},
			wake: make(chan struct{}, 1), pace: pace.New(p.cfg.BatchBytes, p.cfg.AttemptTimeout),
			window: window.New(p.cfg.draw()), waits: waits{producer: p.ctx},
		})
	}
	t.queues.Store(&queues)
}

// forget has the next record for a topic ask the cluster again: its leader says
// that there is no such topic, so there may be another of that name.
func (p *Producer) forget(t *topic) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if topics := p.topics.Load(); topics.find(t.name) == t {
		p.topics.Store(topics.with(t.name, nil))
	}
}
