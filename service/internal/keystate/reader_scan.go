package keystate

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/internal/logread"
)

// partitionScans gives a [Reader] the offset of each key, where the brokers have no index. It reads a partition
// only when a key of it is requested. It is safe for concurrent use.
type partitionScans struct {
	cache *Cache // holds no values

	mu          sync.Mutex // guards the fields below
	byPartition map[samsa.PartitionID]*partitionScan
	closed      bool
}

// A partitionScan has the offsets of the keys in a partition.
type partitionScan struct {
	refs    atomic.Int32 // of the running reads, and of partitionScans.byPartition
	started atomic.Int64 // the number of updates

	lock      chan struct{} // guards the fields below
	tail      logread.Tail
	store     *Store
	completed int64 // the number of the latest successful update
}

func newPartitionScans() *partitionScans {
	return &partitionScans{cache: NewCache(func() int { return 0 }), byPartition: make(map[samsa.PartitionID]*partitionScan)}
}

func (s *partitionScans) keys() int64 {
	keys, _, _ := s.cache.counts()
	return keys
}

func (s *partitionScans) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, scan := range s.byPartition {
		scan.release()
	}
	clear(s.byPartition)
}

// read returns the latest record of a key, unless that is a tombstone.
func (s *partitionScans) read(ctx context.Context, b *Binding, p samsa.PartitionID, key string) (samsa.Record, error) {
	scan, err := s.acquire(b, p)
	if err != nil {
		return samsa.Record{}, err
	}
	defer scan.release()
	// Compaction removes a record only for a later one. If the scan finds none, that was a tombstone, and is gone too.
	var removed location
	for {
		at, err := scan.locate(ctx, partition.ID{Topic: b.state.ID, Partition: p}, key)
		if err != nil || at.offset < 0 || at == removed {
			return samsa.Record{}, err
		}
		if rec, err := b.fetch(ctx, p, key, at.offset); !errors.Is(err, ErrStale) {
			return rec, err
		}
		removed = at
	}
}

func (s *partitionScans) acquire(b *Binding, p samsa.PartitionID) (*partitionScan, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, samsa.ErrClosed
	}
	if s.byPartition[p] == nil {
		tail := logread.Tail{Router: b.router, Topic: b.State, Latest: true}
		s.byPartition[p] = &partitionScan{lock: make(chan struct{}, 1), tail: tail, store: s.cache.NewStore()}
		s.byPartition[p].refs.Add(1)
	}
	s.byPartition[p].refs.Add(1)
	return s.byPartition[p], nil
}

func (s *partitionScan) release() {
	if s.refs.Add(-1) == 0 {
		s.store.Close() // or its keys would still count toward the limit of the process
	}
}

// A location is the offset of a key's value according to a store. It is -1 if the key has none.
type location struct {
	store  *Store
	offset samsa.Offset
}

// locate reads the committed records of the partition, and returns the location of a key.
func (s *partitionScan) locate(ctx context.Context, id partition.ID, key string) (location, error) {
	earlier := s.started.Load()
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
	case <-ctx.Done():
		return location{}, context.Cause(ctx)
	}
	if s.completed <= earlier || s.tail.ID != id { // concurrent reads share an update that began after all of them
		number := s.started.Add(1)
		s.completed = 0 // a failure may leave the store incomplete
		s.tail.ID = id
		s.tail.MaxMissed = log.Offset(s.store.keys / 8) // a deleted key only wastes memory; see partitionScans.read
		end := func(info partition.InfoResponse) log.Offset { return s.tail.Router.CommittedEnd(ctx, id, info) }
		if _, err := s.tail.Update(ctx, end, s.discard, s.apply); err != nil {
			return location{}, err
		}
		s.completed = number
	}
	if rec, isAbsent := s.store.Get(key); !isAbsent {
		return location{s.store, rec.Offset}, nil
	}
	return location{s.store, -1}, nil
}

func (s *partitionScan) discard() {
	s.store.Close()
	s.store = s.store.cache.NewStore()
}

func (s *partitionScan) apply(rec *log.Record) {
	if !IsReserved(string(rec.Key)) {
		s.store.Apply(time.Time{}, samsa.Record{Key: rec.Key, Value: rec.Value[:0], Offset: rec.Offset}) // a nil value stays nil
	}
}
