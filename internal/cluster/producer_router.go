package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

// A ProducerRouter is the Router of one producer. It knows which partitions that producer waits for.
type ProducerRouter struct {
	*Router
	Purpose partition.Purpose // of the batches that Produce sends

	senders   map[partition.BrokerID]*leaderSender // owned by the producer's dispatcher
	collected []*sharedRequest                     // since the last call of SendRequests; also owned by it

	mu             sync.Mutex
	unacknowledged map[partition.ID]struct{} // the partitions whose latest request is in flight or may be retried
}

// ForProducer returns the cluster for a new producer.
func (r *Router) ForProducer() *ProducerRouter {
	return &ProducerRouter{
		Router:         r,
		senders:        make(map[partition.BrokerID]*leaderSender),
		unacknowledged: make(map[partition.ID]struct{}),
	}
}

// Produce implements [produce.Cluster].
func (r *ProducerRouter) Produce(ctx context.Context, req partition.ProduceRequest, batch log.Batch) (partition.ProduceResponse, error) {
	req.Purpose = r.Purpose
	r.noteRequest(req.ID)
	resp, err := r.Router.Produce(ctx, req, batch)
	if err == nil {
		r.noteResponse(req.ID, resp.Code)
	}
	return resp, err
}

func (r *ProducerRouter) noteRequest(id partition.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unacknowledged[id] = struct{}{}
}

func (r *ProducerRouter) noteResponse(id partition.ID, code partition.Code) {
	if code.Retriable() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.unacknowledged, id)
}

// ExplainSend is [Router.Explain] for the error of a send.
func (r *ProducerRouter) ExplainSend(ctx context.Context, err error) error {
	if !hasGivenUp(ctx, err) {
		return err
	}
	failed, ok := errors.AsType[*produce.Error](err)
	if !ok {
		return r.Explain(ctx, err, r.pendingPartitions())
	}
	own := OnPartition(failed.Topic, failed.Partition)
	_, found := r.firstOutage(own)
	switch {
	case !found && errors.Is(err, partition.TimedOut):
		return fmt.Errorf("%w; the leader waits for its disk, or for in-sync replicas that are slow or cannot reach it", err)
	case found || failed.Unknown:
		return r.Explain(ctx, err, own)
	}
	return r.Explain(ctx, err, r.pendingPartitions()) // their records may have filled the buffer
}

// ExplainFlush is [Router.Explain] for a call that waits for all of the producer's records.
func (r *ProducerRouter) ExplainFlush(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	return r.Explain(ctx, err, r.pendingPartitions())
}

func (r *ProducerRouter) pendingPartitions() (deps Dependencies) {
	r.mu.Lock()
	ids := slices.Collect(maps.Keys(r.unacknowledged))
	r.mu.Unlock()
	for _, id := range ids {
		if t, exists := r.View.TopicByID(id.Topic); exists {
			deps.Partitions = append(deps.Partitions, consume.TopicPartition{Topic: t.Config.Name, Partition: id.Partition})
		}
	}
	slices.SortFunc(deps.Partitions, func(a, b consume.TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return deps
}
