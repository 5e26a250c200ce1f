package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// HandleCountHeld counts the records of a led partition that a handler still needs, and that the requested limits
// would delete.
func (n *Node) HandleCountHeld(ctx context.Context, req partition.CountHeldRequest) partition.CountHeldResponse {
	r, role, code := n.servingReplica(ctx, req.ID, log.NoEpoch)
	if code != partition.OK {
		return partition.CountHeldResponse{Code: code}
	}
	if r.HighWatermark() < role.Begin {
		return partition.CountHeldResponse{Code: partition.NotAvailable}
	}
	resp := r.countHeld(ctx, req.Limits)
	if r.Role() != role { // as a follower, the replica may have truncated its log
		return partition.CountHeldResponse{Code: partition.NotLeader}
	}
	return resp
}

func (r *Replica) countHeld(ctx context.Context, limits partition.Limits) partition.CountHeldResponse {
	deletedBelow, err := r.EndOfRecordsBeyond(time.Now(), limits)
	if err != nil {
		return partition.CountHeldResponse{Problem: err.Error()}
	}
	end := deletedBelow
	if limits.TombstoneRetention > 0 {
		end = r.StableOffset()
	}
	if end <= r.Log.FirstUndeletedOffset() || r.env.groups.poll == nil {
		return partition.CountHeldResponse{}
	}
	need := newHoldRound(0).firstNeed(r, end)
	if need.err != nil { // it may name a group that the client must not see; the broker has logged it
		return partition.CountHeldResponse{Problem: "a group's coordinator is unavailable"}
	}
	tombstones, err := r.Log.CountExpiringTombstones(ctx, max(need.offset, deletedBelow), end)
	if err != nil {
		return partition.CountHeldResponse{Problem: err.Error()}
	}
	return partition.CountHeldResponse{Records: int64(max(deletedBelow-need.offset, 0)) + tombstones, Group: need.group}
}
