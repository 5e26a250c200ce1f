package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/transport"
)

// Produce implements [produce.Cluster].
func (r *Router) Produce(ctx context.Context, req partition.ProduceRequest, batch log.Batch) (partition.ProduceResponse, error) {
	if err := r.awaitWriteHolds(ctx); err != nil { // the producer may have found the topic in the cache
		return partition.ProduceResponse{}, fmt.Errorf("%w: %w", produce.ErrNotSent, err)
	}
	st, err := r.awaitLeader(ctx, req.ID)
	if errors.Is(err, partition.UnknownTopic) {
		return partition.ProduceResponse{Code: partition.TopicDeleted}, nil // a recreated topic has a different ID
	}
	if err != nil {
		return partition.ProduceResponse{}, fmt.Errorf("no leader: %w: %w", produce.ErrNotSent, err)
	}
	req.Epoch = st.Epoch
	resp, err := r.sendBatch(ctx, st, req, batch)
	if errors.Is(err, transport.ErrRefused) {
		r.awaitLeaderChange(ctx, req.ID, st)
		return partition.ProduceResponse{}, fmt.Errorf("%w: %w", produce.ErrNotSent, err)
	}
	if err == nil {
		r.awaitLeaderEpoch(ctx, req.ID, resp.Code, resp.Epoch)
	}
	return resp, err
}

// StartProduce appends a batch in the leader epoch of st, without waiting for the acknowledgement.
// It returns false, and has appended nothing, unless the client's own broker is that leader. The
// caller then uses [Router.Produce], because calls to other brokers are not ordered.
//
// If wait is nil, resp is final. Otherwise the batch is in the log, and the caller must call wait
// once, which returns the code of resp. The broker does not retain the batch, unless resp.Code is
// TimedOut.
func (r *Router) StartProduce(ctx context.Context, st partition.State, req partition.ProduceRequest, batch log.Batch) (resp partition.ProduceResponse, wait func(context.Context) partition.Code, ok bool) {
	if r.StartAppendLocally == nil || st.Leader != r.LocalBroker || len(r.currentWriteHolds()) > 0 {
		return resp, nil, false
	}
	req.Epoch = st.Epoch
	stillLeader := r.sameLeaderEpoch(req.ID, st)
	var awaitAcks func(context.Context) partition.Code
	err := r.trackCall(ctx, r.LocalBroker, stillLeader, func(ctx context.Context, _ partition.Broker) error {
		resp, awaitAcks = r.StartAppendLocally(ctx, req, batch)
		return nil
	})
	if awaitAcks == nil {
		return resp, nil, err == nil
	}
	return resp, func(ctx context.Context) (code partition.Code) {
		r.trackWait(ctx, r.LocalBroker, stillLeader, func(ctx context.Context) { code = awaitAcks(ctx) })
		return code
	}, true
}

// trackWait calls wait once, as a call in flight, which ends if the leader changes or the router is closed.
func (r *Router) trackWait(ctx context.Context, leader partition.BrokerID, stillLeader func() bool, wait func(context.Context)) {
	refused := r.trackCall(ctx, leader, stillLeader, func(ctx context.Context, _ partition.Broker) error {
		wait(ctx)
		return nil
	})
	if refused != nil { // take the result if it has arrived, and otherwise withdraw the request
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		wait(ctx)
	}
}

// sendBatch sends a batch to the partition's leader. If the leader is the client's own broker, that
// is a direct function call without encoding.
func (r *Router) sendBatch(ctx context.Context, st partition.State, req partition.ProduceRequest, batch log.Batch) (resp partition.ProduceResponse, err error) {
	if r.AppendLocally != nil && st.Leader == r.LocalBroker {
		err = r.trackCall(ctx, st.Leader, r.sameLeaderEpoch(req.ID, st), func(ctx context.Context, _ partition.Broker) error {
			resp = r.AppendLocally(ctx, req, batch)
			return nil
		})
		return resp, err
	}
	var m struct { // a single allocation for both; cheaper than protocol.Produce.RequestFrame
		head [64]byte
		data [1][]byte
	}
	w := wire.NewWriter(m.head[:0])
	req.Layout(w.Codec())
	m.data[0] = batch
	f := transport.Frame{Kind: protocol.Produce.Kind, Head: w.Bytes(), Data: m.data[:], Bulk: protocol.Produce.CarriesBatches}
	if f, err = r.callLeaderWithBatch(ctx, req.ID, st, f); err != nil {
		return resp, err
	}
	if resp, err = protocol.Produce.DecodeResponse(f.Head); err != nil {
		return resp, err
	}
	return resp, protocol.Denial(f.Data)
}

// Topic implements [produce.Cluster]. If the topic does not exist, it logs a warning and waits
// until the topic is created.
func (r *Router) Topic(ctx context.Context, name string) (produce.Topic, error) {
	if err := errors.Join(partition.CheckName(name), CheckNotInternal(name)); err != nil {
		return produce.Topic{}, err
	}
	if err := r.awaitWriteHolds(ctx); err != nil {
		return produce.Topic{}, err
	}
	t, err := r.findFor(ctx, name, acl.Write)
	if errors.Is(err, partition.UnknownTopic) {
		r.warnMissingTopic(name)
		ctx, done := r.reportTopicWait(ctx, name)
		defer done()
		waited := r.WaitUntil(ctx, func() (ok bool) {
			t, ok = r.View.Topic(name)
			return ok
		})
		if waited != nil {
			return produce.Topic{}, fmt.Errorf("%w: %w", err, waited)
		}
	} else if err != nil {
		return produce.Topic{}, err
	}
	r.setTopicMissing(name, false)
	return r.producerTopic(t)
}

// CachedTopic is like [Router.Topic], but consults only the view and never waits. Producers use it
// to refresh their metadata.
func (r *Router) CachedTopic(name string) (produce.Topic, error) {
	t, ok := r.View.Topic(name)
	if !ok && r.AwaitsRestore(name) {
		return produce.Topic{}, errAwaitingRestore
	}
	if !ok {
		return produce.Topic{}, partition.UnknownTopic
	}
	return r.producerTopic(t)
}

// CachedTopicConfig returns the configuration of a topic in the view. Producers use it to check
// scheduled records.
func (r *Router) CachedTopicConfig(id partition.UUID) (partition.TopicConfig, bool) {
	t, ok := r.View.TopicByID(id)
	return t.Config, ok
}

// Outdated returns a flag that is set at the next change of the view.
func (r *Router) Outdated() *atomic.Bool { return r.View.Outdated() }

func (r *Router) producerTopic(t partition.Topic) (produce.Topic, error) {
	maxBatchBytes := cmp.Or(t.Config.MaxBatchBytes, -1) // zero for a Kafka topic whose configs the client may not read
	return produce.Topic{
		ID: t.ID, Partitions: len(t.Partitions), MaxBatchBytes: maxBatchBytes, Keyed: t.Config.Compact, KeyHash: t.Config.KeyHash,
		KeyHistory:      t.Config.KeyHistory,
		DeepWindow:      t.Config.KeyHistory && r.MetadataLevel() >= partition.LevelOfDeepWindows,
		TimestampLimits: partition.TimestampLimitsOf(t.Config),
	}, t.Config.KeyHash.Check()
}
