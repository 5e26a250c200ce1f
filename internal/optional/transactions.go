package optional

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
)

// MarkerBatching is a group.TransactionPeers that delivers the markers of rule T14 of package txn.
type MarkerBatching interface {
	// DeliverMarkers is like DeliverMarker for all participants of markers that end their epoch. For a
	// commit, it calls readable as soon as all their readers see it.
	DeliverMarkers(ctx context.Context, m txn.Markers, readable func()) error
}

// An OrphanResolver is a node.TransactionCoordinators that can ask about a transaction that may not have joined.
type OrphanResolver interface {
	ResolveOrphan(ctx context.Context, req txn.OrphanRequest) (txn.ResolveResponse, error)
}

// A VerdictChecker is a node.TransactionCoordinators that can ask whether an open transaction has committed.
type VerdictChecker interface {
	CheckVerdict(ctx context.Context, req txn.VerdictRequest) (txn.VerdictResponse, error)
}
