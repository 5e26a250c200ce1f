package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

// passengers produces the ride requests and tracks their acknowledgements.
type passengers struct {
	producer *samsa.Producer
	trips    []Ride

	mu          sync.Mutex    // guards the fields below
	acked       int           // number of acknowledged requests
	maxLatency  time.Duration // longest time from a request to its acknowledgement
	first, last time.Time     // times of the first request and the latest acknowledgement
	failures    map[int]error // send errors, keyed by ride ID

	failover failoverTimer
}

func newPassengers(client *samsa.Client, trips []Ride) *passengers {
	// SendAsync blocks while the buffer is full, so a small buffer limits the number of
	// unacknowledged requests.
	producer, err := client.NewProducer(samsa.ProducerConfig{BufferBytes: 1 << 20})
	check(err)
	return &passengers{producer: producer, trips: trips, first: time.Now(), failures: make(map[int]error)}
}

// request sends the rides with IDs in [first, end), without waiting for acknowledgements.
func (p *passengers) request(ctx context.Context, first, end int) {
	for id := first; id < end; id++ {
		ride := p.trips[id%len(p.trips)]
		ride.ID = id
		value, err := json.Marshal(ride)
		check(err)
		begin := time.Now()
		record := samsa.Record{Topic: requestedTopic, Key: []byte(ride.Zone), Value: value}
		p.producer.SendAsync(ctx, record, func(stored samsa.Record, err error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			if err != nil {
				p.failures[id] = err
				return
			}
			p.acked++
			p.last = time.Now()
			p.maxLatency = max(p.maxLatency, p.last.Sub(begin))
			if stored.Partition == 0 {
				p.failover.recordAck(p.last, stored.Epoch)
			}
		})
	}
}

// ackedCount returns the number of acknowledged requests.
func (p *passengers) ackedCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.acked
}

// wait blocks until every request has been acknowledged or has failed, and returns the highest
// acknowledgement latency.
func (p *passengers) wait(ctx context.Context) time.Duration {
	_ = p.producer.Flush(ctx) // The callbacks have already recorded any failures.
	check(ctx.Err())
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.maxLatency
}

// startFailoverTimer starts timing the failover of partition 0. The epoch is that of the leader
// that is about to be killed.
func (p *passengers) startFailoverTimer(epoch samsa.Epoch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failover.killed, p.failover.epoch = true, epoch
}

// summarize adds the producer's statistics to s. All requests must have completed.
func (p *passengers) summarize(s *summary) {
	s.Acked = p.acked
	for id, err := range p.failures {
		if s.Failed+s.Unknown == 0 {
			s.addProblem(fmt.Errorf("%d requests failed, such as ride %d: %w", len(p.failures), id, err))
		}
		if errors.Is(err, samsa.ErrOutcomeUnknown) {
			s.Unknown++
		} else {
			s.Failed++
		}
	}
	if p.last.After(p.first) {
		s.Seconds = p.last.Sub(p.first).Seconds()
		s.RecordsPerSecond = float64(s.Acked) / s.Seconds
	}
	if p.failover.finished && p.failover.maxGap > 0 {
		ms := float64(p.failover.maxGap.Microseconds()) / 1000
		s.FailoverMS = &ms
	}
}

// A failoverTimer measures the longest gap between two acknowledgements from a partition, in the
// period from the crash of its leader to the first record that the next leader writes.
type failoverTimer struct {
	killed, finished bool
	epoch            samsa.Epoch // epoch of the killed leader
	lastAck          time.Time
	maxGap           time.Duration
}

// recordAck records that a record with the given leader epoch was acknowledged at time now.
func (f *failoverTimer) recordAck(now time.Time, epoch samsa.Epoch) {
	if f.killed && !f.finished {
		if !f.lastAck.IsZero() {
			f.maxGap = max(f.maxGap, now.Sub(f.lastAck))
		}
		f.finished = epoch > f.epoch
	}
	f.lastAck = now
}
