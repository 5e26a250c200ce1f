package cluster

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Timing of the attempts to deliver a marker.
const (
	markerAttemptTimeout = 5 * time.Second
	minMarkerBackoff     = 5 * time.Millisecond
	maxMarkerBackoff     = 500 * time.Millisecond
)

// DeliverMarker implements group.TransactionPeers.
func (r *Router) DeliverMarker(ctx context.Context, to txn.Participant, m log.Marker) error {
	return r.deliverMarker(ctx, txn.MarkRequest{Participant: to, Marker: m})
}

// DeliverMarkers implements [group.TransactionPeers]. Each leader gets one request for all its partitions,
// and for a commit a second one, which waits until the markers are committed.
func (r *Router) DeliverMarkers(ctx context.Context, m txn.Markers, readable func()) error {
	requests := r.markRequestsByLeader(m)
	if len(requests) == 0 && m.Marker.Commit {
		readable()
	}
	var readableRequests atomic.Int64
	var sending errgroup.Group
	for _, req := range requests {
		sending.Go(func() error {
			if m.Marker.Commit {
				first := req
				if first.UntilReadable = true; !r.tryDeliverMarker(ctx, first) {
					return r.deliverMarkersSeparately(ctx, req)
				}
				if readableRequests.Add(1) == int64(len(requests)) {
					readable()
				}
			}
			if !r.tryDeliverMarker(ctx, req) {
				return r.deliverMarkersSeparately(ctx, req)
			}
			return nil
		})
	}
	return sending.Wait()
}

// markRequestsByLeader returns a request for each leader, each group, and each partition without a leader.
func (r *Router) markRequestsByLeader(m txn.Markers) (requests []txn.MarkRequest) {
	indexByLeader := make(map[partition.BrokerID]int)
	for _, to := range m.Participants {
		if st, exists := r.View.State(to.Partition); exists && st.Leader != partition.NoBroker {
			if i, ok := indexByLeader[st.Leader]; ok {
				more := cmp.Or(requests[i].More, new([]txn.MarkTarget))
				requests[i].More, *more = more, append(*more, txn.MarkTarget{Partition: to.Partition, Epoch: st.Epoch})
				continue
			}
			indexByLeader[st.Leader] = len(requests)
		}
		requests = append(requests, txn.MarkRequest{Participant: to, Marker: m.Marker, EndsEpoch: m.EndsEpoch})
	}
	return requests
}

// deliverMarkersSeparately retries each participant of req on its own, so that none waits for another.
func (r *Router) deliverMarkersSeparately(ctx context.Context, req txn.MarkRequest) error {
	var sending errgroup.Group
	send := func(to txn.Participant) {
		sending.Go(func() error {
			return r.deliverMarker(ctx, txn.MarkRequest{Participant: to, Marker: req.Marker, EndsEpoch: req.EndsEpoch})
		})
	}
	send(req.Participant)
	for _, t := range txn.Targets(req)[1:] {
		send(txn.Participant{Partition: t.Partition})
	}
	return sending.Wait()
}

// deliverMarker retries until a participant has committed a marker or no longer exists.
func (r *Router) deliverMarker(ctx context.Context, req txn.MarkRequest) error {
	for backoff := minMarkerBackoff; ; backoff = min(2*backoff, maxMarkerBackoff) {
		_, changed := r.View.Changed()
		if r.tryDeliverMarker(ctx, req) {
			return nil
		}
		if err := r.pauseFor(ctx, backoff, changed); err != nil {
			return fmt.Errorf("deliver a marker: %w", err)
		}
	}
}

// tryDeliverMarker reports whether the participants of req have the marker, or need none.
func (r *Router) tryDeliverMarker(ctx context.Context, req txn.MarkRequest) bool {
	ctx, cancel := context.WithTimeout(ctx, markerAttemptTimeout)
	defer cancel()
	if name := req.Participant.Group; name != "" {
		resp, err := invokeCoordinator(ctx, r, protocol.MarkTransaction, name, req)
		return err == nil && resp.Code == partition.OK
	}
	id := req.Participant.Partition
	if _, exists := r.View.State(id); !exists { // it was deleted, or this broker's metadata is behind
		if r.Sync(ctx) != nil {
			return false
		}
		if _, exists = r.View.State(id); !exists {
			return req.More == nil
		}
	}
	st, err := r.awaitLeader(ctx, id)
	if err != nil {
		return false
	}
	req.Epoch = st.Epoch
	resp, err := invoke(ctx, r, protocol.MarkTransaction, st.Leader, req, r.sameLeaderEpoch(id, st))
	return err == nil && (resp.Code == partition.OK || resp.Code == partition.InvalidTopic && req.More == nil) // an internal topic takes no transactional batches
}
