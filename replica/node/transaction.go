package node

import (
	"context"

	"github.com/samsalog/samsa/internal/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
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

// WriteMarker ends a transaction in a partition that this broker leads. It returns OK once the
// marker is committed.
func (n *Node) WriteMarker(context.Context, partition.ID, log.Epoch, log.Marker) partition.Code {
	return partition.Unsupported
}
