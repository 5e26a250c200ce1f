package process

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/internal/denial"
)

const (
	// maxAwait keeps a waiting timer from delaying a rebalance, and lets its group report the obstacle.
	maxAwait = 2 * time.Second

	// passLifetime limits the effect of a timer topic whose offsets are used again, because it was deleted.
	passLifetime = time.Minute

	requestTimeout  = 30 * time.Second
	minPollInterval = 2 * time.Millisecond
	maxPollInterval = time.Second
)

var errInputsUnchecked = errors.New("the cluster has not yet reported the progress in the inputs")

// A Barrier holds due timers until the input group has copied all records that were acknowledged before them. One pass
// releases all timers that had been delivered when it began. It is safe for concurrent use.
type Barrier struct {
	client  *samsa.Client
	process string
	demand  chan struct{}

	mu       sync.Mutex
	begun    int           // the number of the latest pass
	last     pass          // the latest completed one
	passed   chan struct{} // closed when last changes, and for good when Run returns
	stopped  bool
	obstacle error
}

type pass struct {
	number    int
	timersEnd samsa.Offset
	endedAt   time.Time
}

// NewBarrier returns the barrier of a process. It works while [Barrier.Run] is running.
func NewBarrier(client *samsa.Client, process string) *Barrier {
	return &Barrier{client: client, process: process, demand: make(chan struct{}, 1), passed: make(chan struct{}), obstacle: errInputsUnchecked}
}

// Await returns nil once the record at an offset of the timer topic may be copied to the inbox. If that takes long, it
// returns the reason, and the pass continues for a later call.
func (b *Barrier) Await(ctx context.Context, timer samsa.Offset) error {
	var timeout <-chan time.Time
	for nextPass := 0; ; {
		b.mu.Lock()
		if nextPass == 0 {
			nextPass = b.begun + 1
		}
		last, passed, stopped := b.last, b.passed, b.stopped
		b.mu.Unlock()
		switch {
		case last.number >= nextPass, timer < last.timersEnd && time.Since(last.endedAt) < passLifetime:
			return nil
		case stopped:
			return context.Canceled
		case timeout == nil:
			timeout = time.After(maxAwait)
		}
		chans.Notify(b.demand)
		select {
		case <-passed:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			b.mu.Lock()
			defer b.mu.Unlock()
			return fmt.Errorf("the timers of process %q wait for group %q: %w", b.process, topics.InputGroup(b.process), b.obstacle)
		}
	}
}

// Run makes a pass whenever a timer waits for one, until ctx ends.
func (b *Barrier) Run(ctx context.Context, inputs []string) {
	defer b.update(func() { b.stopped = true; close(b.passed) })
	for {
		select {
		case <-b.demand:
		case <-ctx.Done():
			return
		}
		var p pass
		b.update(func() { b.begun++; p.number = b.begun })
		var f fence
		done := b.retry(ctx, func(ctx context.Context) (err error) {
			p.timersEnd, f, err = b.begin(ctx, inputs)
			return err
		}) && b.retry(ctx, func(ctx context.Context) error { return b.check(ctx, inputs, f) })
		if !done {
			return
		}
		p.endedAt = time.Now()
		b.update(func() {
			select { // the timers that need another pass ask again
			case <-b.demand:
			default:
			}
			close(b.passed)
			b.last, b.passed, b.obstacle = p, make(chan struct{}), errInputsUnchecked
		})
	}
}

func (b *Barrier) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

// retry calls try until it succeeds, and returns false if ctx ends first.
func (b *Barrier) retry(ctx context.Context, try func(context.Context) error) bool {
	for began := time.Now(); ; {
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		err := try(limited)
		cancel()
		if err == nil {
			return true
		}
		b.update(func() { b.obstacle = err })
		if !sleep.For(ctx, min(max(time.Since(began)/4, minPollInterval), maxPollInterval)) {
			return false
		}
	}
}

// begin returns the end of the timer topic, and a fence with all partitions that exist after it was read.
func (b *Barrier) begin(ctx context.Context, inputs []string) (timersEnd samsa.Offset, _ fence, _ error) {
	_, end, err := b.client.Topic(topics.TimerTopic(b.process)).Partition(0).Bounds(ctx)
	if err != nil {
		return 0, nil, err
	}
	// Otherwise the view may lack a new partition, or name a deposed leader, whose end is outdated.
	router, f := unexported.Router(b.client), make(fence)
	if err := router.Sync(ctx); err != nil {
		return 0, nil, err
	}
	running, err := b.runningInputs(ctx)
	if err != nil {
		return 0, nil, denial.Handler{Group: topics.InputGroup(b.process), Topics: inputs}.Explain(err)
	}
	for _, name := range slices.Concat(inputs, running) {
		t, err := router.Find(ctx, name)
		if err != nil && !errors.Is(err, samsa.ErrUnknownTopic) {
			return 0, nil, denial.Handler{Group: topics.InputGroup(b.process), Topics: []string{name}}.Explain(err)
		}
		for p := range t.Partitions {
			f[samsa.TopicPartition{Topic: name, Partition: samsa.PartitionID(p)}] = unknownEnd
		}
	}
	return end.Offset, f, nil
}

// runningInputs returns the inputs of all members of the input group, whose builds may differ.
func (b *Barrier) runningInputs(ctx context.Context) (inputs []string, _ error) {
	group := topics.InputGroup(b.process)
	info, err := unexported.Router(b.client).Groups().Describe(ctx, group)
	if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
		return nil, err
	}
	for _, m := range info.Members {
		for _, name := range m.Topics {
			if owner, role := topics.ParseName(name); (owner != group || !role.OfHandlers()) && !slices.Contains(inputs, name) {
				inputs = append(inputs, name)
			}
		}
	}
	return inputs, nil
}

// check returns nil once the input group has passed f.
func (b *Barrier) check(ctx context.Context, inputs []string, f fence) error {
	info, err := b.client.Group(topics.InputGroup(b.process)).Info(ctx)
	if err != nil || f.advance(info.Partitions) == nil {
		return err
	}
	// Nobody will read an input that has been deleted, or whose last build has been rolled back.
	running, err := b.runningInputs(ctx)
	if err != nil {
		return err
	}
	for tp := range f {
		_, err := unexported.Router(b.client).ResolvePartition(ctx, tp.Topic, tp.Partition)
		if errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition) || !slices.Contains(inputs, tp.Topic) && !slices.Contains(running, tp.Topic) {
			delete(f, tp)
		}
	}
	return f.advance(info.Partitions)
}
