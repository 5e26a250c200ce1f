package handle

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa"
)

// A key's next record starts while the output of its previous one is still in the outbox, so that a
// frequent key does not wait for a commit per record. Only a handler that reads that output waits.

// An outputBarrier lets handlers wait for the output of one transaction. It is guarded by the monitor.
type outputBarrier struct {
	topics map[string]bool // that the output goes to
	done   chan struct{}   // closed when the output is committed or discarded; nil until a handler waits
}

func (b *outputBarrier) add(recs []samsa.Record) {
	if b.topics == nil {
		b.topics = make(map[string]bool)
	}
	for i := range recs {
		if i == 0 || recs[i].Topic != recs[i-1].Topic {
			b.topics[recs[i].Topic] = true
		}
	}
}

// waitFor returns a channel that release closes, or nil if the output has no record for the topic.
func (b *outputBarrier) waitFor(topic string) <-chan struct{} {
	if !b.topics[topic] {
		return nil
	}
	if b.done == nil {
		b.done = make(chan struct{})
	}
	return b.done
}

func (b *outputBarrier) release() {
	if b.done != nil {
		close(b.done)
	}
	*b = outputBarrier{}
}

// AwaitCommit implements cluster.BufferedOutput. If the output is discarded instead, the partitions
// that it came from are dropped, so no result of a handler that depends on it is committed. It acquires
// the monitor.
func (o *outbox) AwaitCommit(ctx context.Context, topic string) error {
	o.mu.Lock()
	done := o.barrier.waitFor(topic) // this output commits after the current transaction
	if t := o.current; done == nil && t != nil {
		done = t.barrier.waitFor(topic)
	}
	o.mu.Unlock()
	if done == nil {
		return nil
	}
	o.urgent.fire()
	select {
	case <-done:
	case <-ctx.Done():
	}
	return o.explainTimeout(ctx.Err())
}

// explainTimeout adds to the expiry of a context why the output is not committed. The result matches
// only what err does, because the waiting handler has not caused that failure. It acquires the monitor.
func (o *outbox) explainTimeout(err error) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.lastErr == nil {
		return err
	}
	return fmt.Errorf("%w; the output of earlier calls is not committed: %s", err, o.lastErr.Error())
}
