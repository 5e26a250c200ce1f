package optional

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
)

// An OrphanResolver is a node.TransactionCoordinators that can ask about a transaction that may not have joined.
type OrphanResolver interface {
	ResolveOrphan(ctx context.Context, req txn.OrphanRequest) (txn.ResolveResponse, error)
}

// A VerdictChecker is a node.TransactionCoordinators that can ask whether an open transaction has committed.
type VerdictChecker interface {
	CheckVerdict(ctx context.Context, req txn.VerdictRequest) (txn.VerdictResponse, error)
}
