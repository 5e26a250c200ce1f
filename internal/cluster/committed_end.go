package cluster

import (
	"context"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// This file has the requests of rule T19 of package txn.

// committedEndBackoff is the pause before a leader is asked again. It has usually waited itself.
const committedEndBackoff = 100 * time.Millisecond

// CommittedEnd returns how far a reader must read to have the committed records below
// info.HighWatermark. The result omits the transactions without a verdict, unless committed records
// lie behind them, and CommittedEnd then waits for their end.
//
// After any failure, and on Apache Kafka, it returns the high watermark.
func (r *Router) CommittedEnd(ctx context.Context, id partition.ID, info partition.InfoResponse) log.Offset {
	if info.Stable() >= info.HighWatermark {
		return info.HighWatermark
	}
	req := protocol.CommittedEndRequest{ID: id, Epoch: info.Epoch, HighWatermark: info.HighWatermark}
	var timer AttemptTimer
	for {
		attempt, stop := timer.Start(ctx)
		resp, err := invoke(attempt, r, protocol.FindCommittedEnd, info.Leader, req, r.sameLeader(id, info.Leader))
		stop()
		if err == nil && resp.Code == partition.OK {
			return resp.End
		}
		if err != nil || resp.Code != partition.NotAvailable || !sleep.For(ctx, committedEndBackoff) {
			return info.HighWatermark
		}
	}
}

// CheckVerdict implements node.TransactionCoordinators.
func (tc TransactionClient) CheckVerdict(ctx context.Context, req txn.VerdictRequest) (txn.VerdictResponse, error) {
	return invokeCoordinatorOf(ctx, tc.router, protocol.CheckVerdict, req, func(partitions int) partition.PartitionID {
		return txn.PartitionOfProducer(req.Producer.ID, partitions)
	})
}
