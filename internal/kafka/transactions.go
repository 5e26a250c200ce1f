package kafka

import (
	"context"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has what the requests of transactions share. The listener keeps no state for them: each
// becomes a message of package txn, so a client may continue its transaction at any listener.
//
// Kafka has two versions of the protocol, and the version of a request selects one. In the first, a
// client adds each participant before it writes to it, and keeps its epoch. In the second (KIP-890),
// writes add their participants, and EndTxn raises the epoch.

// firstVersionsOfTransactions has the versions in which a request has gained a feature.
var firstVersionsOfTransactions = map[kmsg.Key]struct {
	producerFenced int16 // the client knows PRODUCER_FENCED (KIP-588)
	abortable      int16 // the client knows TRANSACTION_ABORTABLE
	secondProtocol int16
}{
	kmsg.InitProducerID:     {producerFenced: 4, abortable: noVersion, secondProtocol: noVersion},
	kmsg.AddPartitionsToTxn: {producerFenced: 2, abortable: noVersion, secondProtocol: noVersion},
	kmsg.AddOffsetsToTxn:    {producerFenced: 2, abortable: noVersion, secondProtocol: noVersion},
	kmsg.Produce:            {producerFenced: noVersion, abortable: 11, secondProtocol: 12},
	kmsg.TxnOffsetCommit:    {producerFenced: noVersion, abortable: 4, secondProtocol: 5},
	kmsg.EndTxn:             {producerFenced: 2, abortable: noVersion, secondProtocol: 5},
}

// noVersion is above all versions of a request.
const noVersion = 1<<15 - 1

// usesSecondProtocol reports whether req belongs to the protocol of KIP-890.
func usesSecondProtocol(req kmsg.Request) bool {
	return req.GetVersion() >= firstVersionsOfTransactions[kmsg.Key(req.Key())].secondProtocol
}

// transactionError returns the error code for a coordinator's response to req. Any code that is not
// a definite refusal becomes one that clients retry, because the request may have taken effect.
func transactionError(req kmsg.Request, code partition.Code) int16 {
	since := firstVersionsOfTransactions[kmsg.Key(req.Key())]
	fenced := errcode.InvalidProducerEpoch
	if req.GetVersion() >= since.producerFenced {
		fenced = errcode.ProducerFenced
	}
	switch code {
	case partition.FencedProducer, partition.TransactionAborted:
		// Kafka also reports a timeout as fencing. Kafka Streams recovers from that, but stops at
		// TRANSACTION_ABORTABLE.
		return fenced
	case partition.InvalidTransactionState:
		switch {
		case req.Key() == kmsg.EndTxn.Int16():
			return errcode.InvalidTxnState
		case usesSecondProtocol(req) || since.secondProtocol == noVersion: // an End has replaced the epoch
			return fenced
		case req.GetVersion() >= since.abortable:
			return errcode.TransactionAbortable
		}
		return errcode.InvalidTxnState
	case partition.Denied:
		return errcode.TransactionalIDAuthFailed
	case partition.TransactionCompleting:
		return errcode.ConcurrentTransactions
	case partition.OK, partition.Malformed, partition.Unsupported, partition.CoordinatorLoading, partition.UnknownTransaction,
		partition.InvalidTransactionTimeout, partition.UnknownMember, partition.StaleMember, partition.FencedInstance,
		partition.TooManyTransactions, partition.TooManyGroups, partition.TooManyOffsets, partition.CommitTooLarge:
		return errcode.FromSamsaCode(code)
	default:
		return errcode.CoordinatorNotAvailable
	}
}

// checkTransactionalID returns an error code unless the client may use a transactional ID.
func (c *conn) checkTransactionalID(ctx context.Context, use cluster.IDUse) int16 {
	switch {
	case c.authorize(onTransaction(acl.Write, use.Name)) != 0:
		return errcode.TransactionalIDAuthFailed
	case !txn.ValidName(use.Name):
		return errcode.InvalidRequest
	}
	return c.checkIDOwner(ctx, use)
}

// useOf returns the client's use of a transactional ID.
func (c *conn) useOf(name string) cluster.IDUse {
	return cluster.IDUse{Name: name, Principal: acl.User(c.peer.Name)}
}

// checkIDOwner returns an error code if a generated ID belongs to another principal (rule T11 of package txn). An
// operator may use any, because Kafka's tools end a hung transaction with InitProducerId.
func (c *conn) checkIDOwner(ctx context.Context, use cluster.IDUse) int16 {
	guarded := c.policy.Enforced() || c.listener.cfg.Authorize != nil || c.listener.clientInternals.Authorize != nil
	if !guarded || !txn.IsRandomName(use.Name) {
		return 0
	}
	var foreign bool
	switch code := c.listener.retryCoordinatorCall(ctx, func(ctx context.Context) (code partition.Code, err error) {
		foreign, code, err = c.listener.router.IsForeignID(ctx, use)
		return code, err
	}); {
	case code == partition.Denied: // the listener's own client may not see the ID
		return errcode.TransactionalIDAuthFailed
	case code != partition.OK:
		return errcode.CoordinatorNotAvailable
	case !foreign || c.hasPermission(onCluster(acl.Alter)):
		return 0
	}
	c.logDenial(onTransaction(acl.Write, use.Name), func(permission) error { return use.Denial() })
	return errcode.TransactionalIDAuthFailed
}

// checkTransactionalProduce returns an error code unless the client may produce under a transactional ID, which
// may be nil.
func (c *conn) checkTransactionalProduce(ctx context.Context, name *string) int16 {
	if name == nil {
		return 0
	}
	if code := c.authorize(onTransaction(acl.Write, *name)); code != 0 {
		return code
	}
	code := c.checkIDOwner(ctx, c.useOf(*name))
	if code == errcode.CoordinatorNotAvailable {
		return errcode.FromSamsaCode(partition.TransactionCompleting)
	}
	return code
}

// joinTransaction adds participants to a producer's transaction, and returns the error code for req.
func (l *Listener) joinTransaction(ctx context.Context, req kmsg.Request, name string, producer txn.Identity, participants []txn.Participant) int16 {
	return transactionError(req, l.retryCoordinatorCall(ctx, func(ctx context.Context) (partition.Code, error) {
		resp, err := l.router.Transactions().JoinTransaction(ctx, txn.JoinRequest{Name: name, Producer: producer, Add: true, Participants: participants})
		return resp.Code, err
	}))
}

// transactionStates lists Kafka's names for the states of a transactional ID. The last two never occur.
var transactionStates = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

// transactionState returns Kafka's name for the state of the latest transaction.
func transactionState(info txn.Info) string {
	verdict := "Abort"
	if info.Verdict == txn.Committed {
		verdict = "Commit"
	}
	switch {
	case info.Serial == 0 || info.Inherited:
		return "Empty"
	case info.Phase == txn.Open:
		return "Ongoing"
	case info.Phase == txn.Decided:
		return "Prepare" + verdict
	}
	return "Complete" + verdict
}
