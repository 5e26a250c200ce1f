package sharegroup

import (
	"context"
	"sync"
	"time"
)

// queues lines up the fetches of a group that ask for the same partitions. Only the first one reads and waits at the
// leaders, so a new record wakes one worker, and workers take turns. The zero value is ready to use.
type queues struct {
	mu      sync.Mutex
	byGroup map[string]map[uint64]*queue // by a hash of the partitions
}

type queue struct {
	head chan struct{} // capacity 1; holds a value while a fetch is at the head

	// These are guarded by queues.mu.
	fetches   int
	interrupt context.CancelFunc // ends the head's wait; may be nil
}

// join adds a fetch to its queue. The fetch must call leave.
func (qs *queues) join(group string, partitions uint64) (q *queue, leave func()) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.byGroup == nil {
		qs.byGroup = make(map[string]map[uint64]*queue)
	}
	if qs.byGroup[group] == nil {
		qs.byGroup[group] = make(map[uint64]*queue)
	}
	if q = qs.byGroup[group][partitions]; q == nil {
		q = &queue{head: make(chan struct{}, 1)}
		qs.byGroup[group][partitions] = q
	}
	q.fetches++
	return q, func() {
		qs.mu.Lock()
		defer qs.mu.Unlock()
		if q.fetches--; q.fetches == 0 {
			if delete(qs.byGroup[group], partitions); len(qs.byGroup[group]) == 0 {
				delete(qs.byGroup, group)
			}
		}
	}
}

// awaitHead reports whether the caller has reached the head before the deadline. If so, it must call passHead.
func (q *queue) awaitHead(ctx context.Context, deadline time.Time) bool {
	select {
	case q.head <- struct{}{}:
		return true
	default:
	}
	select {
	case q.head <- struct{}{}:
		return true
	case <-time.After(max(time.Until(deadline), 1)):
	case <-ctx.Done():
	}
	return false
}

func (q *queue) passHead() { <-q.head }

// interruptible returns a context for the head of q, which ends when records of its group become available.
func (qs *queues) interruptible(ctx context.Context, q *queue) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q.interrupt = cancel
	return ctx, cancel
}

func (qs *queues) interrupt(group string) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	for _, q := range qs.byGroup[group] {
		if q.interrupt != nil {
			q.interrupt()
		}
	}
}
