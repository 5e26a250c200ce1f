package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/internal/logread"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

const (
	// transactionTimeout is the longest that the transaction of a dead owner can hold up its successor. It grows
	// after failures, in case the disks are slow.
	transactionTimeout = 10 * time.Second

	// batchBytes is small, because the delivery of a job reads its whole batch.
	batchBytes = 64 << 10

	// expiryDelay lets the IDs that expire in an idle table share a transaction.
	expiryDelay = time.Minute

	maxPause = time.Minute

	// recheckInterval is how often an owner looks at commands whose transaction is open. If a failover has
	// lost their marker, its consumer has had them already, and does not wake it again.
	recheckInterval = time.Second

	// takeoverKey is the key of the tombstones with which an owner finds the end of a log.
	takeoverKey = "takeover"
)

// An owner applies the commands and delivers the jobs of a topic, during one assignment.
type owner struct {
	*candidate
	ids        topicIDs
	router     *cluster.Router
	producer   *samsa.Producer // for writes outside transactions, and for validation
	transactor *samsa.Transactor

	tableState
	nextEntry   samsa.Offset // the index reflects the table below this offset
	cursor      jobtable.Cursor
	target      jobtable.Target
	mustCommit  bool     // even if the round changes no entry
	onlyPosted  bool     // the latest round has had commands, and all were posted jobs
	barrier     *barrier // before the next deliveries
	expiry      *barrier // before the next expiry of IDs; unlike a delivery, that does not make a round wait
	pausedUntil time.Time
	recheckAt   time.Time          // zero unless the commands end with an open transaction
	readAhead   *logread.ReadAhead // of the jobs that are due
}

// own loads the table, and runs rounds until one fails or ctx ends. The standby must have been stopped, and may be nil.
func (c *candidate) own(ctx context.Context, consumer *samsa.Consumer, ids topicIDs, standby *standby) (err error) {
	o := &owner{candidate: c, ids: ids, router: c.service.router}
	if err := c.service.awaitClock(ctx); err != nil {
		return err
	}
	o.readAhead = logread.NewReadAhead(*o.tableReader())
	defer o.readAhead.Release()
	cfg := samsa.ProducerConfig{BatchBytes: batchBytes, BufferBytes: maxBatchBytes}
	if o.producer, err = c.service.client.NewProducer(cfg); err != nil {
		return err
	}
	defer func() { _ = o.producer.Close() }() // it has no pending records
	o.transactor, err = unexported.NewMemberTransactor(c.service.client, samsa.TransactorConfig{
		Consumer: consumer, ManualOffsets: true, Producer: cfg, Timeout: transactionTimeout << min(c.timeouts, 3),
	})
	if err != nil {
		return err
	}
	defer func() { _ = o.transactor.Close() }()
	if err := o.transactor.Init(ctx); err != nil { // without the permission, it must not keep the partition
		return err
	}
	if err := o.takeOver(ctx, consumer, standby); err != nil {
		return err
	}
	if o.mustCommit || c.trimmer.before > o.cursor.Next { // its offset may be of another log
		c.trimmer = trimmer{}
	}
	c.owning.Store(true)
	defer c.owning.Store(false)
	c.service.ids.setOwned(c.topic, o.index.Len())
	defer c.service.ids.disown(c.topic)
	if c.deliveryFailures > 1 { // commands must get through even if no delivery does
		o.pausedUntil = time.Now().Add(min(time.Second<<min(c.deliveryFailures-2, 10), maxPause))
	}
	return o.runRounds(ctx)
}

// runRounds returns when a round or the sweeper fails, or ctx ends.
func (o *owner) runRounds(ctx context.Context) error {
	sweeper := &sweeper{candidate: o.candidate, wakeup: make(chan struct{}, 1)}
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return sweeper.run(ctx) })
	tasks.Go(func() error {
		for ctx.Err() == nil {
			began := time.Now()
			o.activity.beginRound()
			caughtUp, err := o.runRound(ctx)
			if err != nil {
				return err
			}
			checkAt, _ := o.index.FirstCheck()
			sweeper.setFirstCheck(checkAt)
			o.trim(ctx)
			if caughtUp && o.onlyPosted {
				o.activity.rest(ctx, time.Since(began))
			}
			if caughtUp {
				o.activity.sleep(ctx, o.deadlines)
			}
		}
		return ctx.Err()
	})
	return tasks.Wait()
}

// takeOver loads the table and finds the next command.
func (o *owner) takeOver(ctx context.Context, consumer *samsa.Consumer, standby *standby) error {
	// This waits for a predecessor's transaction that has the offset. No other can still commit.
	positions, err := consumer.Committed(ctx, samsa.TopicPartition{Topic: o.commands})
	if err != nil {
		return err
	}
	end, err := o.markEnd(ctx, o.table)
	if err != nil {
		return err
	}
	if err := o.loadTable(ctx, standby, end+1); err != nil {
		return err
	}
	committed := positions[0]
	o.cursor = o.checkpoint.Commands
	o.mustCommit = committed.Offset != o.cursor.Next || committed.Metadata != o.checkpoint.Metadata()
	if o.cursor.Topic == o.ids.commands { // a copy has other topic IDs and offsets
		o.target = o.checkpoint.Target
		return nil
	}
	o.mustCommit = true
	return o.adoptCommandLog(ctx, committed.Offset)
}

// loadTable replays the table up to end, or only the part that the standby lacks.
func (o *owner) loadTable(ctx context.Context, standby *standby, end samsa.Offset) error {
	if state, malformed, ok := standby.finish(ctx, end); ok {
		o.tableState, o.nextEntry = state, end
		malformed.log(o.logger, o.table)
		return nil
	}
	_, table, err := o.router.LeaderInfo(ctx, o.table, 0)
	for o.nextEntry = table.Start; err == nil && o.nextEntry < end; {
		err = o.replay(ctx)
	}
	return err
}

// markEnd returns the end of a log by writing to it, because a deposed leader may report an old one.
func (o *owner) markEnd(ctx context.Context, topic string) (samsa.Offset, error) {
	rec, err := o.producer.Send(ctx, samsa.Record{Topic: topic, Key: []byte(takeoverKey), Time: o.service.timestamp(o.service.now())})
	return rec.Offset, err
}

// replay applies one fetch of the table.
func (o *owner) replay(ctx context.Context) error {
	now := o.service.now().UnixMilli()
	var malformed problems
	defer malformed.log(o.logger, o.table)
	for rec, err := range o.tableReader().Fetch(ctx, &o.nextEntry, logread.ScanBytes) {
		if err != nil {
			return err
		}
		malformed.add(rec.Offset, o.apply(now, rec))
	}
	return nil
}

func (o *owner) tableReader() *logread.Reader {
	return &logread.Reader{Router: o.router, Topic: o.table, ID: partition.ID{Topic: o.ids.table}}
}

// pauseReason returns why no job can be delivered now, or "".
func (o *owner) pauseReason(ctx context.Context) (string, error) {
	if time.Now().Before(o.pausedUntil) {
		return o.deliveryErr.Error(), nil
	}
	o.pausedUntil = time.Time{}
	_, err := o.router.Find(ctx, o.topic)
	if errors.Is(err, samsa.ErrUnknownTopic) {
		return fmt.Sprintf("topic %q does not exist", o.topic), nil
	}
	return "", err
}

// deadlines returns the times of the next delivery and of other work, by the machine's clock.
func (o *owner) deadlines() (due, other time.Time) {
	now := time.Now()
	agreed, _ := o.router.Clock.Agreed(now)
	skew := now.Sub(agreed)
	if at, ok := o.index.FirstDue(); ok && o.checkpoint.Paused == "" {
		due = time.UnixMilli(at).Add(skew)
	}
	other = times.Earlier(times.Earlier(o.trimmer.at, o.pausedUntil), o.recheckAt)
	if at, ok := o.index.FirstExpiry(); ok && o.expiry == nil { // otherwise a transaction is open, and recheckAt is set
		other = times.Earlier(other, time.UnixMilli(at).Add(skew+expiryDelay))
	}
	return due, other
}

// trim deletes applied commands. After a failure, they go with the next ones.
func (o *owner) trim(ctx context.Context) {
	before := o.trimmer.step(time.Now(), o.checkpoint.Commands.Next)
	if before == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	_, err := o.service.client.Topic(o.commands).Partition(0).DeleteBefore(ctx, before)
	if errors.Is(err, samsa.ErrDenied) {
		o.warnAboutTrim.Do(func() {
			o.logger.Warn("applied job commands not deleted", "error", err,
				"remedy", "allow this client OpDelete on the command topic, which otherwise keeps growing")
		})
	}
}
