package remote

import (
	"maps"
	"math"
	"sync"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// producerIdleTimeout is the time after which the sequencer forgets a producer ID. A producer draws
// a new ID after 10 idle minutes.
const producerIdleTimeout = 15 * time.Minute

// A sequencer admits a batch only after Kafka has acknowledged its predecessor.
//
// A Samsa broker rejects a batch that has overtaken another. Kafka accepts any sequence number from
// a producer ID that it does not know: a new one, or one that it has expired. It expires IDs by the
// timestamps of their records, so that can happen to a busy producer of old records too.
//
// The zero value is ready to use.
type sequencer struct {
	mu        sync.Mutex
	producers map[producerKey]producerState
}

// A producerKey identifies a series of sequence numbers. A transaction has one for each partition.
type producerKey struct {
	partition partition.ID
	id        int64
}

// producerState is the position after a producer's last acknowledged batch.
type producerState struct {
	epoch        int16
	nextSequence int32
	lastUsed     time.Time
}

// isAhead reports whether sequence number a follows b. Sequence numbers wrap around at 2³¹.
func isAhead(a, b int32) bool {
	distance := (a - b) & math.MaxInt32
	return distance > 0 && distance <= math.MaxInt32/2
}

// admit reports whether b may be sent: it is not idempotent, it starts an epoch, it is the next
// batch, or it is a retry of an acknowledged one.
func (s *sequencer) admit(now time.Time, id partition.ID, b log.Batch) bool {
	if b.ProducerID() < 0 {
		return true
	}
	key := producerKey{id, b.ProducerID()}
	s.mu.Lock()
	defer s.mu.Unlock()
	p, known := s.producers[key]
	if !known || p.epoch != b.ProducerEpoch() {
		return b.BaseSequence() == 0
	}
	p.lastUsed = now
	s.producers[key] = p
	return !isAhead(b.BaseSequence(), p.nextSequence)
}

// acknowledge records that Kafka has stored b.
func (s *sequencer) acknowledge(now time.Time, id partition.ID, b log.Batch) {
	if b.ProducerID() < 0 {
		return
	}
	key := producerKey{id, b.ProducerID()}
	next := producerState{b.ProducerEpoch(), (b.BaseSequence() + int32(b.Count())) & math.MaxInt32, now}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.producers == nil {
		s.producers = make(map[producerKey]producerState)
	}
	if p, known := s.producers[key]; !known || next.epoch > p.epoch || next.epoch == p.epoch && isAhead(next.nextSequence, p.nextSequence) {
		s.producers[key] = next
	}
}

// evictIdle forgets the producer IDs that have been unused for producerIdleTimeout. If one is used
// again, its batch is rejected, and the producer starts a new epoch.
func (s *sequencer) evictIdle(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.producers, func(_ producerKey, p producerState) bool { return now.Sub(p.lastUsed) >= producerIdleTimeout })
}
