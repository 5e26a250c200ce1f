package kafka

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// EndTxn, versions 0 to 5.
//
// Commits or aborts a producer's transaction, and requires OpTransact. As in Kafka, the response is
// sent once the verdict is final, and readers see it shortly afterwards. Version 5 raises the epoch,
// and returns the identity for the next transaction.

func (c *conn) handleEndTxn(ctx context.Context, req *kmsg.EndTxnRequest) kmsg.Response {
	resp := kmsg.NewPtrEndTxnResponse()
	if resp.ErrorCode = c.checkTransactionalID(ctx, c.useOf(req.TransactionalID)); resp.ErrorCode != 0 {
		return resp
	}
	end := txn.EndRequest{
		Name: req.TransactionalID, Producer: txn.Identity{ID: req.ProducerID, Epoch: req.ProducerEpoch},
		Commit: req.Commit, Bump: usesSecondProtocol(req),
	}
	result := c.listener.endTransaction(ctx, end)
	if resp.ErrorCode = transactionError(req, result.Code); resp.ErrorCode == 0 {
		resp.ProducerID, resp.ProducerEpoch = result.Producer.ID, result.Producer.Epoch
	}
	return resp
}

// endTransaction sends end to its coordinator. Without Bump it makes only one attempt. The client may
// have given up on this listener, ended the transaction at another, and begun the next one with the
// same epoch, which a further attempt would end (KAFKA-17754).
func (l *Listener) endTransaction(ctx context.Context, end txn.EndRequest) (result txn.EndResponse) {
	attempt := func(ctx context.Context) (_ partition.Code, err error) {
		result, err = l.router.Transactions().EndTransaction(ctx, end)
		return result.Code, err
	}
	if end.Bump {
		code := l.retryCoordinatorCall(ctx, attempt)
		result.Code = code
		return result
	}
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	if _, err := attempt(ctx); err != nil {
		result.Code = partition.NotCoordinator
	}
	return result
}
