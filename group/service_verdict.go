package group

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

// IsCommitting reports whether a producer has a committed transaction that may lack markers. It writes
// nothing, so the caller must confirm that this coordinator has not been replaced.
func (s *Service) IsCommitting(ctx context.Context, producer txn.Identity) (bool, partition.Code) {
	errorResponse := func(code partition.Code) txn.VerdictResponse { return txn.VerdictResponse{Code: code} }
	resp := callCoordinator(ctx, s, errorResponse, func(t *coordinatorTerm, token uint64) {
		t.transactions.CheckVerdict(token, producer)
	})
	return resp.Committing, resp.Code
}
