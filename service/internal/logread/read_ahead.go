package logread

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/limits"
)

const (
	// maxConcurrentFetches and maxBytesInFlight limit the fetches of one Read.
	maxConcurrentFetches = 16
	maxBytesInFlight     = 1 << 20

	// unreservedBytes is the space for the records of the next reads, which does not depend on the budget.
	unreservedBytes = 4 << 20

	// overheadBytes is the memory of an expected record, in addition to its key and value.
	overheadBytes      = 128
	initialRecordBytes = 512

	// minExpected keeps a small share from making Expect call upcoming for each read.
	minExpected = 256
)

// A ReadAhead reads records by offset. A fetch returns a whole batch, so it keeps the other records of that
// batch that the caller expects to need, and it fetches the batches of the next reads concurrently.
//
// Release may be called at any time. The other methods must not run concurrently.
type ReadAhead struct {
	log    Reader
	budget *budget

	// These describe the largest batch of the latest fetches.
	batchOffsets log.Offset
	batchBytes   int

	mu          sync.Mutex // guards the fields below
	expected    map[log.Offset]struct{}
	records     map[log.Offset]keptRecord
	keptBytes   int
	reserved    int // from budget
	recordBytes int // a moving average of keptRecord.size
	readsLeft   int // until expected is out of date
	sizedFor    int // recordBytes when expected was chosen
}

// A keptRecord takes less memory than a log.Record.
type keptRecord struct {
	timestamp  int64
	key, value []byte
}

func (k keptRecord) size() int { return len(k.key) + len(k.value) + overheadBytes }

// NewReadAhead returns a read-ahead for the partition of l. A caller of Expect must call Release in the end.
func NewReadAhead(l Reader) *ReadAhead {
	return &ReadAhead{log: l, budget: &processBudget, recordBytes: initialRecordBytes}
}

// Expect calls upcoming for the offsets of the next n reads, or of fewer, if its previous result is out of date.
// It chooses n so that their records fit in memory. The cost per read is constant, however often it is called.
func (r *ReadAhead) Expect(upcoming func(n int) []log.Offset) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.readsLeft > 0 && r.recordBytes < 2*r.sizedFor {
		return
	}
	r.budget.release(r.reserved)
	share := r.budget.reserveShare()
	offsets := upcoming(max(share, unreservedBytes/4) / r.recordBytes) // the next reads do not depend on the share
	r.reserved = min(share, 2*len(offsets)*r.recordBytes)              // their sizes are only estimated
	r.budget.release(share - r.reserved)
	r.readsLeft, r.sizedFor = min(len(offsets), max(share/r.recordBytes, minExpected))/4, r.recordBytes

	previous := r.records
	r.expected, r.records, r.keptBytes = make(map[log.Offset]struct{}, len(offsets)), nil, 0
	for i, offset := range offsets {
		if i < share/r.recordBytes {
			r.expected[offset] = struct{}{}
		}
		if k, ok := previous[offset]; ok && r.keptBytes+k.size() <= r.reserved+unreservedBytes {
			r.keep(offset, k)
		}
	}
}

// Release frees the memory. The read-ahead remains usable.
func (r *ReadAhead) Release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.budget.release(r.reserved)
	r.expected, r.records = nil, nil
	r.reserved, r.keptBytes, r.readsLeft = 0, 0, 0
}

// Read returns the record at an offset without its headers, or [ErrCompacted]. If it has to fetch the
// record, it calls next for the offsets of the reads that follow immediately, in their order.
func (r *ReadAhead) Read(ctx context.Context, offset log.Offset, next func() []log.Offset) (log.Record, error) {
	if k, ok := r.take(offset); ok {
		return log.Record{Offset: offset, Timestamp: k.timestamp, Key: k.key, Value: k.value}, nil
	}
	following := next()
	batches, err := r.fetchConcurrently(ctx, r.chooseFetches(offset, following))
	if err != nil {
		return log.Record{}, err
	}
	return r.harvest(batches, offset, following)
}

func (r *ReadAhead) take(offset log.Offset) (k keptRecord, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.readsLeft--
	delete(r.expected, offset)
	if k, ok = r.records[offset]; ok {
		delete(r.records, offset)
		r.keptBytes -= k.size()
	}
	return k, ok
}

func (r *ReadAhead) keep(offset log.Offset, k keptRecord) {
	if r.records == nil {
		r.records = make(map[log.Offset]keptRecord)
	}
	r.records[offset] = k
	r.keptBytes += k.size()
}

// chooseFetches returns first, and those of the following offsets that are probably in batches of their own.
func (r *ReadAhead) chooseFetches(first log.Offset, following []log.Offset) []log.Offset {
	r.mu.Lock()
	defer r.mu.Unlock()
	chosen := []log.Offset{first}
	if r.batchBytes == 0 {
		return chosen
	}
	space := (r.reserved + unreservedBytes - r.keptBytes) / r.recordBytes
	limit := min(maxConcurrentFetches, maxBytesInFlight/r.batchBytes, space)
	for _, offset := range following {
		if len(chosen) >= limit {
			break
		}
		isNear := func(other log.Offset) bool { return max(offset-other, other-offset) < r.batchOffsets }
		if _, kept := r.records[offset]; !kept && !slices.ContainsFunc(chosen, isNear) {
			chosen = append(chosen, offset)
		}
	}
	return chosen
}

// fetchConcurrently returns the first batch that reaches each offset.
func (r *ReadAhead) fetchConcurrently(ctx context.Context, offsets []log.Offset) ([]log.Batch, error) {
	batches, errs := make([]log.Batch, len(offsets)), make([]error, len(offsets))
	var fetches sync.WaitGroup
	for i := 1; i < len(offsets); i++ {
		fetches.Go(func() { batches[i], errs[i] = r.log.batchAt(ctx, offsets[i]) })
	}
	batches[0], errs[0] = r.log.batchAt(ctx, offsets[0])
	fetches.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	r.batchOffsets, r.batchBytes = 0, 0
	for _, b := range batches {
		r.batchOffsets = max(r.batchOffsets, b.Next()-b.First())
		r.batchBytes = max(r.batchBytes, len(b))
	}
	return batches, nil
}

// harvest returns the record at an offset, and keeps the following and the expected records of the batches.
func (r *ReadAhead) harvest(batches []log.Batch, offset log.Offset, following []log.Offset) (found log.Record, err error) {
	following = slices.Sorted(slices.Values(following))
	r.mu.Lock()
	defer r.mu.Unlock()
	err = fmt.Errorf("offset %d of topic %q: %w", offset, r.log.Topic, ErrCompacted)
	for _, b := range batches {
		var rec log.Record
		records := b.Reader()
		for !b.Control() && records.Next(&rec) {
			size := keptRecord{key: rec.Key, value: rec.Value}.size()
			if rec.Offset == offset {
				found, err = detach(&rec), nil
			} else if r.wants(rec.Offset, size, following) {
				r.keep(rec.Offset, keptRecord{rec.Timestamp, bytes.Clone(rec.Key), bytes.Clone(rec.Value)}) // a clone does not pin its batch
			} else {
				continue
			}
			r.recordBytes += (size - r.recordBytes) / 16
		}
		if err := records.Err(); err != nil {
			return log.Record{}, err
		}
	}
	return found, err
}

// wants reports whether to keep a record, given the sorted offsets of the following reads.
func (r *ReadAhead) wants(offset log.Offset, size int, following []log.Offset) bool {
	if _, kept := r.records[offset]; kept {
		return false
	}
	if _, follows := slices.BinarySearch(following, offset); follows {
		return r.keptBytes+size <= r.reserved+unreservedBytes
	}
	_, expected := r.expected[offset]
	return expected && r.keptBytes+size <= r.reserved
}

// processBudget is shared by all read-aheads, because after an outage all of them are in use at once.
var processBudget = budget{limit: sync.OnceValue(func() int { return limits.Scale(64<<20, sysmem.Available(), 1) })}

// A budget is the memory of read-aheads. It is safe for concurrent use.
type budget struct {
	limit func() int

	mu       sync.Mutex
	reserved int
}

// reserveShare reserves half of the free bytes. If each user keeps renewing its share, they become equal.
func (b *budget) reserveShare() int {
	limit := b.limit()
	b.mu.Lock()
	defer b.mu.Unlock()
	share := max(limit-b.reserved, 0) / 2
	b.reserved += share
	return share
}

func (b *budget) release(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reserved -= n
}
