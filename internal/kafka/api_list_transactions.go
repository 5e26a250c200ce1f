package kafka

import (
	"context"
	"regexp"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListTransactions, versions 0 to 2.
//
// Lists the transactional IDs that this listener coordinates. Clients ask every listener and
// concatenate the responses. A client sees all IDs if it has OpDescribe without a topic or group, and
// otherwise those that it may use. Version 1 filters by age, and version 2 by a pattern.

func (c *conn) handleListTransactions(ctx context.Context, req *kmsg.ListTransactionsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	resp := kmsg.NewPtrListTransactionsResponse()
	for _, state := range distinctBy(req.StateFilters, stringAsKey) {
		if !slices.Contains(transactionStates, state) {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, state)
		}
	}
	matches, ok := newTransactionFilter(req)
	if !ok {
		resp.ErrorCode = errcode.InvalidRegularExpression
		return resp
	}
	if c.aclHidesAll(acl.TransactionalID) {
		return resp
	}
	all, err := c.listener.coordinatedTransactions(ctx)
	if err != nil {
		resp.ErrorCode = errcode.CoordinatorNotAvailable
		return resp
	}
	seesAll := c.isAuthorized(samsa.OpDescribe, "", "")
	for _, info := range all {
		if matches(info) && cluster.MayListID(c.policy, c.caller, &info) && (seesAll || c.mayTransact(info.Name)) {
			resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
				TransactionalID: info.Name, ProducerID: info.Producer.ID, TransactionState: transactionState(info),
			})
		}
	}
	return resp
}

// newTransactionFilter returns a function that applies the filters of req. It returns false if the
// pattern is invalid, or longer than a transactional ID, which limits the memory for compiling it.
func newTransactionFilter(req *kmsg.ListTransactionsRequest) (matches func(txn.Info) bool, ok bool) {
	var pattern *regexp.Regexp
	if text := req.TransactionalIDPattern; text != nil && *text != "" {
		if len(*text) > partition.MaxTransactionalID {
			return nil, false
		}
		var err error
		if pattern, err = regexp.Compile("^(?:" + *text + ")$"); err != nil {
			return nil, false
		}
	}
	states, producers := slices.Sorted(slices.Values(req.StateFilters)), slices.Sorted(slices.Values(req.ProducerIDFilters))
	return func(info txn.Info) bool {
		_, hasState := slices.BinarySearch(states, transactionState(info))
		_, hasProducer := slices.BinarySearch(producers, info.Producer.ID)
		return (hasState || len(states) == 0) && (hasProducer || len(producers) == 0) &&
			(req.Version < 1 || info.Serial == 0 || info.Inherited || info.AgeMs > req.DurationFilterMillis) && // as in Kafka, an ID without a transaction has any age
			(pattern == nil || pattern.MatchString(info.Name))
	}, true
}

// coordinatedTransactions describes the transactional IDs that this listener coordinates.
func (l *Listener) coordinatedTransactions(ctx context.Context) ([]txn.Info, error) {
	partitions, err := l.coordinatedPartitions(ctx)
	if err != nil {
		return nil, err
	}
	lists, err := parallel.Map(ctx, partitions, func(ctx context.Context, p partition.PartitionID) ([]txn.Info, error) {
		return l.router.Transactions().ListIn(ctx, txn.ListRequest{Partition: p})
	})
	if err != nil {
		return nil, err
	}
	return slices.Concat(lists...), nil
}
