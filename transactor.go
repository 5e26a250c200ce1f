package samsa

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/transactor"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/partition/topics"
)

// TransactorConfig configures a [Transactor]. The zero value is valid.
type TransactorConfig struct {
	// Consumer makes each transaction commit the offsets of all records that the consumer has
	// delivered, and each failed one rewind it. It must come from the same client, and have a Group
	// and Manual set. The group then fences a process that has lost its partitions, so you need no
	// ID. Read from the consumer and call Do on the same goroutine. Its own Commit methods fail.
	// After a transaction has timed out, its Poll returns fewer records for a while. Once a single
	// record has been too slow five times, Do returns a permanent error.
	//
	// That error names the record, which stays uncommitted. Timeouts during an outage do not count, and
	// remain [ErrAborted].
	//
	// A [Consumer.Seek] after uncommitted records is part of the transaction, and a failure undoes it, so
	// choose the first position in OnAssigned. Leaving a Records loop takes back its current record,
	// unless a Do in the loop's body has committed it. To collect several records, use Poll.
	Consumer *Consumer

	// ManualOffsets makes a transaction commit only the positions passed to [Tx.CommitAt]. A failed
	// one then does not rewind the Consumer.
	ManualOffsets bool

	// ID is the transactional ID, of at most 1,024 bytes. Set it if only one process at a time may do
	// a job: a transactor that begins to use an ID aborts the open transaction of the previous
	// owner, whose further calls fail with [ErrFenced].
	//
	// An ID is forgotten after 7 days without use, and then belongs to the first transactor that uses it.
	//
	// While a partition of its previous transaction is unavailable, the next one waits before it writes.
	//
	// The default is a random ID, which the transactor replaces instead of waiting.
	ID string

	// Timeout is how long a transaction may stay open, counted from its first record or offset. The
	// coordinator then aborts it. Readers of its partitions wait that long if this process dies. The
	// maximum is the brokers' [Config.MaxTransactionTimeout].
	//
	// If the process has its own broker, readers wait at most until that has restarted.
	//
	// The default is 10 s.
	Timeout time.Duration

	// Producer configures how records are sent. It must leave Acks and AllowDuplicates unset. Its
	// DeliveryTimeout also limits each request to a coordinator.
	Producer ProducerConfig

	// Client is a human-readable name of at most 249 bytes, by which operators can identify the owner
	// of an open transaction.
	//
	// The default names the group of the Consumer, if there is one.
	Client string
}

const (
	defaultTransactionTimeout = 10 * time.Second
	maxTransactorClientBytes  = 249
)

func (cfg *TransactorConfig) validate(c *Client) error {
	var problems []error
	bad := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	if len(cfg.ID) > partition.MaxTransactionalID {
		bad("ID has %d bytes, and may have %d", len(cfg.ID), partition.MaxTransactionalID)
	}
	if txn.IsRandomName(cfg.ID) {
		bad("ID begins with %q, which is reserved", txn.RandomNamePrefix)
	}
	if len(cfg.Client) > maxTransactorClientBytes {
		bad("Client has %d bytes, and may have %d", len(cfg.Client), maxTransactorClientBytes)
	}
	if limit := cmp.Or(c.router.MaxTransactionTimeout, txn.MaxTimeout); cfg.Timeout != 0 && (cfg.Timeout < time.Millisecond || cfg.Timeout > limit) {
		bad("Timeout is %v; it must be from 1ms to %v, and within the brokers' Config.MaxTransactionTimeout (-max-transaction-timeout)", cfg.Timeout, limit)
	}
	if cfg.Producer.Acks != AcksAll || cfg.Producer.AllowDuplicates {
		bad("Producer must have AcksAll, and no AllowDuplicates")
	}
	if cfg.Consumer == nil && cfg.ManualOffsets {
		bad("ManualOffsets needs a Consumer")
	}
	if cfg.Consumer != nil && cfg.Consumer.client != c {
		bad("the Consumer belongs to another Client")
	}
	return errors.Join(problems...)
}

// A Transactor runs transactions, one at a time. A transaction writes records to any partitions and
// commits a consumer group's offsets, all or nothing. Readers see its records once it has committed.
//
// Transactions are atomic, but not isolated: conflicts between them are not detected, and a reader
// may see one partition change before another.
//
// Atomicity is as durable as the least durable topic written to, and does not survive
// [Client.ElectUnclean]. Retention, compaction and backups stop at a partition's oldest open
// transaction.
//
// A transaction that blocks the readers of healthy partitions while it waits for an unavailable one is aborted
// after about 2 s. The client's further transactions in that outage are aborted at once. Do still waits for the partition.
//
// A transaction waits for two consecutive fsyncs, whatever its size, or for three if it has an ID. It
// uses about 1 KB of disk until compaction frees most of that.
//
// If a partition's leader and the coordinator fail together, PartitionInfo.Stable can move back until the coordinator
// returns. No record that was read is ever aborted, and [Partition.Range] and [Table.Sync] wait. Jobs are read up to that
// offset too.
//
// If a partition loses the marker that ended a transaction, it aborts its part of that transaction within a few minutes,
// and logs that. If __consumer_offsets loses records, a batch of a producer's next transaction may be dropped as a
// duplicate.
type Transactor struct {
	client *Client
	inner  *transactor.Transactor
}

// NewTransactor returns a new transactor. It does not contact the cluster. Close the transactor when
// you no longer need it. The client reuses its random ID, so a transactor for each request is cheap.
func (c *Client) NewTransactor(cfg TransactorConfig) (*Transactor, error) {
	return c.newTransactor(cfg, cluster.NewUUID())
}

// newMemberTransactor returns a transactor whose ID belongs to the member of cfg.Consumer (rule T18 of package txn).
func (c *Client) newMemberTransactor(cfg TransactorConfig) (*Transactor, error) {
	return c.newTransactor(cfg, txn.MemberOwner(cfg.Consumer.group, cfg.Consumer.inner.MemberID()))
}

func (c *Client) newTransactor(cfg TransactorConfig, owner partition.UUID) (*Transactor, error) {
	if err := cfg.validate(c); err != nil {
		return nil, fmt.Errorf("samsa: bad TransactorConfig: %w", err)
	}
	watched := &transactor.Cluster{Router: c.router, NewWork: cfg.Consumer == nil}
	producer, err := c.newInnerProducer(cfg.Producer, watched, nil)
	if err != nil {
		return nil, err
	}
	var group string
	if cfg.Consumer != nil {
		group = cfg.Consumer.group
	}
	in := transactor.Config{
		Init: txn.InitRequest{
			Name: cmp.Or(cfg.ID, cluster.NewTransactionalID(group)), Owner: owner,
			TimeoutMs: int32(cmp.Or(cfg.Timeout, defaultTransactionTimeout).Milliseconds()), Client: cfg.Client, Home: txn.Home(c.owningBroker),
		},
		Pool: &c.transactionalIDs, Outages: &c.outages, Router: c.router, Producer: producer, Cluster: watched,
		RetryTimeout: producer.DeliveryTimeout(), Group: group, ManualOffsets: cfg.ManualOffsets,
	}
	if cfg.Consumer != nil {
		in.Init.Client = cmp.Or(cfg.Client, "group "+group)
		if in.Offsets, err = cfg.Consumer.inner.TransactionalOffsets(cfg.ManualOffsets); err != nil {
			return nil, errors.Join(fmt.Errorf("samsa: bad TransactorConfig: %w", err), producer.Close(context.Background()))
		}
	}
	t := &Transactor{client: c, inner: transactor.New(in)}
	if err := registerForClose(c, c.transactors, t); err != nil {
		t.inner.Close(context.Background())
		return nil, err
	}
	return t, nil
}

// Do runs fn in a transaction. It commits if fn returns nil, and aborts if fn returns an error or
// panics. Before it commits, it waits for all records, and aborts if one has failed. Do calls fn at
// most once. A nested or concurrent call fails with [ErrInUse].
//
// If Do returns nil, the transaction has committed. Otherwise the error is that of fn, or matches:
//
//	ErrAborted         a transient failure, such as a rebalance or a timeout; start over
//	ErrFenced          another transactor has taken over the ID; stop
//	ErrOutcomeUnknown  the commit was requested, but no verdict arrived
//	anything else      a permanent failure, such as ErrTooLarge, or the end of ctx
//
// Except after [ErrOutcomeUnknown], nothing of a failed transaction ever becomes visible, and the
// Consumer delivers its records again. So discard them, and poll again.
//
// Until you have read again, a Do with output fails. A committed transaction is visible when Do
// returns, unless a partition is unavailable or has an older open transaction.
//
// One Do commits all polled records. For a transaction per record, call it in the body of a
// [Consumer.Records] loop. In a loop over the records of a Poll, the second Do fails permanently, and
// moves the group back to the second record.
//
// Do recognizes that loop by its call stack, and assumes that the first call has processed exactly the
// first record. Other calls, such as one that writes a summary, need no read in between.
//
// After ErrOutcomeUnknown, the Consumer continues wherever the verdict leaves the group's offsets, so a
// consuming loop may treat it like ErrAborted. Other programs can call [Transactor.Resolve]. The next
// Do also learns the verdict first. If the transactor has a Consumer and the verdict is not a commit,
// that call returns ErrAborted without calling fn.
//
// [Partition.Range], OpenTable, [Table.Sync] and [Producer.SendIf] wait for open transactions, so fn must not call them
// for a topic that it has written to. Nor may it call [Topic.History] or [Producer.SendIfUnchanged] for a key that it has
// written.
//
// A transaction that waits for an unavailable partition or group is aborted after about 2 s if it blocks other readers.
// Transactions that need only healthy partitions continue, after one ErrAborted at most. Without a TransactorConfig.ID, a
// transaction is listed after its first Flush, or within a second of its first record.
//
// On Apache Kafka, transactions need transaction.version 2, and those of a dead handler stay open until their timeout;
// see package transport/kafka/remote.
func (t *Transactor) Do(ctx context.Context, fn func(tx *Tx) error) error {
	var own error
	err := t.inner.Do(ctx, transactor.CallSiteOf(fn), func(tx *transactor.Tx) error {
		own = fn(&Tx{tx})
		return own
	})
	if own != nil && errors.Is(err, own) && errors.Is(err, ErrFenced) == errors.Is(own, ErrFenced) {
		return own
	}
	return wrapTransactionError(err)
}

// Resolve returns the outcome of the latest transaction: nil if it has committed, or if there has
// been none. If that outcome was unknown, Resolve asks the coordinator. It returns
// [ErrOutcomeUnknown] again if the coordinator does not respond, or has forgotten the transaction
// because the ID has expired or has been used by another transactor.
func (t *Transactor) Resolve(ctx context.Context) error {
	return wrapTransactionError(t.inner.Resolve(ctx))
}

// Init takes over the transactional ID now, instead of in the first Do. When it returns nil, the
// previous owner is fenced, and its last transaction is committed or aborted in all partitions. Call
// it before you read state that the previous owner has written.
func (t *Transactor) Init(ctx context.Context) error { return wrapTransactionError(t.inner.Init(ctx)) }

// Close closes the transactor, but not its Consumer. If a transaction is running and does not finish
// within 4 s, Close aborts it. [Client.Close], [Broker.Close] and [Broker.Shutdown] do the same for
// their transactors, but also close the Consumer, which fails a transaction that follows a Poll. The
// error is always nil.
func (t *Transactor) Close() error {
	defer unregisterForClose(t.client, t.client.transactors, t)
	t.inner.Close(context.Background())
	return nil
}

// A Tx is a running transaction. It is safe for concurrent use until the function passed to
// [Transactor.Do] returns, and fails with [ErrClosed] afterwards. Once a method has returned any other
// error, the transaction is aborted, whatever that function returns.
type Tx struct{ inner *transactor.Tx }

// Send adds records to the transaction. It does not wait until they are stored, but blocks while the
// buffer is full or a topic does not exist, like [Producer.SendAsync]. The caller may reuse their
// memory afterwards. The error may be that of an earlier record.
//
// Send returns no offsets. To read the records from a table, call [Table.Sync] after Do.
func (tx *Tx) Send(recs ...Record) error {
	var chunk [32]produce.Record
	for {
		n := min(len(chunk), len(recs))
		for i := range n {
			chunk[i] = recs[i].toProducerRecord()
		}
		err := tx.inner.Send(chunk[:n])
		if recs = recs[n:]; err != nil || len(recs) == 0 {
			return wrapTransactionError(err)
		}
	}
}

// store sends recs, waits until they are stored, and sets their positions.
func (tx *Tx) store(recs []Record) error {
	in := make([]produce.Record, len(recs))
	for i := range recs {
		in[i] = recs[i].toProducerRecord()
	}
	return wrapTransactionError(tx.inner.Store(in, func(i, n int, first produce.RecordMetadata) {
		for k := range n {
			recs[i+k].setPosition(first, k)
		}
	}))
}

// Flush waits until the records sent so far are stored. They stay invisible until the commit. Call
// it before a step that should happen only if the transaction is likely to commit.
func (tx *Tx) Flush() error { return wrapTransactionError(tx.inner.Flush()) }

// CommitAt adds offsets of the Consumer's group to the transaction. It requires
// TransactorConfig.ManualOffsets. If a partition is not assigned to the consumer, or has been
// reassigned with uncommitted records since the previous transaction, the error matches [ErrAborted]
// and [ErrNotAssigned]. Discard your unfinished work for a partition in OnRevoked and OnLost.
func (tx *Tx) CommitAt(ps ...Position) error {
	return wrapTransactionError(tx.inner.CommitAt(toConsumePositions(ps)))
}

func toConsumePositions(ps []Position) []consume.Position {
	in := make([]consume.Position, len(ps))
	for i, p := range ps {
		in[i] = consume.Position{Place: consume.TopicPartition(p.TopicPartition), Offset: p.Offset, Epoch: p.Epoch, Metadata: p.Metadata}
	}
	return in
}

// errTransactorInUse matches ErrInUse, whose own text is about consumers.
type errTransactorInUse struct{}

func (errTransactorInUse) Error() string        { return "samsa: " + transactor.ErrInUse.Error() }
func (errTransactorInUse) Is(target error) bool { return target == ErrInUse }

func wrapTransactionError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, transactor.ErrInUse):
		return errTransactorInUse{}
	}
	return fmt.Errorf("samsa: %w", err)
}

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
	listed, err := c.router.Transactions().List(ctx, txn.ListRequest{Unfinished: true})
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
	if errors.Is(err, context.DeadlineExceeded) && !c.router.Transactions().CoordinatorAvailable(id) {
		err = fmt.Errorf("its coordinator is unavailable; see samsa status: %w", err)
	}
	return cluster.WrapError(fmt.Sprintf("abort transaction %.64q", id), err)
}

func (c *Client) abortTransaction(ctx context.Context, id string) error {
	errUnknown := fmt.Errorf("%w: the transactional ID is unknown", ErrNoOpenTransaction)
	if !txn.ValidName(id) {
		return errUnknown
	}
	listed, err := c.router.Transactions().List(ctx, txn.ListRequest{Name: id})
	switch {
	case err != nil:
		return err
	case len(listed) == 0:
		return errUnknown
	case listed[0].Serial == 0:
		return fmt.Errorf("%w: its owner has not begun one", ErrNoOpenTransaction)
	}
	switch err := c.router.Transactions().Abort(ctx, txn.AbortRequest{Name: id, Serial: listed[0].Serial}); {
	case errors.Is(err, partition.UnknownTransaction):
		return errUnknown
	case errors.Is(err, partition.InvalidTransactionState):
		return fmt.Errorf("%w: it has ended, or is committing", ErrNoOpenTransaction)
	default:
		return err
	}
}
