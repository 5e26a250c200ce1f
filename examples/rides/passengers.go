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

// Passengers request rides and note the answers.
type passengers struct {
	producer *samsa.Producer
	trips    []Ride

	mu          sync.Mutex    // guards all below
	answers     int           // how many requests are acknowledged
	slowest     time.Duration // the longest time between a request and its answer
	first, last time.Time     // of the first request, and of the latest acknowledgement
	failures    map[int]error // by ride ID

	watch failover
}

func newPassengers(client *samsa.Client, trips []Ride) *passengers {
	// While the buffer is full, SendAsync waits. A small buffer limits how far the
	// requests run ahead of their answers.
	producer, err := client.NewProducer(samsa.ProducerConfig{BufferBytes: 1 << 20})
	check(err)
	return &passengers{producer: producer, trips: trips, first: time.Now(), failures: make(map[int]error)}
}

// request sends the rides from ID first to ID end-1. It does not wait for their answers.
func (p *passengers) request(ctx context.Context, first, end int) {
	for id := first; id < end; id++ {
		ride := p.trips[id%len(p.trips)]
		ride.ID = id
		value, err := json.Marshal(ride)
		check(err)
		begin := time.Now()
		record := samsa.Record{Topic: requested, Key: []byte(ride.Zone), Value: value}
		p.producer.SendAsync(ctx, record, func(stored samsa.Record, err error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			if err != nil {
				p.failures[id] = err
				return
			}
			p.answers++
			p.last = time.Now()
			p.slowest = max(p.slowest, p.last.Sub(begin))
			if stored.Partition == 0 {
				p.watch.acked(p.last, stored.Epoch)
			}
		})
	}
}

// answered returns how many requests are acknowledged.
func (p *passengers) answered() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.answers
}

// wait waits for all answers and returns the time that the slowest one took.
func (p *passengers) wait(ctx context.Context) time.Duration {
	_ = p.producer.Flush(ctx) // The callbacks have recorded each failure.
	check(ctx.Err())
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.slowest
}

// leaderDies starts to time the failover of partition 0 from the leader of an epoch.
func (p *passengers) leaderDies(epoch samsa.Epoch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watch.killed, p.watch.epoch = true, epoch
}

// summarize adds the producer's figures to s. All requests must have completed.
func (p *passengers) summarize(s *summary) {
	s.Acked = p.answers
	for id, err := range p.failures {
		if s.Failed+s.Unknown == 0 {
			s.problem(fmt.Errorf("%d requests failed, such as ride %d: %w", len(p.failures), id, err))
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
	if p.watch.over && p.watch.gap > 0 {
		ms := float64(p.watch.gap.Microseconds()) / 1000
		s.FailoverMS = &ms
	}
}

// A failover measures the longest gap between two acknowledgements of a partition, from the
// death of its leader to the first record of the next one.
type failover struct {
	killed, over bool
	epoch        samsa.Epoch // of the killed leader
	last         time.Time
	gap          time.Duration
}

func (f *failover) acked(now time.Time, epoch samsa.Epoch) {
	if f.killed && !f.over {
		if !f.last.IsZero() {
			f.gap = max(f.gap, now.Sub(f.last))
		}
		f.over = epoch > f.epoch
	}
	f.last = now
}
