package samsa

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/internal/txn"
	"github.com/samsalog/samsa/partition"
)

// ErrNoOpenTransaction means that [Client.AbortTransaction] found nothing to abort: the transactional
// ID is unknown, or its transaction has committed.
var ErrNoOpenTransaction = errors.New("no open transaction")

// TransactionInfo describes an unfinished transaction. See [Client.Transactions].
type TransactionInfo struct {
	ID     string   // the transactional ID; a generated one begins with "__random-"
	Client string   // TransactorConfig.Client, or the client ID of a Kafka client
	Broker BrokerID // the broker in whose process the owner runs; 0 for a remote client

	// Status is "open" until the transaction is decided. It is then "committing" or "aborting" until all
	// its partitions and groups have the verdict, which takes long only if one of them is unavailable.
	Status  string
	Age     time.Duration // time since the transaction's first write
	Timeout time.Duration // the Age at which an open transaction is aborted

	Partitions []TopicPartition // those that it writes to, sorted
	Groups     []string         // those whose offsets it commits, sorted

	ProducerID int64 // identifies the transaction's batches in a log
}

// Transactions returns the unfinished transactions of all clients, oldest first. Each holds back the
// readers of its partitions. It waits until all coordinators are available. If ctx ends first, it returns
// the transactions of the available ones with the error. The client needs [OpDescribe] without a topic or group.
func (c *Client) Transactions(ctx context.Context) ([]TransactionInfo, error) {
	listed, err := c.router.Transactions(ctx, txn.ListRequest{Unfinished: true})
	if err == nil && slices.ContainsFunc(listed, c.writesToUnknownTopic) { // it is either too new for the view, or deleted
		err = c.router.Sync(ctx)
	}
	err = c.router.Explain(ctx, err, cluster.OnTopics(topics.Offsets))
	var all []TransactionInfo
	for _, in := range listed {
		all = append(all, c.transactionInfo(in))
	}
	slices.SortStableFunc(all, func(a, b TransactionInfo) int { return cmp.Compare(b.Age, a.Age) })
	if err != nil && len(all) > 0 {
		err = fmt.Errorf("the list is incomplete: %w", err)
	}
	return all, cluster.WrapError("list transactions", err)
}

func (c *Client) writesToUnknownTopic(in txn.Info) bool {
	return slices.ContainsFunc(in.Participants, func(p txn.Participant) bool {
		_, known := c.router.View.TopicByID(p.Partition.Topic)
		return p.Group == "" && !known
	})
}

// transactionInfo converts in, and omits the partitions of deleted topics.
func (c *Client) transactionInfo(in txn.Info) TransactionInfo {
	out := TransactionInfo{
		ID: in.Name, Client: in.Client, Broker: in.Broker, Status: "open", ProducerID: in.Writer.ID,
		Age: time.Duration(in.AgeMs) * time.Millisecond, Timeout: time.Duration(in.TimeoutMs) * time.Millisecond,
	}
	switch in.Verdict {
	case txn.Committed:
		out.Status = "committing"
	case txn.Aborted:
		out.Status = "aborting"
	case txn.Unknown:
	}
	for _, p := range in.Participants {
		if p.Group != "" {
			out.Groups = append(out.Groups, p.Group)
		} else if t, ok := c.router.View.TopicByID(p.Partition.Topic); ok {
			out.Partitions = append(out.Partitions, TopicPartition{Topic: t.Config.Name, Partition: p.Partition.Partition})
		}
	}
	slices.Sort(out.Groups)
	slices.SortFunc(out.Partitions, func(a, b TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

// AbortTransaction aborts the open transaction of a transactional ID, so that its readers can continue
// without waiting for its timeout. None of its records or offsets take effect. Its owner's commit
// fails, and the owner may begin another transaction. The client needs [OpOperate] and [OpDescribe].
//
// It returns nil if the ID's latest transaction has been aborted already. If that has committed, even
// during the call, or the ID is unknown, the error matches [ErrNoOpenTransaction].
func (c *Client) AbortTransaction(ctx context.Context, id string) error {
	err := c.abortTransaction(ctx, id)
	err = c.router.Explain(ctx, err, cluster.OnCoordinator(id))
	if errors.Is(err, context.DeadlineExceeded) && !c.router.CoordinatorAvailable(id) {
		err = fmt.Errorf("its coordinator is unavailable; see samsa status: %w", err)
	}
	return cluster.WrapError(fmt.Sprintf("abort transaction %.64q", id), err)
}

func (c *Client) abortTransaction(ctx context.Context, id string) error {
	errUnknown := fmt.Errorf("%w: the transactional ID is unknown", ErrNoOpenTransaction)
	if !txn.ValidName(id) {
		return errUnknown
	}
	listed, err := c.router.Transactions(ctx, txn.ListRequest{Name: id})
	switch {
	case err != nil:
		return err
	case len(listed) == 0:
		return errUnknown
	case listed[0].Serial == 0:
		return fmt.Errorf("%w: its owner has not begun one", ErrNoOpenTransaction)
	}
	switch err := c.router.AbortTransaction(ctx, txn.AbortRequest{Name: id, Serial: listed[0].Serial}); {
	case errors.Is(err, partition.UnknownTransaction):
		return errUnknown
	case errors.Is(err, partition.InvalidTransactionState):
		return fmt.Errorf("%w: it has ended, or is committing", ErrNoOpenTransaction)
	default:
		return err
	}
}
