package samsatest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
)

// A sender is a goroutine that produces records.
type sender struct {
	run                *chaosRun
	rng                *rand.Rand
	id                 uint32
	nextRecordNumber   uint32
	usesEmbeddedClient bool          // uses brokers' embedded clients, which close with their brokers
	inFlightSlots      chan struct{} // limits the records in flight; nil if the sender uses Send
	meanPause          time.Duration
	cfg                samsa.ProducerConfig

	mu                 sync.Mutex // guards the fields below
	producerClosed     bool       // the producer's broker has stopped
	partitionByKey     map[string]samsa.PartitionID
	lastCallbackRecord map[samsa.PartitionID]uint32 // number of the latest record whose callback has run
}

// Partition implements [samsa.Partitioner]. It partitions by key and remembers the result.
func (s *sender) Partition(key []byte, partitions int) (samsa.PartitionID, bool) {
	p, ok := samsa.Murmur2.Partition(key, partitions)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partitionByKey[string(key)] = p
	return p, ok
}

func (c *chaosRun) startLoad() {
	for i := range 6 {
		rng := rand.New(rand.NewPCG(c.seed, 100+uint64(i)))
		s := &sender{
			run: c, rng: rng, id: c.firstSender + uint32(i), usesEmbeddedClient: i == 3 || i == 4,
			partitionByKey: make(map[string]samsa.PartitionID), lastCallbackRecord: make(map[samsa.PartitionID]uint32),
			meanPause: time.Duration(float64(10+rng.IntN(120)) * max(1, *chaosMinutes) * float64(time.Millisecond)), // longer runs send more slowly
			cfg: samsa.ProducerConfig{
				DeliveryTimeout: []time.Duration{3 * time.Second, 10 * time.Second, 30 * time.Second, 2 * time.Minute}[rng.IntN(4)],
				Linger:          []time.Duration{0, 0, 0, 3 * time.Millisecond}[rng.IntN(4)],
				BufferBytes:     []int{0, 16 << 10}[rng.IntN(2)],
				BatchBytes:      []int{0, 1 << 10}[rng.IntN(2)],
			},
		}
		s.meanPause *= time.Duration(c.loadDivisor)
		s.cfg.Partitioner = s
		if i == 5 {
			s.cfg.Acks = samsa.AcksLeader
		}
		if i%2 == 1 {
			s.inFlightSlots = make(chan struct{}, 1+rng.IntN(100))
		}
		c.senders.Go(s.produceUntilStopped)
	}
}

// produceUntilStopped sends with a succession of producers until the load is stopped.
func (s *sender) produceUntilStopped() {
	for !isDone(s.run.loadStopped) {
		client := s.run.cluster.Client()
		if s.usesEmbeddedClient {
			b := s.run.cluster.Broker(samsa.BrokerID(1 + s.rng.IntN(s.run.faultPlan.brokerCount)))
			if b == nil {
				time.Sleep(100 * time.Millisecond)
				continue
			}
			client = b.Client()
		}
		producer, err := client.NewProducer(s.cfg)
		if s.brokerStopped(err) {
			continue
		}
		if err != nil {
			s.run.errorf("sender %d: %v", s.id, err)
			return
		}
		s.sendRecords(producer)
		begin := time.Now()
		if err := producer.Close(); err != nil && !s.usesEmbeddedClient {
			s.run.errorf("sender %d: close: %v", s.id, err)
		}
		for range cap(s.inFlightSlots) { // wait for all callbacks
			s.inFlightSlots <- struct{}{}
		}
		for range cap(s.inFlightSlots) {
			<-s.inFlightSlots
		}
		if took := time.Since(begin); took > s.cfg.DeliveryTimeout+time.Second {
			s.run.errorf("sender %d: close took %v, the delivery timeout is %v", s.id, took, s.cfg.DeliveryTimeout)
		}
	}
}

// brokerStopped reports whether err means that the broker of an embedded client has stopped.
func (s *sender) brokerStopped(err error) bool {
	return s.usesEmbeddedClient && errors.Is(err, samsa.ErrClosed)
}

// sendRecords sends with one producer until the load is stopped or the producer's broker stops.
func (s *sender) sendRecords(producer *samsa.Producer) {
	for first := true; !s.isClosed() && !isDone(s.run.loadStopped); {
		if s.rng.IntN(4) == 0 {
			time.Sleep(time.Duration(s.rng.ExpFloat64() * float64(s.meanPause) * 4))
		}
		first = topicLookupFailed(s.sendOne(producer, first)) && first
	}
	s.mu.Lock()
	s.producerClosed = false
	s.mu.Unlock()
}

// topicLookupFailed reports whether a send ended before its producer had found the topic.
func topicLookupFailed(err error) bool {
	return errors.Is(err, samsa.ErrUnknownTopic) || err != nil && strings.Contains(err.Error(), fmt.Sprintf("topic %q: no controller has answered", topic))
}

// sendOne sends one record. If first is set, the producer may not have found the topic yet and may
// have to wait for it. Asynchronous sends always return nil.
func (s *sender) sendOne(producer *samsa.Producer, first bool) error {
	id := recordID{Sender: s.id, Number: s.nextRecordNumber}
	s.nextRecordNumber++
	rec := samsa.Record{Topic: topic, Key: fmt.Append(nil, id), Value: valueForID(id)}
	ctx, cancel := context.Background(), func() {}
	faultsEnded := isDone(s.run.faultsEnded)
	limit := s.cfg.DeliveryTimeout + 2*time.Second
	if first { // the topic lookup has its own delivery timeout
		limit += s.cfg.DeliveryTimeout
	}
	if !faultsEnded && s.rng.IntN(10) == 0 {
		d := time.Duration(s.rng.IntN(2000)) * time.Millisecond
		ctx, cancel = context.WithTimeout(ctx, d)
		limit = min(limit, d+2*time.Second)
	}
	s.run.recorder.recordSend(id, s.cfg.Acks == samsa.AcksAll)
	begin := time.Now()
	finish := func(got samsa.Record, err error) {
		s.recordResult(id, got, err, time.Since(begin), faultsEnded)
		cancel()
	}
	if s.inFlightSlots != nil {
		s.inFlightSlots <- struct{}{}
		begin = time.Now()
		producer.SendAsync(ctx, rec, func(got samsa.Record, err error) {
			s.checkCallbackOrder(rec.Key, id)
			finish(got, err)
			<-s.inFlightSlots
		})
		return nil
	}
	got, err := producer.Send(ctx, rec)
	if took := time.Since(begin); took > limit {
		s.run.errorf("%v: Send took %v, with a limit of %v: %v", id, took, limit, err)
	}
	finish(got, err)
	return err
}

func (s *sender) isClosed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.producerClosed
}

// recordResult adds the result of a send to the history. A record that was sent after the faults
// ended must succeed.
func (s *sender) recordResult(id recordID, rec samsa.Record, err error, took time.Duration, faultsEnded bool) {
	if s.cfg.Acks == samsa.AcksAll {
		s.run.recorder.recordResult(id, rec, err, 0, 0) // idempotent, so retries add no duplicates
	} else {
		s.run.recorder.recordResult(id, rec, err, took, 2*s.cfg.DeliveryTimeout)
	}
	if s.usesEmbeddedClient && failedByTimeout(err) {
		s.run.timedOutRecords.Add(1)
	}
	if faultsEnded && err != nil && !s.brokerStopped(err) {
		s.run.errorf("%v failed after all faults had ended: %v", id, err)
	}
	if s.brokerStopped(err) {
		s.mu.Lock()
		s.producerClosed = true
		s.mu.Unlock()
	} else if errors.Is(err, samsa.ErrClosed) {
		s.run.errorf("%v: %v", id, err)
	}
}

// failedByTimeout reports whether a record reached its DeliveryTimeout, or was in flight behind an
// abandoned batch. The leader refuses such a record for the gap in the sequence, and the producer
// cannot renumber it, because an earlier attempt may still be written.
func failedByTimeout(err error) bool {
	sequenceGap := errors.Is(err, partition.OutOfSequence)
	return errors.Is(err, samsa.ErrTimeout) || sequenceGap && errors.Is(err, samsa.ErrOutcomeUnknown)
}

// checkCallbackOrder checks that the callbacks of a partition's records run in send order.
func (s *sender) checkCallbackOrder(key []byte, id recordID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, known := s.partitionByKey[string(key)]
	if !known {
		return // the record failed before it was assigned a partition
	}
	if last, ok := s.lastCallbackRecord[p]; ok && last >= id.Number {
		s.run.errorf("the callback of %v ran after that of record %d of the same partition %d", id, last, p)
	}
	s.lastCallbackRecord[p] = id.Number
}

func isDone(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
