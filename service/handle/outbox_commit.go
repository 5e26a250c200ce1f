package handle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
)

const (
	baseTransactionTimeout = 10 * time.Second // doubles while transactions take longer
	maxTransactionTimeout  = 80 * time.Second

	minOutputBackoff        = 10 * time.Millisecond
	maxOutputBackoff        = time.Second
	maxRefusedOutputBackoff = 30 * time.Second // each attempt may write aborted records to other topics
)

// An outputCommitter commits the outbox in transactions, and checks for Send that it will be able to. It
// never holds the monitor.
type outputCommitter struct {
	*member
	committer *committer // is locked while a transaction reads its positions
	outbox    *outbox
	trigger   trigger // there is output, or a reload to fetch

	fetchReloads func(context.Context) // is called between transactions

	// Handlers use these concurrently.
	validator          *samsa.Producer // any producer with a large buffer will do, because nothing is sent
	transactorRequests chan chan error // asks run for the first transactor
	transactorReady    chan struct{}   // closed once there is one

	// These belong to the goroutine that calls run.
	transactor *samsa.Transactor // nil until a handler calls Send
	timeout    time.Duration     // of transactor
	expiries   int               // consecutive attempts that have timed out
	inDoubt    bool              // the outcome of the latest transaction is unknown
}

// run commits output as soon as there is some, until ctx is done. Output that arrives during one
// transaction shares the next.
func (c *outputCommitter) run(ctx context.Context) {
	defer c.closeTransactor()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case result := <-c.transactorRequests:
			result <- c.initTransactor(ctx)
		case <-c.trigger:
			for t := c.begin(ctx); t != nil; t = c.begin(ctx) {
				c.commit(ctx, t)
				c.fetchReloads(ctx)
				c.outbox.pauseForHotKeys(ctx, t)
			}
			c.fetchReloads(ctx)
		}
	}
}

func (c *outputCommitter) hasTransactor() bool { return chans.IsClosed(c.transactorReady) }

// awaitTransactor returns an error if this client cannot run transactions.
func (c *outputCommitter) awaitTransactor(ctx context.Context) error {
	if c.hasTransactor() {
		return nil
	}
	result := make(chan error, 1)
	select {
	case c.transactorRequests <- result:
	case <-c.transactorReady:
		return nil
	case <-c.handlerCtx.Done(): // the outputCommitter may have stopped
		return c.handlerCtx.Err()
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// initTransactor creates the first transactor. It leaves transient errors to the first transaction, so
// that they do not use up the attempts of a record.
func (c *outputCommitter) initTransactor(ctx context.Context) error {
	if c.transactor != nil {
		return nil
	}
	if err := c.replaceTransactor(baseTransactionTimeout); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	if err := c.transactor.Init(ctx); isRefusal(err) {
		c.closeTransactor()
		c.transactor = nil
		return err
	}
	close(c.transactorReady)
	return nil
}

// replaceTransactor leaves the previous transactor in place, but closed, if it fails.
func (c *outputCommitter) replaceTransactor(timeout time.Duration) error {
	c.closeTransactor()
	producer := samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: 2 * maxTransactionTimeout} // the context of each call ends first
	if c.layout != nil {
		producer.BatchBytes, producer.BufferBytes = c.layout.batchBytes(), maxBatchBytes // it also writes dead letters
	}
	next, err := unexported.NewMemberTransactor(c.client, samsa.TransactorConfig{Consumer: c.consumer, ManualOffsets: true, Timeout: timeout, Producer: producer})
	if err == nil {
		c.transactor, c.timeout = next, timeout
	}
	return err
}

func (c *outputCommitter) closeTransactor() {
	if c.transactor != nil {
		_ = c.transactor.Close() // it cannot fail
	}
}

// begin returns the next transaction, or nil. It waits for a running ordinary commit, which may have an
// older position.
func (c *outputCommitter) begin(ctx context.Context) *transaction {
	c.committer.lock()
	defer c.committer.unlock()
	return c.outbox.beginTransaction(ctx)
}

// commit repeats t until it has committed or is discarded, or ctx is done.
func (c *outputCommitter) commit(ctx context.Context, t *transaction) {
	began, stalled := time.Now(), false
	for backoff := minOutputBackoff; ctx.Err() == nil; backoff *= 2 {
		err := c.grants().Explain(c.attempt(ctx, t))
		if err == nil {
			if stalled {
				c.cfg.Logger.Info("output committed; handlers continue", "group", c.cfg.Group)
			}
			c.outbox.completeTransaction(t, unexported.MaxTransactionBytes(c.transactor))
			return
		}
		refused, fatal := isRefusal(err), c.reasonToDiscard(ctx, t, err)
		stalls := !stalled && (refused || time.Since(began) >= maxCommitHoldTime)
		stalled = stalled || stalls
		if ctx.Err() != nil {
			return
		}
		wasCurrent := c.outbox.recordFailure(t, err, fatal, stalled)
		if !wasCurrent || fatal != nil {
			c.inDoubt = false // the outcome no longer matters, and the transactor resolves it by itself
		}
		switch {
		case !wasCurrent:
			return
		case fatal != nil:
			c.cfg.Logger.Warn("output discarded; its records are handled again", "group", c.cfg.Group, "error", fatal)
			return
		case stalls:
			level := slog.LevelWarn
			if refused {
				level = slog.LevelError
			}
			c.cfg.Logger.Log(ctx, level, "output not committed; handlers are paused", "group", c.cfg.Group, "records", len(t.records),
				"topics", t.topics(), "error", err)
		}
		if backoff = min(backoff, maxRefusedOutputBackoff); !refused {
			backoff = min(backoff, maxOutputBackoff)
		}
		sleep.For(ctx, backoff)
	}
}

// reasonToDiscard returns an error if t must not be repeated after it has failed with err.
func (c *outputCommitter) reasonToDiscard(ctx context.Context, t *transaction, err error) error {
	switch {
	case c.inDoubt, errors.Is(err, errOutputDiscarded):
		return nil
	case errors.Is(err, samsa.ErrOutcomeUnknown), errors.Is(err, samsa.ErrFenced), errors.Is(err, samsa.ErrClosed),
		errors.Is(err, errPositionTooLong), slices.ContainsFunc(t.waitLogs, func(l *waitLog) bool { return !l.exists() }):
		return err
	}
	// A topic may have been deleted or altered since Send. The handlers then run again and get the error
	// from Send, so that only their own records are retried or become dead letters.
	if err := c.validateState(ctx, t); err != nil {
		return err
	}
	return c.validateOutput(ctx, t.records)
}

// attempt makes one attempt to commit t, or to learn whether the previous attempt has done so.
func (c *outputCommitter) attempt(ctx context.Context, t *transaction) (err error) {
	if !c.inDoubt {
		if err := c.outbox.awaitEarlierWrites(t); err != nil {
			return err
		}
	}
	began, limit := time.Now(), c.timeout
	if c.inDoubt {
		limit = max(limit, c.settleTimeout())
	}
	attemptCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if c.inDoubt {
		err = c.transactor.Resolve(attemptCtx)
	} else {
		err = c.transactor.Do(attemptCtx, func(tx *samsa.Tx) error { return c.write(tx, t) })
	}
	if c.expiries++; attemptCtx.Err() == nil {
		c.expiries = 0
	}
	// Without a timeout, an unknown outcome means that the coordinator has forgotten the transaction.
	if c.inDoubt = errors.Is(err, samsa.ErrOutcomeUnknown) && (attemptCtx.Err() != nil || errors.Is(err, samsa.ErrTimeout)); c.inDoubt {
		return err
	}
	timeout := nextTransactionTimeout(c.timeout, time.Since(began), err)
	if errors.Is(err, samsa.ErrFenced) || errors.Is(err, samsa.ErrClosed) || timeout != c.timeout && c.hasNoOpenTransaction(ctx) {
		if err := c.replaceTransactor(timeout); err != nil {
			c.abort(err)
		}
	}
	return err
}

// hasNoOpenTransaction is false during an outage. The transactor must then stay, because no other one
// can abort its transaction before that times out.
func (c *outputCommitter) hasNoOpenTransaction(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, c.settleTimeout())
	defer cancel()
	return c.transactor.Init(ctx) == nil
}

// settleTimeout limits an attempt to learn the outcome of a transaction, or to abort it. It doubles with
// each expiry, because on slow disks that alone may outlast the transaction's timeout.
func (c *outputCommitter) settleTimeout() time.Duration {
	return min(time.Second<<min(c.expiries, 10), maxTransactionTimeout)
}

// nextTransactionTimeout adapts the timeout, so that large output gets through a slow connection. It is
// otherwise short, because readers may wait that long after this process has died.
func nextTransactionTimeout(timeout, took time.Duration, err error) time.Duration {
	switch {
	case err != nil && took >= timeout:
		return min(2*timeout, maxTransactionTimeout)
	case err == nil && took < baseTransactionTimeout/2:
		return baseTransactionTimeout
	}
	return timeout
}

// write adds the content of t to a transaction.
func (c *outputCommitter) write(tx *samsa.Tx, t *transaction) error {
	if err := tx.CommitAt(t.positions...); err != nil {
		return err
	}
	// CommitAt has tied the positions to the present assignment. If that is a new one, OnLost has run.
	if c.outbox.isDiscarded(t) {
		return errOutputDiscarded
	}
	router, runs := unexported.Router(c.client), t.runs
	first := rand.IntN(1 << 30) // a rotation across transactions could give all long runs to the same partitions
	forKeyless := func(topic partition.Topic) samsa.PartitionID {
		turn := first + runs[0]
		runs = runs[1:]
		return router.PartitionForKeyless(topic, turn)
	}
	if err := assignPartitions(t.records, router.View.Topic, forKeyless); err != nil {
		return err
	}
	if err := tx.Send(t.records...); err != nil {
		return err
	}
	if err := c.writeState(tx, t); err != nil || len(t.tombstones) == 0 {
		return err
	}
	if c.expiries > 0 { // a full disk accepts only the tombstones, and each attempt would leave them in its reserve
		if err := tx.Flush(); err != nil {
			return err
		}
	}
	if err := tx.Send(t.tombstones...); err != nil {
		return err
	}
	if err := tx.Flush(); err != nil {
		return err
	}
	if slices.ContainsFunc(t.waitLogs, func(l *waitLog) bool { return !l.exists() }) { // they may have gone to a new topic of the same name
		return errWaitLogChanged
	}
	return nil
}

// assignPartitions does the work of samsa.ByKey, which the transactor cannot use because tombstones name
// their partitions. It calls forKeyless for each record without a key, in order.
func assignPartitions(recs []samsa.Record, findTopic func(string) (partition.Topic, bool), forKeyless func(partition.Topic) samsa.PartitionID) error {
	var topic partition.Topic
	for i := range recs {
		rec := &recs[i]
		if i == 0 || rec.Topic != recs[i-1].Topic {
			if topic, _ = findTopic(rec.Topic); len(topic.Partitions) == 0 {
				return fmt.Errorf("topic %q: %w", rec.Topic, samsa.ErrUnknownTopic)
			}
		}
		var keyed bool
		if rec.Partition, keyed = topic.Config.KeyHash.Partition(rec.Key, len(topic.Partitions)); !keyed {
			rec.Partition = forKeyless(topic)
		}
	}
	return nil
}
