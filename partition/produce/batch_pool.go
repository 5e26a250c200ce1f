package produce

import (
	"slices"
	"sync"
	"time"
)

// A pool that exceeds smallPoolBytes is emptied after largePoolLifetime, so that one burst does not hold
// megabytes for as long as the producer lives. A busy producer soon refills it.
const (
	smallPoolBytes    = 16 << 10
	largePoolLifetime = time.Minute
)

// A batchPool holds unused batches so that their memory can be reused, because growing a batch
// costs more than filling it. A sync.Pool would be emptied by every second garbage collection, and
// a busy process collects often.
type batchPool struct {
	mu          sync.Mutex // guards the fields below
	batches     []*batch
	pooledBytes int
	clearTimer  *time.Timer // nil unless it is pending
}

// get returns an empty batch, preferring the most recently used one.
func (s *batchPool) get() *batch {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.batches)
	if n == 0 {
		return new(batch)
	}
	b := s.batches[n-1]
	s.batches[n-1] = nil
	s.batches = s.batches[:n-1]
	s.pooledBytes -= b.reusableBytes()
	return b
}

// put adds the empty batch b to the pool, and then evicts the least recently used batches until the
// pool holds at most limit bytes.
func (s *batchPool) put(b *batch, limit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.batches = append(s.batches, b)
	s.pooledBytes += b.reusableBytes()
	n := 0
	for ; s.pooledBytes > limit; n++ {
		s.pooledBytes -= s.batches[n].reusableBytes()
	}
	s.batches = slices.Delete(s.batches, 0, n)
	if s.pooledBytes > smallPoolBytes && s.clearTimer == nil {
		s.clearTimer = time.AfterFunc(largePoolLifetime, s.clear)
	}
}

func (s *batchPool) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.clearTimer != nil {
		s.clearTimer.Stop()
	}
	s.batches, s.pooledBytes, s.clearTimer = nil, 0, nil
}
