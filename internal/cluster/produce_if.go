package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/transport"
)

// ResolveWritable implements [produce.Cluster].
func (r *Router) ResolveWritable(ctx context.Context, topic, topicID string, p partition.PartitionID) (partition.ID, error) {
	if err := errors.Join(partition.CheckName(topic), CheckNotInternal(topic)); err != nil {
		return partition.ID{}, err
	}
	if err := r.awaitWriteHolds(ctx); err != nil {
		return partition.ID{}, err
	}
	isNamed := func(t partition.Topic) bool { return topicID == "" || t.ID.String() == topicID }
	t, err := r.findFor(ctx, topic, acl.Write)
	if err == nil && !isNamed(t) { // the caller may have learned the ID from a more recent view
		if err = r.Sync(ctx); err == nil {
			t, err = r.Find(ctx, topic)
		}
	}
	if err != nil {
		return partition.ID{}, err
	}
	if !isNamed(t) {
		return partition.ID{}, fmt.Errorf("%w and recreated: read the new topic from its start", partition.TopicDeleted)
	}
	id, err := r.ResolvePartition(ctx, topic, p)
	if err == nil && id.Topic != t.ID {
		err = partition.TopicDeleted
	}
	return id, err
}

// ProduceIf implements [produce.Cluster].
func (r *Router) ProduceIf(ctx context.Context, req partition.ProduceIfRequest, batch log.Batch) (resp partition.ProduceIfResponse, err error) {
	if err := r.awaitWriteHolds(ctx); err != nil { // the producer may have found the topic in the cache
		return resp, fmt.Errorf("%w: %w", produce.ErrNotSent, err)
	}
	st, err := r.awaitLeader(ctx, req.ID)
	if errors.Is(err, partition.UnknownTopic) {
		resp.Code = partition.TopicDeleted
		return resp, nil
	}
	if err != nil {
		return resp, fmt.Errorf("no leader: %w: %w", produce.ErrNotSent, err)
	}
	req.Epoch = st.Epoch
	resp, err = r.sendConditionalBatch(ctx, st, req, batch)
	switch {
	case errors.Is(err, transport.ErrUnknownKind):
		resp.Code = partition.Unsupported
		return resp, nil
	case errors.Is(err, transport.ErrRefused):
		r.awaitLeaderChange(ctx, req.ID, st)
		return resp, fmt.Errorf("%w: %w", produce.ErrNotSent, err)
	case err != nil:
		return resp, err
	}
	r.awaitLeaderEpoch(ctx, req.ID, resp.Code, resp.Epoch)
	// A deposed leader lacks the records of its successor, which may end at the expected offset.
	// Leader epochs only increase, so if this one is current now, it was when the broker responded.
	if resp.Outcome == partition.AppendAhead && !r.confirmWithController(ctx, r.sameLeaderEpoch(req.ID, st)) {
		return partition.ProduceIfResponse{Code: partition.NotLeader}, nil
	}
	return resp, nil
}

// sendConditionalBatch is like [Router.sendBatch].
func (r *Router) sendConditionalBatch(ctx context.Context, st partition.State, req partition.ProduceIfRequest, batch log.Batch) (resp partition.ProduceIfResponse, err error) {
	if r.AppendLocallyIf != nil && st.Leader == r.LocalBroker {
		err = r.trackCall(ctx, st.Leader, r.sameLeaderEpoch(req.ID, st), func(ctx context.Context, _ partition.Broker) error {
			resp = r.AppendLocallyIf(ctx, req, batch)
			return nil
		})
		return resp, err
	}
	f := protocol.ProduceIf.RequestFrame(req)
	f.Data = [][]byte{batch}
	if f, err = r.callLeaderWithBatch(ctx, req.ID, st, f); err != nil {
		return resp, err
	}
	if resp, err = protocol.ProduceIf.DecodeResponse(f.Head); err != nil || resp.Code != partition.Denied {
		return resp, err
	}
	return resp, protocol.Denial(f.Data)
}

// confirmWithController reports whether cond holds once the view is up to date.
func (r *Router) confirmWithController(ctx context.Context, cond func() bool) bool {
	ctx, cancel := context.WithCancel(ctx) // so that a change of controller does not end the producer's attempt
	defer cancel()
	return r.Sync(ctx) == nil && cond()
}
