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

// rideRequester produces the ride requests and tracks their acknowledgements.
type rideRequester struct {
	producer *samsa.Producer
	trips    []Ride

	mu                        sync.Mutex    // guards the fields below
	acked                     int           // number of acknowledged requests
	maxLatency                time.Duration // longest time from a request to its acknowledgement
	firstRequestAt, lastAckAt time.Time     // times of the first request and the latest acknowledgement
	sendErrors                map[int]error // send errors, keyed by ride ID

	failover failoverTimer
}

func newRideRequester(client *samsa.Client, trips []Ride) *rideRequester {
	// SendAsync blocks while the buffer is full, so a small buffer limits the number of
	// unacknowledged requests.
	producer, err := client.NewProducer(samsa.ProducerConfig{BufferBytes: 1 << 20})
	check(err)
	return &rideRequester{producer: producer, trips: trips, firstRequestAt: time.Now(), sendErrors: make(map[int]error)}
}

// requestRides sends the rides with IDs in [first, end), without waiting for acknowledgements.
func (p *rideRequester) requestRides(ctx context.Context, first, end int) {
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
				p.sendErrors[id] = err
				return
			}
			p.acked++
			p.lastAckAt = time.Now()
			p.maxLatency = max(p.maxLatency, p.lastAckAt.Sub(begin))
			if stored.Partition == 0 {
				p.failover.recordAck(p.lastAckAt, stored.Epoch)
			}
		})
	}
}

// ackedCount returns the number of acknowledged requests.
func (p *rideRequester) ackedCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.acked
}

// waitForAcks blocks until every request has been acknowledged or has failed, and returns the
// highest acknowledgement latency.
func (p *rideRequester) waitForAcks(ctx context.Context) time.Duration {
	_ = p.producer.Flush(ctx) // The callbacks have already recorded any failures.
	check(ctx.Err())
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.maxLatency
}

// startFailoverTimer starts timing the failover of partition 0. The epoch is that of the leader
// that is about to be killed.
func (p *rideRequester) startFailoverTimer(epoch samsa.Epoch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failover.leaderKilled, p.failover.killedLeaderEpoch = true, epoch
}

// summarize adds the producer's statistics to s. All requests must have completed.
func (p *rideRequester) summarize(s *runSummary) {
	s.Acked = p.acked
	for id, err := range p.sendErrors {
		if s.Failed+s.Unknown == 0 {
			s.addProblem(fmt.Errorf("%d requests failed, such as ride %d: %w", len(p.sendErrors), id, err))
		}
		if errors.Is(err, samsa.ErrOutcomeUnknown) {
			s.Unknown++
		} else {
			s.Failed++
		}
	}
	if p.lastAckAt.After(p.firstRequestAt) {
		s.Seconds = p.lastAckAt.Sub(p.firstRequestAt).Seconds()
		s.RecordsPerSecond = float64(s.Acked) / s.Seconds
	}
	if p.failover.finished && p.failover.maxAckGap > 0 {
		ms := float64(p.failover.maxAckGap.Microseconds()) / 1000
		s.FailoverMS = &ms
	}
}

// A failoverTimer measures the longest gap between two acknowledgements from a partition, in the
// period from the crash of its leader to the first record that the next leader writes.
type failoverTimer struct {
	leaderKilled, finished bool
	killedLeaderEpoch      samsa.Epoch // epoch of the killed leader
	lastAck                time.Time
	maxAckGap              time.Duration
}

// recordAck records that a record with the given leader epoch was acknowledged at time now.
func (f *failoverTimer) recordAck(now time.Time, epoch samsa.Epoch) {
	if f.leaderKilled && !f.finished {
		if !f.lastAck.IsZero() {
			f.maxAckGap = max(f.maxAckGap, now.Sub(f.lastAck))
		}
		f.finished = epoch > f.killedLeaderEpoch
	}
	f.lastAck = now
}
