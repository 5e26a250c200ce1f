package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/fetchbudget"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

// HandleRead serves a consumer's read of committed records. It returns promptly once ctx is
// canceled.
func (n *Node) HandleRead(ctx context.Context, req partition.ReadRequest) (partition.ReadResponse, [][]byte) {
	reservation := fetchbudget.FromContext(ctx)
	params := replica.Serving{Budget: int(reservation.LimitBytes(req.MaxBytes)), Least: int(req.MinBytes), Fill: req.Fill, Remote: req.Remote}
	s := n.newConsumerFetch(params, len(req.Partitions), reservation)
	defer n.releaseActiveFetch(s)
	for i := range req.Partitions {
		n.validateRead(ctx, &req.Partitions[i], req.Uncommitted, &s.Parts[i])
	}
	data := s.readInTurn(ctx, time.Duration(req.MaxWaitMs)*time.Millisecond)
	resp := partition.ReadResponse{Partitions: make([]partition.ReadAnswer, len(s.Parts))}
	for i := range s.Parts {
		if len(data[i]) > 0 {
			n.workers.counters.addBytesRead(s.Parts[i].Replica.Topic.Name, len(data[i]))
		}
		a := s.Parts[i].Answer
		epoch, leader := n.leaderOf(req.Partitions[i].ID)
		resp.Partitions[i] = partition.ReadAnswer{
			Code: a.Code, HighWatermark: a.HighWatermark, Start: a.Start, Epoch: epoch, Leader: leader, Undecided: s.Parts[i].Undecided,
		}
		if a.Code == partition.OK {
			addCompactionBounds(&resp.Partitions[i], &s.Parts[i], len(data[i]) > 0)
		}
	}
	return resp, data
}

// addCompactionBounds sets a.Removed, and raises the high watermark and the stable offset of a above
// the keys that compaction may have seen during the read of p. Compaction stays below both, but
// before this leader epoch the high watermark may have been as high as the epoch's start.
func addCompactionBounds(a *partition.ReadAnswer, p *local.Part, hasBatches bool) {
	removed, view := p.Replica.Log.RemovedBelow(), p.Replica.View(p.Role)
	if p.Replica.Role() != p.Role || view.High < p.Role.Begin {
		return
	}
	a.Removed, a.RemovedKnown = removed, true
	if hasBatches {
		a.HighWatermark, a.Undecided = view.High, view.Undecided
	}
}

// validateRead checks whether this broker can serve a read of the partition at the requested
// offset. It stores the result in part, which must be zero.
func (n *Node) validateRead(ctx context.Context, p *partition.ReadPartition, uncommitted bool, part *local.Part) {
	r, role, code := n.servingReplica(ctx, p.ID, p.Epoch)
	if code != partition.OK {
		part.Served = replica.RefuseRead(p, code)
		return
	}
	part.Served = replica.ServeRead(p, r.View(role), role.Begin)
	part.Replica, part.Role, part.Uncommitted = &r.Replica, role, uncommitted
}

// HandleInfo returns the offsets of a partition that this broker leads. It reports any damage to
// the local replica whether or not the broker is the leader.
func (n *Node) HandleInfo(ctx context.Context, req partition.InfoRequest) partition.InfoResponse {
	r, role, code := n.leaderReplica(ctx, req.ID, log.NoEpoch)
	epoch, leader := n.leaderOf(req.ID)
	resp := partition.InfoResponse{Code: code, Epoch: epoch, Leader: leader, Damage: n.describeReplicaDamage(req.ID)}
	if own := n.replica(req.ID); req.Size && own != nil {
		resp.Size, _ = own.Log.Size() // fails if the log is damaged or closed
	}
	if code != partition.OK {
		return resp
	}
	resp.Leader = n.self
	r.awaitMarkers(ctx, role)
	restoring := r.Restoring() // before the offsets, which are final only afterwards
	stable, view := r.StableOffset(), r.View(role)
	resp.Epoch, resp.Start, resp.HighWatermark, resp.End, resp.Undecided = role.Epoch, view.Start, view.High, view.End, view.Undecided
	resp.ReadAhead = max(resp.Stable()-stable, 0)
	if restoring || resp.HighWatermark < role.Begin {
		resp.Code = partition.NotAvailable
	}
	if first, ok := r.Log.EpochAt(resp.Start); ok {
		resp.EpochsSinceStart = role.Epoch - first
	}
	if req.FindNext && resp.Code == partition.OK && n.beginLogSearch(ctx) {
		// After a failed read, the caller falls back to From. Readers report the damage.
		if next, err := r.NextVisible(req.From, resp.Stable()); err == nil && r.Role() == role {
			resp.Next, resp.NextKnown = min(next, resp.HighWatermark), true
		}
		n.endLogSearch()
	}
	if req.Transactions {
		resp.Open = r.describeOpenTransactions(time.Now())
	}
	if req.Producers > 0 {
		resp.Producers = r.Log.Producers(min(int(req.Producers), partition.MaxListedProducers))
	}
	followers := make(chan []partition.FollowerAnswer, 1)
	r.submitOp(readOnlyOp(func() { followers <- r.followerProgress() }))
	select {
	case resp.Followers = <-followers:
	case <-ctx.Done():
	}
	return resp
}

// HandleFindTime returns the offset of the first committed record at or after a time.
func (n *Node) HandleFindTime(ctx context.Context, req partition.FindTimeRequest) partition.FindTimeResponse {
	return n.findCommittedRecord(ctx, req.ID, req.Uncommitted, func(l *log.Log, upTo log.Offset) (log.Offset, bool, error) {
		if req.Uncommitted {
			return l.OffsetAt(req.Time, upTo)
		}
		return l.CommittedOffsetAt(req.Time, upTo)
	})
}

// HandleFindMaxTime returns the offset of the first committed record with the greatest timestamp.
func (n *Node) HandleFindMaxTime(ctx context.Context, req partition.FindMaxTimeRequest) partition.FindTimeResponse {
	return n.findCommittedRecord(ctx, req.ID, req.Uncommitted, func(l *log.Log, upTo log.Offset) (log.Offset, bool, error) {
		if req.Uncommitted {
			return l.OffsetOfMaxTimestamp(upTo)
		}
		return l.CommittedOffsetOfMaxTimestamp(upTo)
	})
}

// findCommittedRecord searches the log of a partition that this broker leads, up to its stable
// offset, or with uncommitted its high watermark.
func (n *Node) findCommittedRecord(ctx context.Context, id partition.ID, uncommitted bool, search func(l *log.Log, upTo log.Offset) (log.Offset, bool, error)) partition.FindTimeResponse {
	r, role, code := n.servingReplica(ctx, id, log.NoEpoch)
	epoch, leader := n.leaderOf(id)
	resp := partition.FindTimeResponse{Code: code, Epoch: epoch, Leader: leader}
	if code != partition.OK {
		return resp
	}
	resp.Leader, resp.Epoch, resp.Offset = n.self, role.Epoch, r.HighWatermark()
	if resp.Offset < role.Begin {
		resp.Code = partition.NotAvailable
		return resp
	}
	if !uncommitted {
		r.awaitMarkers(ctx, role) // the search ends at the markers that are committed
		resp.Offset = r.StableOffset()
	}
	if !n.beginLogSearch(ctx) {
		resp.Code = partition.NotAvailable
		return resp
	}
	defer n.endLogSearch()
	off, found, err := search(r.Log, resp.Offset)
	switch {
	case r.Role() != role: // as a follower, the replica may have truncated its log
		resp.Code = partition.NotLeader
	case err != nil:
		resp.Code = r.ReadFault(r.Log.Start(), err)
	case found:
		resp.Found, resp.Offset = true, off
	}
	return resp
}

// followerProgress returns the offset that each follower has acknowledged. The caller must own the
// replica.
func (r *Replica) followerProgress() (list []partition.FollowerAnswer) {
	if r.Leader == nil {
		return nil
	}
	for _, f := range r.Leader.Followers() {
		list = append(list, partition.FollowerAnswer{ID: f.ID, Held: f.Ack})
	}
	return list
}

// metadataWaitTimeout is how long a request waits for this broker to catch up with metadata that
// the sender already has.
const metadataWaitTimeout = 100 * time.Millisecond

// servingReplica is [Node.leaderReplica] for a client that reads or writes records, and must wait
// while the topic is being restored.
func (n *Node) servingReplica(ctx context.Context, id partition.ID, epoch log.Epoch) (*Replica, *local.Role, partition.Code) {
	r, role, code := n.leaderReplica(ctx, id, epoch)
	if code == partition.OK && r.Restoring() {
		return nil, nil, partition.NotAvailable
	}
	return r, role, code
}

// leaderReplica returns the replica and role of a partition that this broker leads. It waits for
// pending role changes, and also waits briefly if the sender seems to have newer metadata.
func (n *Node) leaderReplica(ctx context.Context, id partition.ID, epoch log.Epoch) (*Replica, *local.Role, partition.Code) {
	var timeout <-chan time.Time
	for {
		view := n.viewPartition(id)
		var role *local.Role
		if view.replica != nil {
			role = view.replica.Role()
		}
		code := local.Admit(view.state, role, epoch)
		wait := view.metadataChanged
		switch code {
		case partition.OK:
			return view.replica, role, code
		case partition.FencedEpoch:
			return nil, nil, code
		case partition.NotLeader:
			if view.state.OnlyReplicaMayBeIncomplete() && view.state.Replicas[0] == n.self && n.describeReplicaDamage(id) != "" {
				return nil, nil, partition.ReplicaDamaged
			}
			wait = view.roleChangesApplied
		default:
		}
		if wait == nil {
			return nil, nil, code
		}
		if code != partition.NotLeader && timeout == nil {
			timer := time.NewTimer(metadataWaitTimeout)
			defer timer.Stop()
			timeout = timer.C
		}
		select {
		case <-wait:
		case <-timeout:
			return nil, nil, code
		case <-ctx.Done():
			return nil, nil, code
		case <-n.ctx.Done(): // role changes are no longer applied
			return nil, nil, code
		}
	}
}

// produceError returns the response to a failed produce request, including the leader that this
// broker knows.
func (n *Node) produceError(id partition.ID, code partition.Code) partition.ProduceResponse {
	epoch, leader := n.leaderOf(id)
	resp := partition.ProduceResponse{Code: code, Epoch: epoch, Leader: leader}
	if code == partition.DiskFull {
		resp.Reason = n.explainFullDisk(id)
	}
	return resp
}

func (p *metadataCache) leaderOf(id partition.ID) (log.Epoch, partition.BrokerID) {
	if st, ok := p.State(id); ok {
		return st.Epoch, st.Leader
	}
	return log.NoEpoch, partition.NoBroker
}
