package produce

import (
	"context"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// testHooks connects a producer to package samsatest. It is zero outside a test cluster.
type testHooks struct {
	registry   *testhook.Registry
	unregister func()
	observer   testhook.Observer // nil unless the client belongs to a deployed service
}

func (p *Producer) registerTestHooks() {
	if r := p.cluster.TestHooks(); r != nil {
		p.testHooks.registry, p.testHooks.observer = r, p.cluster.TestObserver()
		p.testHooks.unregister = r.Producers.Add(testhook.Producer{Pending: p.pendingTopics})
	}
}

func (p *Producer) unregisterTestHooks() {
	if p.testHooks.registry != nil {
		p.testHooks.unregister()
	}
}

// pendingTopics returns the topic of each queue that has records or is running their callbacks.
func (p *Producer) pendingTopics() (topics []string) {
	for _, q := range p.queues() {
		q.mu.Lock()
		if q.isSending() {
			topics = append(topics, q.topic.name)
		}
		q.mu.Unlock()
	}
	return topics
}

// An injectedError is the result of an attempt that a test has made fail. It is never retried.
type injectedError struct{ outcomeUnknown bool }

func (injectedError) Error() string { return testhook.ErrInjected.Error() }
func (injectedError) Unwrap() error { return testhook.ErrInjected }

// intercept is [testhook.Registry.Intercept] for a batch.
func (q *partitionQueue) intercept(data log.Batch, write func() (stored bool)) (testhook.Fault, bool) {
	hooks, w := &q.producer.testHooks, testhook.Write{Topic: q.topic.name}
	if hooks.observer == nil || data.Transactional() {
		return hooks.registry.Intercept(nil, w, write)
	}
	for rec, err := range data.Records() {
		if err == nil {
			w.Records = append(w.Records, testhook.Record{Topic: q.topic.name, Number: int(q.id.Partition), Key: rec.Key, Value: rec.Value})
		}
	}
	return hooks.registry.Intercept(hooks.observer, w, write)
}

// mayBeIntercepted reports whether a test may want to inject a fault into the queue's next attempt.
func (q *partitionQueue) mayBeIntercepted() bool {
	hooks := &q.producer.testHooks
	return hooks.observer != nil || hooks.registry != nil && hooks.registry.Armed(testhook.Target{Topic: q.topic.name})
}

// produce calls [Cluster.Produce], subject to the faults that a test has armed.
func (q *partitionQueue) produce(ctx context.Context, req partition.ProduceRequest, data log.Batch) (resp partition.ProduceResponse, err error) {
	p := q.producer
	if p.testHooks.registry == nil {
		return p.cluster.Produce(ctx, req, data)
	}
	fault, triggered := q.intercept(data, func() bool {
		resp, err = p.cluster.Produce(ctx, req, data)
		return err == nil && resp.Code == partition.OK
	})
	if triggered {
		return partition.ProduceResponse{}, injectedError{fault.Unknown}
	}
	return resp, err
}

// produceIf is [partitionQueue.produce] for [Cluster.ProduceIf].
func (q *partitionQueue) produceIf(ctx context.Context, req partition.ProduceIfRequest, data log.Batch) (resp partition.ProduceIfResponse, err error) {
	p := q.producer
	if p.testHooks.registry == nil {
		return p.cluster.ProduceIf(ctx, req, data)
	}
	fault, triggered := q.intercept(data, func() bool {
		resp, err = p.cluster.ProduceIf(ctx, req, data)
		return err == nil && resp.Code == partition.OK && resp.Outcome == partition.AppendStored
	})
	if triggered {
		return partition.ProduceIfResponse{}, injectedError{fault.Unknown}
	}
	return resp, err
}
