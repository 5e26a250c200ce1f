package idioms

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
)

const group = "shipping"

var orders = []string{"orders"}

var parallelConsumers = []program{
	{
		main: workOnThePartitionsOfAPollInParallel, inputs: orders, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle, singles, backlog, imported, documents},
	},
	{
		main: feedAChannelPerPartition, inputs: orders, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle.withOutage(10 * time.Second), singles, backlog, documents},
	},
	{
		main: commitTheLowestFinishedOffsetOfAPool, inputs: orders, checks: checks(eachOnce, committed),
		conditions: []condition{trickle, onePartition, backlog, imported},
	},
	{
		main: pauseWhileTheQueueIsFull, inputs: orders, checks: checks(eachOnce, inOrder),
		conditions: []condition{singles, backlog, imported, documents},
	},
	{
		main: replaceAMemberWithoutRepeats, inputs: orders, checks: checks(eachOnce, inOrder, committed),
		conditions: []condition{trickle, backlog, documents},
	},
}

func byPartition(recs []samsa.Record) map[samsa.TopicPartition][]samsa.Record {
	all := make(map[samsa.TopicPartition][]samsa.Record)
	for _, rec := range recs {
		all[partitionOf(rec)] = append(all[partitionOf(rec)], rec)
	}
	return all
}

func workOnThePartitionsOfAPollInParallel(r *run) error {
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders})
	if err != nil {
		return err
	}
	defer consumer.Close()
	for {
		recs, err := consumer.Poll(r.untilDone, 200)
		if err != nil {
			return err
		}
		var workers sync.WaitGroup
		for _, own := range byPartition(recs) {
			workers.Go(func() {
				for _, rec := range own {
					r.process(rec)
				}
			})
		}
		workers.Wait()
	}
}

// Each partition's goroutine commits for itself.
func feedAChannelPerPartition(r *run) error {
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders, Manual: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	workers, failed := errgroup.WithContext(r.untilDone)
	channels := make(map[samsa.TopicPartition]chan []samsa.Record)
	startWorker := func() chan []samsa.Record {
		channel := make(chan []samsa.Record, 5)
		workers.Go(func() (err error) {
			for recs := range channel {
				for _, rec := range recs {
					r.process(rec)
				}
				err = errors.Join(err, consumer.Commit(r.ctx, recs...))
			}
			return err
		})
		return channel
	}
	for err == nil {
		var recs []samsa.Record
		recs, err = consumer.Poll(failed, 200)
		for p, own := range byPartition(recs) {
			if channels[p] == nil {
				channels[p] = startWorker()
			}
			channels[p] <- own
		}
	}
	for _, channel := range channels {
		close(channel)
	}
	if failure := workers.Wait(); failure != nil {
		return failure
	}
	return err
}

// An offsetTracker finds the offset below which all records of each partition are finished.
type offsetTracker struct {
	mu       sync.Mutex
	next     map[samsa.TopicPartition]samsa.Offset
	finished map[samsa.Position]bool
}

func (t *offsetTracker) finish(rec samsa.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := partitionOf(rec)
	t.finished[samsa.Position{TopicPartition: p, Offset: rec.Offset}] = true
	for at := (samsa.Position{TopicPartition: p, Offset: t.next[p]}); t.finished[at]; at.Offset++ {
		delete(t.finished, at)
		t.next[p]++
	}
}

func (t *offsetTracker) positions() (all []samsa.Position) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for p, next := range t.next {
		all = append(all, samsa.Position{TopicPartition: p, Offset: next, Epoch: -1})
	}
	return all
}

func commitTheLowestFinishedOffsetOfAPool(r *run) error {
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders, Manual: true})
	if err != nil {
		return err
	}
	defer consumer.Close()
	tracker := offsetTracker{next: make(map[samsa.TopicPartition]samsa.Offset), finished: make(map[samsa.Position]bool)}
	var pool, committer errgroup.Group
	pool.SetLimit(8)
	committer.Go(func() error {
		for sleep(r.untilDone, time.Second) {
			if err := consumer.CommitAt(r.ctx, tracker.positions()...); err != nil {
				return err
			}
		}
		return nil
	})
	for rec, err := range consumer.Records(r.untilDone) {
		if err != nil {
			return err
		}
		pool.Go(func() error {
			for range idOf(rec) % 3 { // some records take longer, so they finish out of order
				r.work()
			}
			r.process(rec)
			tracker.finish(rec)
			return nil
		})
	}
	return errors.Join(pool.Wait(), committer.Wait(), consumer.CommitAt(r.ctx, tracker.positions()...))
}

// It keeps polling while it is paused, as clients must that heartbeat in their polls.
func pauseWhileTheQueueIsFull(r *run) error {
	const low, high, perPoll = 20, 100, 50
	consumer, err := r.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: orders})
	if err != nil {
		return err
	}
	defer consumer.Close()
	queue := make(chan samsa.Record, high+perPoll)
	var worker sync.WaitGroup
	defer worker.Wait()
	defer close(queue)
	worker.Go(func() {
		for rec := range queue {
			r.process(rec)
		}
	})
	isPaused := false
	for r.untilDone.Err() == nil {
		recs, err := pollUntil(r.untilDone, consumer, perPoll, time.Now().Add(20*time.Millisecond))
		if err != nil {
			return err
		}
		for _, rec := range recs {
			queue <- rec
		}
		switch {
		case !isPaused && len(queue) >= high:
			isPaused = true
			err = consumer.Pause(consumer.Assigned()...)
		case isPaused && len(queue) <= low:
			isPaused = false
			err = consumer.Resume(consumer.Assigned()...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// A second member joins, and the first one leaves a little later, as in a rolling deploy.
func replaceAMemberWithoutRepeats(r *run) error {
	var members errgroup.Group
	first, stopFirst := context.WithTimeout(r.untilDone, 8*time.Second)
	defer stopFirst()
	members.Go(func() error { return r.loop(first, orders...) })
	time.Sleep(3 * time.Second)
	members.Go(func() error { return r.loop(r.untilDone, orders...) })
	return members.Wait()
}

// sleep reports whether d has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// pollUntil returns no records and no error if none arrives before the deadline.
func pollUntil(ctx context.Context, consumer *samsa.Consumer, limit int, deadline time.Time) ([]samsa.Record, error) {
	attempt, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	recs, err := consumer.Poll(attempt, limit)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, ctx.Err()
	}
	return recs, err
}
