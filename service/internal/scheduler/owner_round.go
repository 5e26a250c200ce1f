package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/spread"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/internal/logread"
	"github.com/samsalog/samsa/service/internal/scheduler/jobtable"
)

// maxAttempts limits the repetitions of an aborted transaction, which spare the owner a reload.
const maxAttempts = 3

// lookahead is the number of jobs or commands among which a read of the table chooses its concurrent fetches.
const lookahead = 512

// finishTimeout is how long a transaction may continue after its owner was asked to stop.
const finishTimeout = 2 * time.Second

// A barrier puts commands before timers: the jobs that are due at time may be delivered, and the windows that have ended
// by then may expire, once the commands below end have been applied. It does not move, so a stream of commands cannot starve the timers.
type barrier struct {
	time int64
	end  samsa.Offset
}

// runRound runs one round, and reports whether it has applied all commands.
func (o *owner) runRound(ctx context.Context) (caughtUp bool, err error) {
	r := &jobtable.Round{Index: &o.index, Now: o.service.now().UnixMilli(), MaxBytes: unexported.MaxTransactionBytes(o.transactor)}
	if r.Paused, err = o.pauseReason(ctx); err != nil {
		return false, err
	}
	_, commands, err := o.router.LeaderInfo(ctx, o.commands, 0)
	if err == nil {
		err = o.rewindIfTruncated(ctx, commands)
	}
	if err != nil {
		return false, err
	}
	if !o.mustCommit { // the checkpoint holds for this log
		o.trim(ctx)
	}
	if t, ok := o.router.View.Topic(o.topic); ok {
		o.target = o.target.Follow(o.topic, t.ID, o.nextEntry)
	}
	r.Target, o.cursor.Next = o.target, max(o.cursor.Next, commands.Start)
	if due, ok := o.index.FirstDue(); ok && due <= r.Now && r.Paused == "" && o.barrier == nil {
		o.barrier = &barrier{r.Now, commands.HighWatermark}
	}
	if o.expiry == nil {
		o.expiry = &barrier{r.Now, commands.HighWatermark}
	}
	if o.recheckAt = (time.Time{}); commands.Undecided > 0 {
		o.recheckAt = time.Now().Add(recheckInterval)
	}
	end := commands.Stable()
	if o.barrier != nil {
		end = max(end, o.barrier.end)
	}
	if err := o.applyCommands(ctx, r, end); err != nil {
		return false, err
	}
	r.Now = o.service.now().UnixMilli() // the reads may have waited
	if b := o.barrier; b != nil && o.cursor.Next >= b.end {
		o.barrier = nil
		if err := o.deliverDue(ctx, r, b.time); err != nil {
			return false, err
		}
	}
	if due, ok := o.index.FirstDue(); !ok || due > r.Now || r.Paused != "" {
		o.readAhead.Release()
	}
	if b := o.expiry; o.cursor.Next >= b.end {
		o.expiry = nil
		r.Expire(b.time)
	}
	o.service.ids.setOwned(o.topic, o.index.Len())
	_, hasJobs := o.index.FirstDue()
	pauseChanged := (r.Paused == "") != (o.checkpoint.Paused == "")
	if o.mustCommit || len(r.Writes) > 0 || hasJobs && pauseChanged {
		err = o.commit(ctx, r)
	}
	return o.cursor.Next >= end, err
}

// applyCommands applies the commands of one fetch, if there are any below end.
func (o *owner) applyCommands(ctx context.Context, r *jobtable.Round, end samsa.Offset) error {
	if o.onlyPosted = false; o.cursor.Next >= end {
		return nil
	}
	commands, next, err := o.fetchCommands(ctx)
	if err != nil {
		return err
	}
	o.onlyPosted = len(commands) > 0 && !slices.ContainsFunc(commands, func(c storedCommand) bool { return c.PostedAt == 0 })
	loadedBy := func(n int) []samsa.Offset { return o.offsetsLoadedBy(commands, n) }
	table := logread.NewReadAhead(*o.tableReader())
	defer table.Release()
	table.Expect(loadedBy)
	r.Host = roundHost{ctx, o, table, func() []samsa.Offset { return loadedBy(lookahead) }}
	var malformed problems
	defer malformed.log(o.logger, o.commands)
	for ; len(commands) > 0; commands = commands[1:] {
		c := &commands[0]
		if r.Full() {
			next = c.offset
			break
		}
		o.mustCommit, o.cursor.Epoch = true, max(o.cursor.Epoch, c.epoch)
		if c.isMark {
			continue
		}
		o.cursor.Last = c.fingerprint
		if c.invalid != nil {
			malformed.add(c.offset, c.invalid)
			r.Refuse(c.Command, c.invalid.Error())
		} else if err := r.Apply(c.Command); err != nil {
			return err
		}
	}
	o.cursor.Next = next
	return nil
}

// offsetsLoadedBy returns the offsets of the entries that the first n commands would load.
func (o *owner) offsetsLoadedBy(commands []storedCommand, n int) (offsets []samsa.Offset) {
	for _, c := range commands[:min(len(commands), n)] {
		if offset, ok := o.index.LoadedBy(c.Command); ok {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

// A storedCommand is a record of the command topic.
type storedCommand struct {
	jobtable.Command
	offset      samsa.Offset
	epoch       log.Epoch
	fingerprint int64
	isMark      bool // of a takeover
	invalid     error
}

// fetchCommands returns the commands of one fetch at the cursor, and the offset after them.
func (o *owner) fetchCommands(ctx context.Context) (commands []storedCommand, next samsa.Offset, err error) {
	reader, limit := o.commandReader(), o.maxCommandBytes(o.router)
	next = o.cursor.Next
	for rec, err := range reader.Fetch(ctx, &next, logread.ScanBytes) {
		if err != nil || len(commands) == jobtable.MaxCommands {
			return commands, next, err
		}
		c, err := jobtable.DecodeCommand(rec.Value)
		commands = append(commands, storedCommand{
			Command: c, offset: rec.Offset, epoch: reader.Epoch, fingerprint: fingerprintOf(rec),
			isMark: isTakeoverMark(rec), invalid: cmp.Or(err, checkSize(rec.Value, limit)),
		})
	}
	return commands, next, nil
}

// deliverDue adds the jobs that are due at a time to the round.
func (o *owner) deliverDue(ctx context.Context, r *jobtable.Round, at int64) error {
	due := func(n int) []samsa.Offset { return o.index.Due(at, n) }
	if r.Paused == "" {
		o.readAhead.Expect(due)
	}
	r.Host = roundHost{ctx, o, o.readAhead, func() []samsa.Offset { return due(lookahead) }}
	return r.DeliverDue(at)
}

// commit stores the round, and replays it.
func (o *owner) commit(ctx context.Context, r *jobtable.Round) error {
	checkpoint := r.Checkpoint()
	checkpoint.Commands, checkpoint.RoundStart = o.cursor, o.nextEntry
	checkpoint.Previous = o.checkpoint.RoundStart
	recs := make([]samsa.Record, 0, len(r.Deliveries)+len(r.Writes)+1)
	for _, e := range r.Deliveries {
		rec := deliveryOf(o.topic, e.ID, e.Payload)
		if rec.Key == nil {
			rec.Partition = spread.Partition
		}
		recs = append(recs, rec)
	}
	for i, w := range r.Writes {
		rec := samsa.Record{Topic: o.table, Key: r.Writes[i].Key[:]}
		if w.Entry != nil {
			rec.Value = w.Entry.Encode()
		}
		recs = append(recs, rec)
	}
	recs = append(recs, samsa.Record{Topic: o.table, Key: []byte(jobtable.CheckpointKey), Value: checkpoint.Encode()})
	timestamp := o.service.timestamp(time.UnixMilli(r.Now)) // so the leaders reject a round whose clock was far ahead
	for i := range recs {
		recs[i].Time = timestamp
	}
	err := o.transact(ctx, recs, samsa.Position{
		Topic: o.commands, Offset: o.cursor.Next, Epoch: log.NoEpoch, Metadata: checkpoint.Metadata(),
	})
	if err != nil {
		if len(r.Deliveries) > 0 && ctx.Err() == nil {
			o.deliveryFailures, o.deliveryErr = o.deliveryFailures+1, err
		}
		return err
	}
	o.mustCommit, o.failures = false, 0
	o.lastErr.Store(nil)
	o.countRepeats(r)
	if len(r.Deliveries) > 0 {
		o.deliveryFailures, o.deliveryErr = 0, nil
	}
	if len(r.Rejected) > 0 {
		o.logger.Error("jobs rejected by their topic", "jobs", len(r.Rejected), "id", r.Rejected[0].ID, "error", r.Rejected[0].Error)
	}
	for o.checkpoint = (jobtable.Checkpoint{}); err == nil && o.checkpoint.RoundStart < checkpoint.RoundStart; {
		err = o.replay(ctx)
	}
	return err
}

// transact returns nil only if the transaction has committed.
func (o *owner) transact(ctx context.Context, recs []samsa.Record, position samsa.Position) error {
	if table, _ := o.router.TopicConfig(o.table); table.Partitions > 1 { // the keys would be spread over them
		return fmt.Errorf("topic %q: %w", o.table, checkSettings(table, true))
	}
	// An interrupted transaction can stay open until its timeout, and the next owner would wait for that.
	finishing, interrupt := context.WithCancel(o.router.Context())
	defer interrupt()
	defer context.AfterFunc(ctx, func() { sleep.For(finishing, finishTimeout); interrupt() })()
	for attempt := 1; ; attempt++ {
		began := time.Now()
		err := o.transactor.Do(finishing, func(tx *samsa.Tx) error {
			if err := tx.CommitAt(position); err != nil {
				return err
			}
			return tx.Send(recs...)
		})
		if errors.Is(err, samsa.ErrOutcomeUnknown) {
			err = o.transactor.Resolve(finishing)
		}
		switch slow := time.Since(began) >= transactionTimeout; {
		case err == nil && !slow:
			o.timeouts = 0
		case err != nil && slow:
			o.timeouts++
			return err
		}
		aborted := errors.Is(err, samsa.ErrAborted) && !errors.Is(err, samsa.ErrOutcomeUnknown)
		if !aborted || attempt == maxAttempts || !sleep.For(ctx, minBackoff) {
			return err
		}
	}
}

// A roundHost implements [jobtable.Host] for one stage of a round.
type roundHost struct {
	ctx       context.Context
	owner     *owner
	table     *logread.ReadAhead
	following func() []samsa.Offset // the next calls of Load
}

func (h roundHost) Load(offset samsa.Offset) (jobtable.Entry, error) {
	rec, err := h.table.Read(h.ctx, offset, h.following)
	if err != nil {
		return jobtable.Entry{}, err
	}
	return jobtable.DecodeEntry(rec.Value)
}

func (h roundHost) Validate(e jobtable.Entry) (reason string, err error) {
	rec := deliveryOf(h.owner.topic, e.ID, e.Payload)
	err = unexported.ValidateRecord(h.ctx, h.owner.producer, &rec)
	if errors.Is(err, samsa.ErrTooLarge) || errors.Is(err, partition.MissingKey) || errors.Is(err, samsa.ErrInvalidTimestamp) {
		return err.Error(), nil
	}
	return "", err
}

func (h roundHost) Admit() string {
	o := h.owner
	o.service.survey(h.ctx)
	return o.service.ids.admit(o.topic, o.index.Len())
}

// problems collects the malformed records of one fetch, for one log message.
type problems struct {
	count  int
	offset samsa.Offset
	first  error
}

func (p *problems) add(offset samsa.Offset, err error) {
	if err == nil {
		return
	}
	if p.count++; p.count == 1 {
		p.offset, p.first = offset, err
	}
}

func (p *problems) log(logger *slog.Logger, topic string) {
	if p.count > 0 {
		logger.Error("malformed job records skipped", "in", topic, "records", p.count, "offset", p.offset, "error", p.first,
			"remedy", "stop the program that writes to the scheduler's topic")
	}
}
