package keystate

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
)

// maxScanIdleTime is the time after which a scan starts over. Compaction may have removed tombstones that it has
// not read, and their keys would take memory forever.
const maxScanIdleTime = partition.DefaultTombstoneRetention

// partitionScans gives a [Reader] the offset of each key, where the brokers have no index. It reads a partition
// only when a key of it is requested. It is safe for concurrent use.
type partitionScans struct {
	cache *Cache // holds no values

	mu          sync.Mutex // guards the fields below, and is held while a record is applied
	byPartition map[samsa.PartitionID]*partitionScan
	closed      bool
}

// A partitionScan has the offsets of the keys in the log of one leader. Another leader may lack records, or still
// have a value whose tombstone the scan has missed.
type partitionScan struct {
	cluster, topic partition.UUID
	epoch          samsa.Epoch
	usedAt         time.Time
	store          *Store

	lock chan struct{} // guards next
	next samsa.Offset
}

// errScanOutdated means that the log or its scan has changed during a read, which must start again.
var errScanOutdated = errors.New("the scan is outdated")

func newPartitionScans() *partitionScans {
	return &partitionScans{cache: NewCache(func() int { return 0 }), byPartition: make(map[samsa.PartitionID]*partitionScan)}
}

func (s *partitionScans) keys() int64 {
	keys, _, _ := s.cache.counts()
	return keys
}

func (s *partitionScans) dropAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, scan := range s.byPartition {
		scan.store.Close()
		delete(s.byPartition, p)
	}
}

func (s *partitionScans) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.dropAll()
}

// read returns the latest record of a key, unless that is a tombstone.
func (s *partitionScans) read(ctx context.Context, b *Binding, p samsa.PartitionID, key string) (samsa.Record, error) {
	// Compaction removes a record only for a later one. If the scan finds none, that was a tombstone, and is gone too.
	var removed location
	for {
		at, err := s.locate(ctx, b, p, key)
		switch {
		case errors.Is(err, errScanOutdated):
			continue
		case err != nil || at.offset < 0 || at == removed:
			return samsa.Record{}, err
		}
		if rec, err := b.fetch(ctx, p, key, at.offset); !errors.Is(err, ErrStale) {
			return rec, err
		}
		removed = at
	}
}

// A location is the offset of a key's value according to a scan. It is -1 if the key has none.
type location struct {
	scan   *partitionScan
	offset samsa.Offset
}

// locate reads a partition up to its high watermark, and returns the location of a key.
func (s *partitionScans) locate(ctx context.Context, b *Binding, p samsa.PartitionID, key string) (location, error) {
	clusterID := b.router.View.Cluster()
	id, info, err := b.router.LatestInfo(ctx, b.State, p)
	if err != nil {
		return location{}, err
	}
	if id.Topic != b.state.ID {
		return location{}, partition.TopicDeleted
	}
	scan, err := s.scanOf(clusterID, id, info.Epoch, time.Now())
	if err != nil {
		return location{}, err
	}
	if err := s.advance(ctx, b, p, scan, info); err != nil {
		return location{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPartition[p] != scan {
		return location{}, errScanOutdated
	}
	if rec, isAbsent := scan.store.Get(key); !isAbsent {
		return location{scan, rec.Offset}, nil
	}
	return location{scan, -1}, nil
}

// scanOf returns the scan for a leader of a partition, and drops one that is outdated.
func (s *partitionScans) scanOf(clusterID partition.UUID, id partition.ID, epoch samsa.Epoch, now time.Time) (*partitionScan, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, samsa.ErrClosed
	}
	scan := s.byPartition[id.Partition]
	if scan != nil && (scan.cluster != clusterID || scan.topic != id.Topic || scan.epoch != epoch || now.Sub(scan.usedAt) > maxScanIdleTime) {
		scan.store.Close()
		scan = nil
	}
	if scan == nil {
		scan = &partitionScan{cluster: clusterID, topic: id.Topic, epoch: epoch, store: s.cache.NewStore(), lock: make(chan struct{}, 1)}
		s.byPartition[id.Partition] = scan
	}
	scan.usedAt = now
	return scan, nil
}

// advance continues a scan up to the high watermark. After an error, it keeps its progress.
func (s *partitionScans) advance(ctx context.Context, b *Binding, p samsa.PartitionID, scan *partitionScan, info partition.InfoResponse) error {
	select {
	case scan.lock <- struct{}{}:
		defer func() { <-scan.lock }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if scan.next = max(scan.next, info.Start); scan.next >= info.HighWatermark {
		return nil
	}
	for rec, err := range b.router.Range(ctx, b.State, p, scan.next, info.HighWatermark) {
		if errors.Is(err, samsa.ErrOutOfRange) { // the log has changed since info
			return errScanOutdated
		} else if err != nil {
			return err
		}
		if !s.apply(p, scan, rec.Key, rec.Value != nil, rec.Offset) {
			return errScanOutdated
		}
		scan.next = rec.Offset + 1
	}
	scan.next = info.HighWatermark
	return nil
}

// apply adds a record to a scan. It reports false if the scan has been dropped.
func (s *partitionScans) apply(p samsa.PartitionID, scan *partitionScan, key []byte, hasValue bool, offset samsa.Offset) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPartition[p] != scan {
		return false
	}
	rec := samsa.Record{Key: key, Offset: offset}
	if hasValue {
		rec.Value = []byte{}
	}
	if !IsReserved(string(key)) {
		scan.store.Apply(time.Time{}, rec)
	}
	return true
}
