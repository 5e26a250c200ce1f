package keystate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/logread"
)

// ErrStale means that a store no longer matches its topic, and must be loaded again.
var ErrStale = errors.New("the state topic has lost records, or was changed by another writer")

// Load returns a new store for a partition. The caller must have fetched the group's commit for that
// partition of the input: the former owner's last transaction is then decided, or can only abort. The
// producer must have the Manual partitioner.
//
// The end of the partition is found with a write, because a deposed leader could report an outdated one.
// Counting or reading up to there waits for all open transactions, behind which committed values may lie (V1).
func (b *Binding) Load(ctx context.Context, producer *samsa.Producer, cache *Cache, p samsa.PartitionID) (*Store, error) {
	if retention := b.state.Config.TombstoneRetention; retention > 0 && !b.Indexed { // a slower scan could read a value and miss its tombstone
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, retention)
		defer cancel()
	}
	barrier, err := producer.Send(ctx, samsa.Record{Topic: b.State, Partition: p, Key: []byte(barrierKey)})
	if err != nil {
		return nil, err
	}
	if b.Indexed {
		counted, err := b.lookUp(ctx, p, cluster.KeyQuery{MinOffset: barrier.Offset + 1, CountKeys: true})
		if err != nil {
			return nil, err
		}
		return cache.newIndexedStore(barrier.Offset, counted.LiveKeys), nil
	}
	s, now := cache.NewStore(), time.Now()
	if err := b.scan(ctx, b.state, p, barrier.Offset+1, func(rec samsa.Record) { s.Apply(now, rec) }); err != nil {
		s.Close()
		return nil, err
	}
	s.finishLoad()
	return s, nil
}

// scan visits the committed records of a partition below end, or all of them if end is -1.
func (b *Binding) scan(ctx context.Context, t partition.Topic, p samsa.PartitionID, end samsa.Offset, visit func(samsa.Record)) error {
	return b.scanWhile(ctx, t, p, end, func(rec samsa.Record) bool {
		visit(rec)
		return true
	})
}

// scanWhile is like scan, but stops once visit returns false.
func (b *Binding) scanWhile(ctx context.Context, t partition.Topic, p samsa.PartitionID, end samsa.Offset, visit func(samsa.Record) bool) error {
	part := b.client.Topic(t.Config.Name).Partition(p)
	start, _, err := part.Bounds(ctx)
	if err != nil {
		return err
	}
	for rec, err := range part.Range(ctx, start, end) {
		if err != nil {
			return err
		}
		if !visit(rec) {
			break
		}
	}
	if _, exists := b.router.View.TopicByID(t.ID); !exists { // the records may be those of a new topic with its name
		return fmt.Errorf("topic %q: %w", t.Config.Name, samsa.ErrUnknownTopic)
	}
	return nil
}

// Read returns the latest record of a key that [Store.Get] did not have in memory. s is the store of partition
// p. If a lookup is needed, upcoming is called for the keys that the caller will read next, which share it.
func (b *Binding) Read(ctx context.Context, s *Store, p samsa.PartitionID, key string, upcoming func() []string) (samsa.Record, error) {
	if s.index == nil {
		return b.readAtOffset(ctx, s, p, key)
	}
	rec, m := s.getOrAddMiss(key)
	if m == nil {
		return rec, nil
	}
	select {
	case <-ctx.Done():
		return samsa.Record{}, ctx.Err()
	case <-m.resolved:
	case s.index.lookupLock <- struct{}{}:
		if !chans.IsClosed(m.resolved) {
			b.resolveMisses(ctx, s, p, upcoming())
		}
		<-s.index.lookupLock
	}
	return m.record, m.err
}

// resolveMisses runs one lookup for all misses of a store. The caller must hold its lookupLock.
func (b *Binding) resolveMisses(ctx context.Context, s *Store, p samsa.PartitionID, upcoming []string) {
	upcoming = slices.DeleteFunc(upcoming, func(key string) bool { return b.Home([]byte(key)) != p })
	misses, minOffset := s.beginLookup(upcoming)
	query := cluster.KeyQuery{Keys: make([][]byte, len(misses)), MinOffset: minOffset}
	for i, m := range misses {
		query.Keys[i] = []byte(m.key)
	}
	result, err := b.lookUp(ctx, p, query)
	if err != nil {
		s.failLookup(misses, err)
		return
	}
	recs := make([]samsa.Record, len(misses))
	for i, found := range result.Records {
		recs[i] = b.recordOf(p, query.Keys[i], found)
	}
	s.completeLookup(misses, recs)
}

func (b *Binding) lookUp(ctx context.Context, p samsa.PartitionID, q cluster.KeyQuery) (cluster.KeyResult, error) {
	result, err := b.router.Keys().LookUp(ctx, b.State, partition.ID{Topic: b.state.ID, Partition: p}, q)
	if errors.Is(err, samsa.ErrOutOfRange) {
		err = fmt.Errorf("%w: %w", ErrStale, err)
	}
	return result, err
}

// recordOf copies the record of a key out of a response (V6). The result has no Key if there is no record.
func (b *Binding) recordOf(p samsa.PartitionID, key []byte, found log.Record) samsa.Record {
	if found.Offset < 0 {
		return samsa.Record{Offset: -1}
	}
	rec := samsa.Record{
		Topic: b.State, Partition: p, Offset: found.Offset, Time: time.UnixMilli(found.Timestamp),
		Key: key, Value: found.Value, Headers: found.Headers,
	}
	window.CopyRecordData(&rec)
	return rec
}

// HasReceipt reports whether a dead letter has been handled recently (V5). The arguments are like those of
// [Binding.Read].
func (b *Binding) HasReceipt(ctx context.Context, s *Store, p samsa.PartitionID, id string, upcoming func() []string) (bool, error) {
	if s.index == nil {
		return s.remembersReceipt(id), nil
	}
	rec, err := b.Read(ctx, s, p, receiptPrefix+id, upcoming)
	return rec.Key != nil, err
}

// readAtOffset is [Binding.Read] for a store without an index.
func (b *Binding) readAtOffset(ctx context.Context, s *Store, p samsa.PartitionID, key string) (samsa.Record, error) {
	rec, ok := s.Get(key)
	if ok {
		return rec, nil
	}
	rec, err := b.fetch(ctx, p, key, rec.Offset)
	if err == nil {
		s.Fill(rec)
	}
	return rec, err
}

// fetch reads the record of a key at an offset. It fails with [ErrStale] if that is no longer there.
func (b *Binding) fetch(ctx context.Context, p samsa.PartitionID, key string, at samsa.Offset) (samsa.Record, error) {
	l := logread.Reader{Router: b.router, Topic: b.State, ID: partition.ID{Topic: b.state.ID, Partition: p}}
	var found samsa.Record
	err := l.VisitAt(ctx, []samsa.Offset{at}, 1, func(rec *log.Record) { found = b.recordOf(p, rec.Key, *rec) })
	if errors.Is(err, samsa.ErrOutOfRange) || err == nil && (found.Key == nil || string(found.Key) != key) {
		return samsa.Record{}, ErrStale
	}
	return found, err
}
