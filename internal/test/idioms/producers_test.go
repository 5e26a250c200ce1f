package idioms

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

var (
	events = []string{"events"}

	webRequests = condition{records: 2000, partitions: 12, batch: 1, valueBytes: 100, span: 10 * time.Second}
	rushHour    = condition{records: 4000, partitions: 100, batch: 200, valueBytes: 100, span: 10 * time.Second}
	clicks      = condition{records: 24_000, partitions: 1, batch: 20, valueBytes: 10, span: time.Minute}
	uploads     = condition{records: 200, partitions: 1, batch: 1, valueBytes: 100_000, span: time.Minute}
	rows        = condition{records: 50_000, partitions: 12, batch: 1000, valueBytes: 100, late: true}
)

var producers = []program{
	{
		main: sendPerRequestWithADeadline, outputs: events, checks: checks(stored("events", 1), failsOnlyInTheOutage),
		conditions: []condition{webRequests, rushHour, webRequests.withOutage(5 * time.Second), webRequests.withReplicas().withOutage(5 * time.Second)},
	},
	{
		main: fireAndForgetThenFlush, outputs: events, checks: checks(stored("events", 1)),
		conditions: []condition{webRequests, clicks.withOutage(20 * time.Second), rows, documents},
	},
	{
		main: sendAgainFromTheCallback, outputs: events, checks: checks(eachOnce, storedAtLeastOnce("events")),
		conditions: []condition{webRequests, clicks.withOutage(45 * time.Second), uploads.withOutage(45 * time.Second)},
	},
	{
		main: importAFile, outputs: events, checks: checks(eachOnce, stored("events", 1)),
		conditions: []condition{backlog, rows.withReplicas(), imported, documents},
	},
	{
		main: lingerWithASmallBuffer, outputs: events, checks: checks(eachOnce, stored("events", 1)),
		conditions: []condition{webRequests, clicks, rows},
	},
	{
		main: limitTheSendsInFlight, outputs: events, checks: checks(eachOnce, stored("events", 1)),
		conditions: []condition{onePartition, backlog, documents},
	},
}

// failsOnlyInTheOutage allows a second before and after it.
func failsOnlyInTheOutage(r *run) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, e := range r.entries {
		at := e.arrivedAt.Sub(r.began)
		isInOutage := r.outage > 0 && at > outageStart-time.Second && at < outageStart+r.outage+time.Second
		if e.finishes != 1 && !isInOutage {
			return fmt.Errorf("request %d has failed, although it came after %v", id, at)
		}
	}
	return nil
}

// nextEvent waits until the application has the event with that ID.
func (r *run) nextEvent(id int) samsa.Record {
	r.arrive(id, r.awaitArrival(r.condition, id))
	return r.record("events", id)
}

func sendPerRequestWithADeadline(r *run) error {
	producer, err := r.client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	defer producer.Close()
	var server sync.WaitGroup
	defer server.Wait()
	for id := range r.records {
		rec := r.nextEvent(id)
		server.Go(func() {
			defer r.observeWait(time.Now())
			ctx, cancel := context.WithTimeout(r.ctx, 2*time.Second)
			defer cancel()
			_, err := producer.Send(ctx, rec)
			r.report(id, err)
		})
	}
	return nil
}

// Its latency is the longest time for which a call blocks.
func fireAndForgetThenFlush(r *run) error {
	producer, err := r.client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	defer producer.Close()
	for id := range r.records {
		rec := r.nextEvent(id)
		began := time.Now()
		producer.SendAsync(r.ctx, rec, nil)
		r.observeWait(began)
	}
	defer r.observeWait(time.Now())
	return producer.Flush(r.ctx)
}

// It has little memory, and must lose no event in an outage that outlasts the delivery timeout.
func sendAgainFromTheCallback(r *run) error {
	producer, err := r.client.NewProducer(samsa.ProducerConfig{BufferBytes: 1 << 20})
	if err != nil {
		return err
	}
	defer producer.Close()
	var send func(samsa.Record)
	send = func(rec samsa.Record) {
		producer.SendAsync(r.ctx, rec, func(_ samsa.Record, err error) {
			switch {
			case err == nil:
				r.finishID(idOf(rec))
			case r.ctx.Err() == nil:
				send(rec)
			}
		})
	}
	for id := range r.records {
		send(r.nextEvent(id))
	}
	<-r.untilDone.Done()
	return nil
}

// It stores one chunk of the file at a time, so that it could resume after a failure.
func importAFile(r *run) error {
	producer, err := r.client.NewProducer(samsa.ProducerConfig{Compression: r.compression()})
	if err != nil {
		return err
	}
	defer producer.Close()
	for first := 0; first < r.records; first += r.batch {
		chunk := make([]samsa.Record, r.batch)
		for i := range chunk {
			chunk[i] = r.nextEvent(first + i)
		}
		_, err = producer.SendAll(r.ctx, chunk)
		if err != nil {
			return err
		}
		for i := range chunk {
			r.finishID(first + i)
		}
	}
	return nil
}

func lingerWithASmallBuffer(r *run) error {
	producer, err := r.client.NewProducer(samsa.ProducerConfig{Linger: 100 * time.Millisecond, BufferBytes: 256 << 10})
	if err != nil {
		return err
	}
	for id := range r.records {
		ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
		producer.SendAsync(ctx, r.nextEvent(id), func(_ samsa.Record, err error) {
			cancel()
			r.report(id, err)
		})
	}
	return producer.Close()
}

func limitTheSendsInFlight(r *run) error {
	producer, err := r.client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	inFlight := make(chan struct{}, 32)
	for id := range r.records {
		inFlight <- struct{}{}
		producer.SendAsync(r.ctx, r.nextEvent(id), func(_ samsa.Record, err error) {
			r.report(id, err)
			<-inFlight
		})
	}
	return producer.Close()
}
