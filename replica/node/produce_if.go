package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/local"
)

// ProduceIf is like [Node.Produce], but appends the batch only if the log ends at req.ExpectedEnd.
// Otherwise it waits until the log is committed up to its end, and reports whether the batch at
// that offset is the same one. Until then, a failover could truncate the records that are in the way.
func (n *Node) ProduceIf(ctx context.Context, req partition.ProduceIfRequest, batch log.Batch) partition.ProduceIfResponse {
	if req.Acks != partition.AcksAll || req.ExpectedEnd < 0 || len(batch) < log.BatchOverhead || batch.ProducerID() < 0 || batch.Transactional() {
		return partition.ProduceIfResponse{ProduceResponse: partition.ProduceResponse{Code: partition.Malformed}}
	}
	resp, p := n.appendClientBatch(ctx, req.ProduceRequest, batch, &req.ExpectedEnd)
	appended := resp.First == req.ExpectedEnd
	if p.op != nil {
		resp.Code = p.awaitAcks(ctx, time.Duration(req.TimeoutMs)*time.Millisecond)
		if resp.Code != partition.OK && !appended {
			resp.Code = partition.NotAvailable // unlike the code of the wait, it says that nothing was written
		}
	}
	if resp.Code != partition.OK || appended {
		return partition.ProduceIfResponse{ProduceResponse: resp}
	}
	return n.resolveUnmetCondition(ctx, req, batch, resp.Epoch, resp.First)
}

// resolveUnmetCondition returns the response for a batch that was not appended in the given leader
// epoch, because the log ended at end. The records below end are committed.
func (n *Node) resolveUnmetCondition(ctx context.Context, req partition.ProduceIfRequest, batch log.Batch, epoch log.Epoch, end log.Offset) partition.ProduceIfResponse {
	resp := partition.ProduceIfResponse{Outcome: partition.AppendAhead, End: end}
	if end < req.ExpectedEnd {
		return resp
	}
	r, role, code := n.leaderReplica(ctx, req.ID, epoch)
	var original local.Original
	if code == partition.OK {
		original, code = r.FindOriginal(role, batch, req.ExpectedEnd)
	}
	if code != partition.OK {
		return partition.ProduceIfResponse{ProduceResponse: n.produceError(req.ID, code)}
	}
	if resp.Outcome = original.Outcome; resp.Outcome == partition.AppendStored {
		resp.ProduceResponse = partition.ProduceResponse{
			First: req.ExpectedEnd, Epoch: original.Epoch, Leader: n.self, Start: r.Log.FirstUndeletedOffset(), AppendTime: original.AppendTime,
		}
	}
	return resp
}
