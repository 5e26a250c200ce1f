package cluster

import (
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
func (tc TransactionClient) DeliverMarker(ctx context.Context, to txn.Participant, m log.Marker) error {
	return tc.deliverMarker(ctx, txn.MarkRequest{Participant: to, Marker: m})
}

// DeliverMarkers implements [group.TransactionPeers]. Each leader gets one request for all its partitions,
// and for a commit a second one, which waits until the markers are committed.
func (tc TransactionClient) DeliverMarkers(ctx context.Context, m txn.Markers, readable func()) error {
	requests := tc.markRequestsByLeader(m)
	if len(requests) == 0 && m.Marker.Commit {
		readable()
	}
	var readableRequests atomic.Int64
	var sending errgroup.Group
	for _, req := range requests {
		sending.Go(func() error {
			if m.Marker.Commit {
				first := req
				if first.UntilReadable = true; !tc.tryDeliverMarker(ctx, first) {
					return tc.deliverMarkersSeparately(ctx, req)
				}
				if readableRequests.Add(1) == int64(len(requests)) {
					readable()
				}
			}
			if !tc.tryDeliverMarker(ctx, req) {
				return tc.deliverMarkersSeparately(ctx, req)
			}
			return nil
		})
	}
	return sending.Wait()
}

// markRequestsByLeader returns a request for each leader, each group, and each partition without a leader.
func (tc TransactionClient) markRequestsByLeader(m txn.Markers) (requests []txn.MarkRequest) {
	indexByLeader := make(map[partition.BrokerID]int)
	for _, to := range m.Participants {
		if st, exists := tc.router.View.State(to.Partition); exists && st.Leader != partition.NoBroker {
			if i, ok := indexByLeader[st.Leader]; ok {
				requests[i].More = append(requests[i].More, txn.MarkTarget{Partition: to.Partition, Epoch: st.Epoch})
				continue
			}
			indexByLeader[st.Leader] = len(requests)
		}
		requests = append(requests, txn.MarkRequest{Participant: to, Marker: m.Marker, EndsEpoch: m.EndsEpoch})
	}
	return requests
}

// deliverMarkersSeparately retries each participant of req on its own, so that none waits for another.
func (tc TransactionClient) deliverMarkersSeparately(ctx context.Context, req txn.MarkRequest) error {
	var sending errgroup.Group
	send := func(to txn.Participant) {
		sending.Go(func() error {
			return tc.deliverMarker(ctx, txn.MarkRequest{Participant: to, Marker: req.Marker, EndsEpoch: req.EndsEpoch})
		})
	}
	send(req.Participant)
	for _, t := range req.More {
		send(txn.Participant{Partition: t.Partition})
	}
	return sending.Wait()
}

// deliverMarker retries until a participant has committed a marker or no longer exists.
func (tc TransactionClient) deliverMarker(ctx context.Context, req txn.MarkRequest) error {
	for backoff := minMarkerBackoff; ; backoff = min(2*backoff, maxMarkerBackoff) {
		_, changed := tc.router.View.Changed()
		if tc.tryDeliverMarker(ctx, req) {
			return nil
		}
		if err := tc.router.pauseFor(ctx, backoff, changed); err != nil {
			return fmt.Errorf("deliver a marker: %w", err)
		}
	}
}

// tryDeliverMarker reports whether the participants of req have the marker, or need none.
func (tc TransactionClient) tryDeliverMarker(ctx context.Context, req txn.MarkRequest) bool {
	ctx, cancel := context.WithTimeout(ctx, markerAttemptTimeout)
	defer cancel()
	if name := req.Participant.Group; name != "" {
		resp, err := invokeCoordinator(ctx, tc.router, protocol.MarkTransaction, name, req)
		return err == nil && resp.Code == partition.OK
	}
	id := req.Participant.Partition
	if _, exists := tc.router.View.State(id); !exists { // it was deleted, or this broker's metadata is behind
		if tc.router.Sync(ctx) != nil {
			return false
		}
		if _, exists = tc.router.View.State(id); !exists {
			return len(req.More) == 0
		}
	}
	st, err := tc.router.awaitLeader(ctx, id)
	if err != nil {
		return false
	}
	req.Epoch = st.Epoch
	resp, err := invoke(ctx, tc.router, protocol.MarkTransaction, st.Leader, req, tc.router.sameLeaderEpoch(id, st))
	return err == nil && (resp.Code == partition.OK || resp.Code == partition.InvalidTopic && len(req.More) == 0) // an internal topic takes no transactional batches
}
