package remote

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeTransaction returns the state of a transactional ID, or the code UnknownTransaction.
func (l *clusterConn) describeTransaction(ctx context.Context, name string) (txn.Info, partition.Code, error) {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{name}
	resp, err := sendToCoordinator(ctx, l, transactionKey(name), req, func(resp *kmsg.DescribeTransactionsResponse) int16 {
		if len(resp.TransactionStates) == 0 {
			return 0
		}
		return resp.TransactionStates[0].ErrorCode
	})
	if err == nil && len(resp.TransactionStates) != 1 {
		err = errMismatchedResponse
	}
	if err != nil {
		return txn.Info{}, partition.Internal, err
	}
	if code := toSamsaErrorCode(resp.TransactionStates[0].ErrorCode); code != partition.OK {
		return txn.Info{}, code, nil
	}
	return l.convertTransaction(resp.TransactionStates[0]), partition.OK, nil
}

// convertTransaction uses the start time as the serial. The participants lack the groups, of which
// Kafka knows only their partitions in its offsets topic.
func (l *clusterConn) convertTransaction(s kmsg.DescribeTransactionsResponseTransactionState) txn.Info {
	info := txn.Info{
		Name: s.TransactionalID, TimeoutMs: s.TimeoutMillis,
		Producer: toIdentity(s.ProducerID, s.ProducerEpoch), Writer: txn.Identity{ID: s.ProducerID, Epoch: s.ProducerEpoch},
	}
	switch s.State {
	case "Ongoing", "PrepareEpochFence":
		info.Phase = txn.Open
	case "PrepareCommit":
		info.Phase, info.Verdict = txn.Decided, txn.Committed
	case "PrepareAbort":
		info.Phase, info.Verdict = txn.Decided, txn.Aborted
	case "CompleteCommit":
		info.Verdict = txn.Committed
	case "CompleteAbort":
		info.Verdict = txn.Aborted
	}
	if s.StartTimestamp > 0 {
		info.Serial, info.StartedMs, info.AgeMs = s.StartTimestamp, s.StartTimestamp, max(time.Now().UnixMilli()-s.StartTimestamp, 0)
	}
	for _, t := range s.Topics {
		topic, known := l.metadata.topicByName(t.Topic)
		if !known || topic.ID == offsetsTopicID {
			continue
		}
		for _, p := range t.Partitions {
			info.Participants = append(info.Participants, txn.Participant{Partition: partition.ID{Topic: topic.ID, Partition: partition.PartitionID(p)}})
		}
	}
	return info
}

// listTransactions describes the transactional IDs of all coordinators, because the placeholder for
// the offsets topic has one partition.
func (l *clusterConn) listTransactions(ctx context.Context, r txn.ListRequest) (txn.ListResponse, error) {
	describe := kmsg.NewPtrDescribeTransactionsRequest()
	if r.Name != "" {
		describe.TransactionalIDs = []string{r.Name}
	} else {
		req := kmsg.NewPtrListTransactionsRequest()
		if r.Unfinished {
			req.StateFilters = []string{"Ongoing", "PrepareEpochFence", "PrepareCommit", "PrepareAbort"}
		}
		resp, err := req.RequestWith(ctx, l.client) // franz-go queries all brokers
		if err != nil {
			return txn.ListResponse{}, err
		}
		if resp.ErrorCode != 0 || len(resp.TransactionStates) == 0 {
			return txn.ListResponse{Code: toSamsaErrorCode(resp.ErrorCode)}, nil
		}
		for _, s := range resp.TransactionStates {
			describe.TransactionalIDs = append(describe.TransactionalIDs, s.TransactionalID)
		}
		slices.Sort(describe.TransactionalIDs)
		describe.TransactionalIDs = slices.Compact(describe.TransactionalIDs) // two brokers list an ID while its coordinator moves
	}
	resp, err := describe.RequestWith(ctx, l.client)
	if err != nil {
		return txn.ListResponse{}, err
	}
	var result txn.ListResponse
	for _, s := range resp.TransactionStates {
		code := toSamsaErrorCode(s.ErrorCode)
		if isErrorExcept(code, partition.UnknownTransaction) {
			return txn.ListResponse{Code: code}, nil
		}
		if info := l.convertTransaction(s); code == partition.OK && (!r.Unfinished || info.Phase != txn.Idle) {
			result.Transactions = append(result.Transactions, info)
		}
	}
	slices.SortFunc(result.Transactions, func(a, b txn.Info) int { return strings.Compare(a.Name, b.Name) })
	return result, nil
}

// abortForOperator aborts a transaction in the name of its owner, to whom that looks like a timeout.
// Kafka's own tool takes over the ID instead, and so fences the owner.
func (l *clusterConn) abortForOperator(ctx context.Context, r txn.AbortRequest) (txn.Response, error) {
	if reason, err := l.missingTransactionSupport(ctx); err != nil || reason != "" {
		return txn.Response{Code: partition.Unsupported}, err
	}
	state, code, err := l.describeTransaction(ctx, r.Name)
	switch {
	case err != nil || code != partition.OK:
		return txn.Response{Code: code}, err
	case state.Serial != r.Serial || state.Verdict == txn.Committed:
		return txn.Response{Code: partition.InvalidTransactionState}, nil
	case state.Verdict == txn.Aborted:
		return txn.Response{}, nil
	}
	resp, err := l.endTransaction(ctx, txn.EndRequest{Name: r.Name, Producer: state.Producer, AwaitMarkers: true})
	if resp.Code == partition.FencedProducer || resp.Code == partition.UnknownTransaction { // the owner has moved on
		resp.Code = partition.InvalidTransactionState
	}
	return txn.Response{Code: resp.Code}, err
}
