package cluster

import (
	"context"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// This file has the three ways to read a partition's offsets. All wait for a leader, and for any [BufferedOutput]
// of their context. They differ in whether the leader must confirm that it has not been replaced.

// LeaderInfo returns the ID and all offsets of a partition. A replaced leader may report outdated ones.
func (r *Router) LeaderInfo(ctx context.Context, topic string, p partition.PartitionID) (partition.ID, partition.InfoResponse, error) {
	return r.askForInfo(ctx, topic, p, func() bool { return false })
}

// LatestInfo is [Router.LeaderInfo] with offsets that cover all records that were committed before the call.
func (r *Router) LatestInfo(ctx context.Context, topic string, p partition.PartitionID) (partition.ID, partition.InfoResponse, error) {
	return r.askForInfo(ctx, topic, p, func() bool { return true })
}

// Bounds returns the ID, the log start offset and the high watermark of a partition. They are those of
// [Router.LatestInfo] while the client knows a controller. Otherwise any leader will do, so that the records of a
// cluster that has lost its quorum can still be read. Bounds first calls [Router.AwaitRestored].
func (r *Router) Bounds(ctx context.Context, topic string, p partition.PartitionID) (id partition.ID, start, end log.Offset, err error) {
	if err := r.AwaitRestored(ctx, topic); err != nil {
		return id, 0, 0, WrapError(formatPartitionName(topic, p), err)
	}
	id, info, err := r.askForInfo(ctx, topic, p, r.knowsController)
	return id, info.Start, info.HighWatermark, err
}

// infoForRange returns offsets like [Router.Bounds], but saves the confirmation if a range ends within them anyway.
func (r *Router) infoForRange(ctx context.Context, topic string, p partition.PartitionID, to log.Offset) (partition.ID, partition.InfoResponse, error) {
	if to != -1 {
		if id, info, err := r.LeaderInfo(ctx, topic, p); err != nil || to <= info.HighWatermark {
			return id, info, err
		}
	}
	return r.askForInfo(ctx, topic, p, r.knowsController)
}

func (r *Router) askForInfo(ctx context.Context, topic string, p partition.PartitionID, mustConfirm func() bool) (id partition.ID, info partition.InfoResponse, err error) {
	if err := AwaitBufferedOutput(ctx, topic); err != nil {
		return id, info, err
	}
	err = r.AskLeader(ctx, topic, p, func(found partition.ID, leader partition.BrokerID) (_ partition.Code, err error) {
		id = found
		req := partition.InfoRequest{ID: id, Confirm: mustConfirm()}
		info, err = r.Info(ctx, leader, req)
		return info.Code, err
	})
	return id, info, err
}
