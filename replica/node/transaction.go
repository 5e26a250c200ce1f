package node

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/local"
)

// TransactionCoordinators sends requests to the coordinators of transactions. Each call makes one
// attempt. It must be safe for concurrent use.
type TransactionCoordinators interface {
	JoinTransaction(ctx context.Context, req txn.JoinRequest) (txn.JoinResponse, error)
	ResolveTransaction(ctx context.Context, req txn.ResolveRequest) (txn.ResolveResponse, error)
}

// AttachTransactions lets the node accept transactional batches. It must be called before the node
// is run or serves requests.
func (n *Node) AttachTransactions(c TransactionCoordinators) { n.transactionCoordinators = c }

// coordinatorTimeout bounds the question about an orphan.
const coordinatorTimeout = 5 * txn.MaxWait

// validateTransactionalBatch checks the request of a batch that has the transactional bit.
func (n *Node) validateTransactionalBatch(req *partition.ProduceRequest, b log.Batch) partition.Code {
	switch {
	case b.Control() || b.ProducerID() < 0:
		return partition.CorruptBatch
	case req.Acks != partition.AcksAll || !txn.ValidName(req.Transaction):
		return partition.Malformed
	case n.transactionCoordinators == nil:
		return partition.Unsupported
	}
	return partition.OK
}

// joinTransaction asks the coordinator for the serial of a batch's transaction (rule T3). The caller
// must not own the replica.
func (n *Node) joinTransaction(ctx context.Context, req *partition.ProduceRequest, b log.Batch) (local.Join, partition.Code) {
	// The response waits for a commit, so on slow disks no short limit would ever be met. The sender's
	// own limit adapts to them.
	ctx, cancel := context.WithTimeout(ctx, txn.OrphanCheckInterval) // far less than txn.MarkerMemory
	defer cancel()
	asked := time.Now()
	resp, err := n.transactionCoordinators.JoinTransaction(ctx, txn.JoinRequest{
		Name: req.Transaction, Producer: txn.Identity{ID: b.ProducerID(), Epoch: b.ProducerEpoch()},
		Add: req.Join, Participants: []txn.Participant{{Partition: req.ID}},
	})
	if err != nil || resp.Code.Retriable() { // the sender would take other codes for the partition's own
		return local.Join{}, partition.TransactionCompleting
	}
	return local.Join{Serial: resp.Serial, Asked: asked}, resp.Code
}

// WriteMarker ends a transaction in a partition that this broker leads (rule T5). It returns OK once
// the marker, or one that has made it obsolete, is committed. InvalidTopic means that the partition
// cannot have transactions. After any other code the caller must retry.
func (n *Node) WriteMarker(ctx context.Context, id partition.ID, epoch log.Epoch, m log.Marker) partition.Code {
	r, _, code := n.writableReplica(ctx, id, epoch)
	if code != partition.OK {
		return code
	}
	now := time.Now()
	resp, p := n.appendValidBatch(ctx, now, r, &partition.ProduceRequest{ID: id, Epoch: epoch, Acks: partition.AcksAll}, m.Batch(now.UnixMilli()), nil)
	if p.op != nil {
		return p.awaitAcks(ctx, 0)
	}
	return resp.Code
}

// runOrphanCheckLoop periodically looks for transactions that have lost their marker (rule T9), while
// any is open.
func (n *Node) runOrphanCheckLoop() {
	if n.transactionCoordinators == nil {
		return
	}
	n.onEachTick(n.tickers.orphans, func() time.Time {
		var checks sync.WaitGroup
		anyOpen := false
		for _, r := range n.allReplicas() {
			if role := r.Role(); role.Leads && len(r.Log.OpenTransactions()) > 0 {
				anyOpen = true
				if overdue := r.OverdueTransactions(time.Now()); len(overdue) > 0 {
					checks.Go(func() { n.abortOrphans(r, role, overdue) })
				}
			}
		}
		checks.Wait()
		return nextTickIf(anyOpen)
	})
}

// abortOrphans aborts those of a leader's open transactions for which no marker is owed.
func (n *Node) abortOrphans(r *Replica, role *local.Role, open []log.ProducerTransaction) {
	for _, t := range open {
		ctx, cancel := context.WithTimeout(n.ctx, coordinatorTimeout)
		resp, err := n.transactionCoordinators.ResolveTransaction(ctx, txn.ResolveRequest{
			ProducerID: t.ProducerID, Participant: txn.Participant{Partition: r.ID},
		})
		cancel()
		if err == nil && resp.Code == partition.OK && !resp.Owed {
			r.submitOp(blockingOp(func(now time.Time) { r.AbortOrphan(now, role, t) }))
		}
	}
}

// describeOpenTransactions returns the value for partition.InfoResponse.Open.
func (r *Replica) describeOpenTransactions(now time.Time) (list []partition.OpenTransaction) {
	open := r.Log.OpenTransactions()
	for _, t := range open[:min(len(open), partition.MaxOpenTransactions)] {
		list = append(list, partition.OpenTransaction{
			ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, First: t.First, AgeMs: max(now.Sub(t.Opened).Milliseconds(), 0),
		})
	}
	return list
}
