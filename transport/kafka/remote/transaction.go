package remote

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// Transactions use version 2 of Kafka's protocol (KIP-890), in which the first write adds a
// participant, and each end raises the epoch.
//
// Kafka's refusals do not tell a fenced producer from one whose transaction has timed out. Depending
// on the release, the latter's commit gets INVALID_TXN_STATE or PRODUCER_FENCED. A request to abort
// does tell them apart: it succeeds, and returns the next identity, unless the transaction has
// committed or another producer has taken over. So that is how an owner recovers.

// transactionRequestKinds lists the request kinds that serveTransactionRequest handles.
var transactionRequestKinds = []transport.Kind{
	protocol.InitTransactions.Kind, protocol.CommitInTransaction.Kind, protocol.EndTransaction.Kind,
	protocol.ListTransactions.Kind, protocol.AbortTransaction.Kind,
}

func (l *clusterConn) serveTransactionRequest(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	switch f.Kind {
	case protocol.InitTransactions.Kind:
		return serveAtCoordinator(ctx, f, protocol.InitTransactions, l.initTransactions, txn.InitResponse{Code: partition.Denied})
	case protocol.CommitInTransaction.Kind:
		return serveAtCoordinator(ctx, f, protocol.CommitInTransaction, l.commitInTransaction, txn.Response{Code: partition.Denied})
	case protocol.EndTransaction.Kind:
		return serveAtCoordinator(ctx, f, protocol.EndTransaction, l.endTransaction, txn.EndResponse{Code: partition.Denied})
	case protocol.ListTransactions.Kind:
		return serveAtCoordinator(ctx, f, protocol.ListTransactions, l.listTransactions, txn.ListResponse{Code: partition.Denied})
	default:
		return serveAtCoordinator(ctx, f, protocol.AbortTransaction, l.abortForOperator, txn.Response{Code: partition.Denied})
	}
}

// aliasOfProducerZero stands for Kafka's first producer ID, 0, which means none to a Samsa client.
const aliasOfProducerZero = math.MaxInt64

func toIdentity(producerID int64, epoch int16) txn.Identity {
	return txn.Identity{ID: cmp.Or(producerID, aliasOfProducerZero), Epoch: epoch}
}

func fromIdentity(id txn.Identity) (producerID int64, epoch int16) {
	return id.ID % aliasOfProducerZero, id.Epoch
}

// maxPollInterval is the longest pause between two requests that wait for markers. It is short,
// because the previous owner of an ID can begin another transaction until a new owner's request gets
// through.
const maxPollInterval = 8 * time.Millisecond

// pollUntil calls done until it returns true, for at most [txn.MaxWait]. A Samsa coordinator holds a
// request while markers are being written, whereas Kafka's responds at once.
func pollUntil(ctx context.Context, done func() bool) {
	deadline := time.Now().Add(txn.MaxWait)
	for pause := time.Millisecond; !done() && time.Now().Before(deadline); pause = min(2*pause, maxPollInterval) {
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

// missingTransactionSupport returns the reason why transactions cannot be used, or "".
func (l *clusterConn) missingTransactionSupport(ctx context.Context) (string, error) {
	if limits, _ := l.client.OptValue(kgo.MaxVersions).(*kversion.Versions); limits != nil {
		for key, needed := range map[kmsg.Key]int16{kmsg.Produce: 12, kmsg.TxnOffsetCommit: 5, kmsg.EndTxn: 5} {
			if v, _ := limits.LookupMaxKeyVersion(key.Int16()); v < needed {
				return "transactions need the requests of Kafka 4.0; remove kgo.MaxVersions from Kafka.Options", nil
			}
		}
	}
	req := kmsg.NewPtrApiVersionsRequest()
	software := l.client.OptValues(kgo.SoftwareNameAndVersion)
	req.ClientSoftwareName, req.ClientSoftwareVersion = software[0].(string), software[1].(string)
	resp, err := req.RequestWith(ctx, l.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil || slices.ContainsFunc(resp.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == "transaction.version" && f.MaxVersionLevel >= 2
	}) {
		return "", err
	}
	return `transactions need Kafka's transaction.version 2; run "kafka-features.sh upgrade --feature transaction.version=2"`, nil
}

// initTransactions ignores r.Owner, because Kafka has no such token. A repeated request raises the
// epoch again.
func (l *clusterConn) initTransactions(ctx context.Context, r txn.InitRequest) (txn.InitResponse, error) {
	if reason, err := l.missingTransactionSupport(ctx); err != nil || reason != "" {
		return txn.InitResponse{Code: partition.Unsupported, Text: reason}, err
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &r.Name, r.TimeoutMs
	if r.Previous != (txn.Identity{}) {
		// InitProducerId would abort a new owner's open transaction before it checked the epoch.
		end, err := l.endTransaction(ctx, txn.EndRequest{Name: r.Name, Producer: r.Previous, AwaitMarkers: true})
		if err != nil || end.Code != partition.UnknownTransaction && end.Code != partition.InvalidTransactionState {
			return txn.InitResponse{Code: end.Code, Producer: end.Producer}, err
		}
		if !txn.IsRandomName(r.Name) {
			req.ProducerID, req.ProducerEpoch = fromIdentity(r.Previous)
		}
	}
	var resp *kmsg.InitProducerIDResponse
	var err error
	pollUntil(ctx, func() bool {
		resp, err = sendToCoordinator(ctx, l, transactionKey(r.Name), req, func(resp *kmsg.InitProducerIDResponse) int16 { return resp.ErrorCode })
		return err != nil || resp.ErrorCode != kerr.ConcurrentTransactions.Code
	})
	if err != nil {
		return txn.InitResponse{}, err
	}
	switch code := toSamsaErrorCode(resp.ErrorCode); {
	case code == partition.OK:
		return txn.InitResponse{Producer: toIdentity(resp.ProducerID, resp.ProducerEpoch)}, nil
	case code == partition.StaleProducer && req.ProducerID >= 0:
		return txn.InitResponse{Code: partition.FencedProducer}, nil
	case code == partition.StaleProducer: // aborting the previous owner's transaction has raced with its end
		return txn.InitResponse{Code: partition.TransactionCompleting}, nil
	case code == partition.InvalidTransactionTimeout:
		return txn.InitResponse{Code: code, Text: "it exceeds Kafka's transaction.max.timeout.ms"}, nil
	default:
		return txn.InitResponse{Code: code}, nil
	}
}

// endTransaction commits or aborts. It always raises the epoch, as r.Bump does.
func (l *clusterConn) endTransaction(ctx context.Context, r txn.EndRequest) (resp txn.EndResponse, err error) {
	if r.Commit {
		resp, err = l.commitTransaction(ctx, r.Name, r.Producer)
	} else {
		resp, err = l.abortTransaction(ctx, r.Name, r.Producer)
	}
	if err == nil && resp.Code == partition.OK && r.AwaitMarkers {
		l.awaitMarkers(ctx, r.Name)
	}
	return resp, err
}

func (l *clusterConn) commitTransaction(ctx context.Context, name string, id txn.Identity) (txn.EndResponse, error) {
	resp, err := l.sendEndTxn(ctx, name, id, true)
	switch resp.Code {
	case partition.CoordinatorLoading, partition.TransactionCompleting:
		resp.Code = partition.TimedOut // Kafka may also respond so after it has stored the verdict
	case partition.StaleProducer, partition.InvalidTransactionState:
		if resp, err = l.abortTransaction(ctx, name, id); err == nil && resp.Code == partition.OK {
			resp.Code = partition.TransactionAborted
		}
	default:
	}
	return resp, err
}

// abortTransaction returns FencedProducer only if another producer has taken over the ID.
func (l *clusterConn) abortTransaction(ctx context.Context, name string, id txn.Identity) (resp txn.EndResponse, err error) {
	pollUntil(ctx, func() bool {
		resp, err = l.sendEndTxn(ctx, name, id, false)
		return resp.Code != partition.TransactionCompleting
	})
	if resp.Code != partition.StaleProducer && resp.Code != partition.UnknownTransaction {
		return resp, err
	}
	state, code, err := l.describeTransaction(ctx, name)
	switch {
	case err != nil || code != partition.OK:
		resp.Code = code
	case mayOwn(id, state): // Kafka refuses even the owner until the previous transaction has its markers
		resp.Code = partition.TransactionCompleting
	case txn.IsRandomName(name): // it has no other owner
		resp.Code = partition.UnknownTransaction
	case resp.Code == partition.StaleProducer:
		resp.Code = partition.FencedProducer
	}
	return resp, err
}

// mayOwn reports whether the state of a transactional ID shows no owner later than id. A new owner
// raises the epoch and leaves no verdict.
func mayOwn(id txn.Identity, state txn.Info) bool {
	if state.Producer.ID != id.ID { // after the last epoch, the new ID takes effect with the markers
		return id.Epoch == 0 && state.Phase == txn.Decided
	}
	return state.Producer.Epoch == id.Epoch || state.Producer.Epoch == id.Epoch+1 && state.Verdict != txn.Unknown
}

func (l *clusterConn) sendEndTxn(ctx context.Context, name string, id txn.Identity, commit bool) (txn.EndResponse, error) {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.Commit = name, commit
	req.ProducerID, req.ProducerEpoch = fromIdentity(id)
	resp, err := sendToCoordinator(ctx, l, transactionKey(name), req, func(resp *kmsg.EndTxnResponse) int16 { return resp.ErrorCode })
	if err != nil {
		return txn.EndResponse{}, err
	}
	if resp.ErrorCode != 0 {
		return txn.EndResponse{Code: toSamsaErrorCode(resp.ErrorCode)}, nil
	}
	result := txn.EndResponse{Producer: toIdentity(resp.ProducerID, resp.ProducerEpoch), Verdict: txn.Aborted}
	if commit {
		result.Verdict = txn.Committed
	}
	return result, nil
}

// awaitMarkers waits until the latest transaction is visible, but for at most [txn.MaxWait]. Its
// verdict is final already, so errors only end the wait.
func (l *clusterConn) awaitMarkers(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, txn.MaxWait)
	defer cancel()
	pollUntil(ctx, func() bool {
		state, _, err := l.describeTransaction(ctx, name)
		return err != nil || state.Phase != txn.Decided
	})
}

// explainStaleEpoch returns the code for a write that Kafka has refused because of its epoch. Both
// codes make the client abort, and thereby learn whether it is fenced.
func (l *clusterConn) explainStaleEpoch(ctx context.Context, name string, id txn.Identity) partition.Code {
	if state, _, err := l.describeTransaction(ctx, name); err == nil && mayOwn(id, state) && state.Verdict == txn.Aborted {
		return partition.TransactionAborted
	}
	return partition.StaleProducer
}

// commitInTransaction sends a TxnOffsetCommit request. Kafka may check only the member epoch, and not
// who owns the partitions. That suffices, because a member gets a new epoch when it gives one up.
func (l *clusterConn) commitInTransaction(ctx context.Context, r txn.CommitRequest) (txn.Response, error) {
	if r.MemberEpoch <= 0 { // Kafka would accept the commit if the group is empty
		return txn.Response{Code: partition.UnknownMember}, nil
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.MemberID, req.Generation = r.Name, r.Group, r.Member, int32(r.MemberEpoch)
	req.ProducerID, req.ProducerEpoch = fromIdentity(r.Producer)
	topics := make(map[partition.UUID]int)
	for _, p := range r.Partitions {
		at, known := topics[p.ID.Topic]
		if !known {
			t := kmsg.NewTxnOffsetCommitRequestTopic()
			t.Topic, t.TopicID = l.metadata.topicName(p.ID.Topic), p.ID.Topic
			at = len(req.Topics)
			topics[p.ID.Topic] = at
			req.Topics = append(req.Topics, t)
		}
		q := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		q.Partition, q.Offset, q.LeaderEpoch, q.Metadata = int32(p.ID.Partition), int64(p.Offset), int32(p.Epoch), &p.Metadata
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, q)
	}
	resp, err := sendToCoordinator(ctx, l, groupKey(r.Group), req, firstTxnCommitError)
	if err != nil {
		return txn.Response{}, err
	}
	errorCode := firstTxnCommitError(resp)
	code := toSamsaErrorCode(errorCode)
	switch {
	case errorCode == kerr.StaleMemberEpoch.Code: // a retry would have the same epoch
		code = partition.StaleMember
	case code == partition.UnknownGroup, code == partition.FencedMember:
		code = partition.UnknownMember
	case code == partition.StaleProducer:
		code = l.explainStaleEpoch(ctx, r.Name, r.Producer)
	}
	return txn.Response{Code: code}, nil
}

// firstTxnCommitError returns the first error code in resp, or 0.
func firstTxnCommitError(resp *kmsg.TxnOffsetCommitResponse) (errorCode int16) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			errorCode = cmp.Or(errorCode, p.ErrorCode)
		}
	}
	return errorCode
}
