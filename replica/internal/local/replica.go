package local

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/wallclock"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// A Host is the environment of a [Replica]: the broker or the simulator. The order in which the
// replica calls these methods is part of the protocol. Unless a method's comment says otherwise, it
// must not block or call back into the replica.
type Host interface {
	// Cuts is called before the log is truncated, and Resets before it is discarded and restarted
	// at an offset. Wrote is called with the result after either of them, and after a follower's
	// append.
	Cuts(to log.Offset, lossy bool)
	Resets(to log.Offset)
	Wrote(batches []byte, err error)

	// Work runs do in the background, off the replica's owner goroutine.
	Work(do func())
	// Own runs do on the replica's owner goroutine, and then completes the requests that are ready.
	// do may call the replica.
	Own(do func(now time.Time))
	// OwnWithoutDisk is a cheaper form of Own, for work that makes no disk call.
	OwnWithoutDisk(do func(now time.Time))
	// Flushing is called before a flush, and done after it. Flushes may overlap.
	Flushing() (done func())
	// Due requests a call of [Replica.FlushDirty] within a second.
	Due()
	// Trim calls [Replica.Trim] in the background.
	Trim(start log.Offset)
	// Roll has the owner goroutine start a new segment, and waits for it. It returns false if no
	// segment was started.
	Roll() bool
	// Trimmed reports that records were deleted. before is the previous log start.
	Trimmed(before log.Offset)
	// Keeps reports an error that prevented records from being deleted. step names the operation
	// that failed.
	Keeps(step string, err error)

	// Propose sends an ISR change to the controller.
	Propose(alter replica.AlterISR)
	// Follow starts fetching from a leader, and Unfollow stops it.
	Follow(now time.Time, leader partition.BrokerID)
	Unfollow()
	// Ack sends the leader the log's flushed offset. Fetch triggers an immediate fetch.
	Ack()
	Fetch()
	// Halts reports that the replica has stopped fetching until it has left the ISR and the ELR.
	Halts(err error)
	// Waits reports that the follower is backing off, because a fetch response was invalid or could
	// not be applied to the log.
	Waits(err error)
	// CaughtUp requests a call of [Replica.ClearBehind].
	CaughtUp()

	// Begins reports the result of starting a leader epoch in the log. If err is nil, Leads is
	// called next.
	Begins(err error)
	Leads()
	// ClaimSpace may deny b, the batch of p, disk space that the log would grant. ReleaseSpace ends a
	// claim once the batch has been appended.
	ClaimSpace(p *Producer, b log.Batch) (claimed int, err error)
	ReleaseSpace(claimed int)
	// Appended reports that a producer's batch was appended.
	Appended(b log.Batch, at Appended)
	// OrphanAborted reports the abort of a transaction that has lost its marker (rule T9), and
	// UnjoinedAborted of one that has ended before the partition joined (rule T12). They are called once
	// the abort marker is committed. Until then, the replica may be a deposed leader that has merely
	// missed the real marker.
	OrphanAborted(t log.ProducerTransaction)
	UnjoinedAborted(t log.ProducerTransaction)

	// The next five methods guard against wrong clocks and long stops. They are safe for concurrent use.

	// WallClock returns the broker's clock, or nil if the times that the replica is given are right.
	WallClock() *wallclock.Clock
	// Timeline returns the broker's timeline at now, and ObserveStorageTime calls its Observe method.
	Timeline(now time.Time) retention.Timeline
	ObserveStorageTime(now, stored time.Time)
	// ExportStorageTimes sets the times of a fetch response by [retention.Reading.Export] at the present time.
	ExportStorageTimes(a *replica.FetchAnswer)
	// KeepUnread returns the first offset from from on that a group has not read, but at most to. The
	// replica keeps the records from there to to, although they have expired. KeepUnread may block.
	KeepUnread(from, to log.Offset) log.Offset

	// Unread reports that a read at offset from has failed.
	Unread(from log.Offset, err error)
	// NoRoom reports that the disk is full. behind is true if the replica is being rebuilt or is not in
	// the ISR, so that it may have quarantined segments.
	NoRoom(behind bool)
	// Damaged reports that part of the log is corrupt or unreadable.
	Damaged(err error)
	// Offline shuts the broker down because its disk cannot be trusted. Down reports whether that
	// has happened.
	Offline(err error)
	Down() bool
}

// A Config holds the settings that all replicas of a broker share.
type Config struct {
	Self      partition.BrokerID
	Lag       time.Duration // how long a follower may lag before it leaves the ISR
	Unfetched time.Duration // the same limit for a follower that does not even fetch; 0 means Lag
	Dir       *datadir.Dir
	Eager     bool // flushes are free, so each append is flushed inline
}

// A Replica is a broker's local replica of one partition. At any time one goroutine, called the
// owner, may call its methods, except where a method's comment says otherwise. The atomic fields
// may be read from any goroutine.
type Replica struct {
	cfg     Config
	host    Host
	journal *journal.RoundMember // nil unless Log uses the journal

	ID    partition.ID
	Topic partition.TopicConfig
	Path  string
	Log   *log.Log

	State    *partition.State  // the latest state passed to Assign
	Leader   *replica.Leader   // nil unless the replica is the leader
	Follower *replica.Follower // nil unless the replica is a follower

	High   atomic.Int64 // the high watermark
	Behind atomic.Bool  // datadir.Label.Behind: new or rebuilt, and not caught up since
	Since  atomic.Int64 // datadir.Label.Since; see replica.Assignment.Outdated
	Spoke  atomic.Int64 // the latest epoch in which the replica was leader or follower, or NoEpoch
	Stuck  atomic.Bool  // fetching has stopped until the replica has left the ISR and the ELR
	Lost   atomic.Bool  // the log must no longer be used
	Noted  atomic.Int64 // the highest flushed offset that Flushed has passed to the current Leader
	Health Health

	label labelState

	checkpointedHighWatermark *datadir.HighWatermarkCheckpoint // unlike High, it survives a restart

	role          atomic.Pointer[Role]
	soleISRMember atomic.Bool // the ISR has at most one member
	restoring     atomic.Bool // see Restoring

	compacted      atomic.Bool                          // the topic is compacted, so every record needs a key
	keyPlacement   atomic.Pointer[keyhistory.Placement] // nil unless the topic has KeyHistory
	maxBatchBytes  atomic.Int64                         // the topic's maximum batch size in bytes
	delayedFetches lockedWaitList
	retention      retentionState

	timestampPolicy atomic.Pointer[timestampPolicy]

	waitingProducers waitingProducers // accessed only by the owner
	transactions     leaderTransactions

	flushRequests      atomic.Int64 // flushSoon calls since the background flush was started; 0 if none is running
	needsPeriodicFlush atomic.Bool  // the next FlushDirty must flush the log
	endFlushTimer      func()       // owned by the background flush

	// These methods are bound once, which saves two allocations per flush.
	endRoundFunc      func(flushed bool)
	reportFlushedFunc func(now time.Time)
}

// Init initializes the replica from the state found on disk.
func (c *Replica) Init(cfg Config, host Host, f datadir.Found) {
	c.cfg, c.host = cfg, host
	c.ID, c.Topic, c.Path, c.Log = f.ID, f.Topic, f.Path, f.Log
	c.journal = journal.MemberOf(cfg.Dir.Journal(), f.Log)
	c.endRoundFunc = c.endRound
	c.reportFlushedFunc = c.reportFlushed
	c.SetTopicConfig(f.Topic)
	c.High.Store(int64(f.Log.Start()))
	c.Spoke.Store(int64(log.NoEpoch))
	c.checkpointedHighWatermark = cfg.Dir.HighWatermarkCheckpoint(f.ID)
	c.initLabel(f.Label)
	c.Retire()
	if f.Damage != nil {
		c.Health.damage.Store(&logDamage{err: f.Damage, persisted: true})
	}
}

// HighWatermark returns the offset below which this replica knows all records to be committed.
func (c *Replica) HighWatermark() log.Offset { return log.Offset(c.High.Load()) }

// Assign gives the replica the role that the latest metadata assigns to it, and reports whether it
// started a new role or ended the old one.
func (c *Replica) Assign(now time.Time, a *replica.Assignment) bool {
	if a.Registered && !c.retention.storageTimesLoaded.Load() {
		c.loadRecordStorageTimes(now)
	}
	c.applySegmentAge(now)
	c.setRestoring(now, a.Restoring)
	transition := a.RoleTransition(c.cfg.Self, c.State, c.Leader != nil, c.Follower != nil)
	switch transition {
	case replica.Ignore:
		return false
	case replica.Stay:
		c.setPartitionState(a.State)
		return false
	case replica.Update:
		c.setPartitionState(a.State)
		c.Step(now, replica.MetadataChanged{State: *a.State, MinISR: a.MinISR, Peers: a.Peers, Substitutes: a.Substitutes})
		if c.Follower != nil && c.Follower.Failed() == nil {
			c.Stuck.Store(false) // the replica has left the ISR and the ELR and can fetch again
		}
		return false
	case replica.Resign, replica.Lead, replica.Follow:
	}
	c.EndRole(partition.Resigned)
	c.setPartitionState(a.State)
	switch transition {
	case replica.Lead:
		c.becomeLeader(now, a)
	case replica.Follow:
		c.becomeFollower(now)
	default:
	}
	c.reportPartlyDeletedBatch(now)
	c.publishRole()
	return true
}

func (c *Replica) setPartitionState(s *partition.State) {
	c.State = s
	c.soleISRMember.Store(len(s.ISR) < 2)
}

func (c *Replica) becomeLeader(now time.Time, a *replica.Assignment) {
	c.Spoke.Store(int64(a.State.Epoch))
	err := c.Log.BeginEpoch(a.State.Epoch)
	if err == nil {
		err = c.Log.LowerRemoved(c.Log.End()) // an unclean election may have interrupted a rebuild
	}
	switch {
	case err == nil:
		c.host.Begins(nil)
	case log.Transient(err), errors.Is(err, log.ErrOutOfOrder): // these errors affect only this replica
		c.host.Begins(err)
		return
	default:
		c.Fail(err)
		return
	}
	c.Leader = replica.NewLeader(now, replica.LeaderConfig{
		ID: c.ID, Self: c.cfg.Self, SelfEpoch: a.Self, MinISR: a.MinISR,
		Synced: c.durability() == partition.Synced, Lag: c.cfg.Lag, Unfetched: c.cfg.Unfetched,
		State: *a.State, Peers: a.Peers, Substitutes: a.Substitutes,
		Start: c.Log.Start(), Removed: c.Log.RemovedBelow(), End: c.Log.End(), Flushed: c.Log.Flushed(),
		HighWatermark: c.initialHighWatermark(),
	})
	c.High.Store(int64(c.Leader.HighWatermark()))
	c.host.Leads()
	// Records from before this epoch count only once they are flushed locally. If the leader is the
	// only ISR member, the Flushed step below commits them.
	if c.Log.Flushed() < c.Log.End() {
		c.ScheduleFlush()
	}
	c.Step(now, replica.Flushed{End: c.Log.Flushed()})
	if a.State.Recovering {
		c.Step(now, replica.Tick{}) // sends the proposal that reports the recovery
	}
}

func (c *Replica) becomeFollower(now time.Time) {
	c.Spoke.Store(int64(c.State.Epoch))
	c.Follower = replica.NewFollower(replica.FollowerConfig{
		ID: c.ID, Self: c.cfg.Self, State: *c.State,
		Start: c.Log.Start(), Removed: c.Log.RemovedBelow(), End: c.Log.End(), Flushed: c.Log.Flushed(),
		LastEpoch: c.Log.LastEpoch(), HighWatermark: c.HighWatermark(),
	})
	if c.Log.Flushed() < c.Log.End() {
		c.ScheduleFlush()
	}
	c.host.Follow(now, c.State.Leader)
}

// EndRole ends the current role. Producers that are still waiting for a commit or a flush fail with
// code.
func (c *Replica) EndRole(code partition.Code) {
	c.AnswerProducers() // writes that are already committed succeed despite the role change
	c.host.Unfollow()
	c.Leader, c.Follower = nil, nil
	c.transactions.reset()
	c.Stuck.Store(false)
	c.Noted.Store(0)
	c.label.flushPending = false // the next leader may have the log truncated
	c.failProducers(code)
}

// Fail takes the replica out of service after a storage failure, and shuts the broker down.
func (c *Replica) Fail(err error) {
	c.Lost.Store(true)
	c.EndRole(partition.StorageFailed)
	c.host.Offline(err)
}

// Step passes one input to the state machine of the current role and executes its output.
func (c *Replica) Step(now time.Time, in replica.Input) replica.Output {
	var out replica.Output
	switch {
	case c.Leader != nil:
		out = c.Leader.Step(now, in)
	case c.Follower != nil:
		out = c.Follower.Step(now, in)
	default:
		return out
	}
	c.Apply(now, out)
	return out
}

// Apply executes a state machine's output in order: disk writes, high watermark, messages. Waiting
// requests come last, and the host completes them after each input.
func (c *Replica) Apply(now time.Time, out replica.Output) {
	if !c.applyLogWrite(now, out) {
		return
	}
	if out.Moved {
		high := out.HighWatermark
		if c.Follower != nil {
			high = c.Follower.HighWatermark() // the result of the write may have changed it
		}
		c.setHighWatermark(high)
	}
	if out.Start != nil {
		c.host.Trim(*out.Start)
	}
	if out.Propose != nil {
		c.host.Propose(*out.Propose)
	}
	if out.Ack {
		c.host.Ack()
	}
	if out.Left {
		c.host.Fetch()
	}
	if out.CaughtUp {
		c.handleCatchUpConfirmation()
	}
	switch {
	case out.Fail != nil:
		c.Stuck.Store(true)
		c.host.Halts(out.Fail)
	case out.Fault != nil:
		c.host.Waits(out.Fault)
	}
}

// applyLogWrite executes the output's disk write, and reports whether it succeeded or was rejected
// without harm. After any other failure the state machine and the disk disagree, so the broker goes
// offline and no more inputs are stepped.
func (c *Replica) applyLogWrite(now time.Time, out replica.Output) bool {
	if out.Truncate == nil && out.Reset == nil && len(out.Append) == 0 {
		return true
	}
	err := c.writeToLog(out)
	c.host.Wrote(out.Append, err)
	switch {
	case err == nil:
	case replica.WriteCode(err) == partition.StorageFailed:
		c.Fail(err)
		return false
	case len(out.Append) == 0 && errors.Is(err, log.ErrCorrupt):
		c.host.Damaged(err) // the data before the truncation point is corrupt
	case log.NoRoom(err):
		c.host.NoRoom(c.Behind.Load() || !slices.Contains(c.State.ISR, c.cfg.Self))
	}
	if c.host.Down() {
		return false
	}
	if c.Follower != nil { // if the write was rejected, the follower backs off and fetches again
		c.Apply(now, c.Follower.Step(now, replica.LogWritten{
			Start: c.Log.Start(), End: c.Log.End(), Flushed: c.Log.Flushed(), LastEpoch: c.Log.LastEpoch(),
			Removed: c.Log.RemovedBelow(),
		}))
	}
	if len(out.Append) > 0 {
		c.flushAppended(now)
	}
	return !c.host.Down()
}

func (c *Replica) writeToLog(out replica.Output) error {
	if out.Truncate != nil || out.Reset != nil {
		return c.truncateOrReset(out)
	}
	if out.Lower != nil {
		if err := c.Log.LowerRemoved(*out.Lower); err != nil {
			return err
		}
	}
	_, err := c.Log.ReplicateChecked(out.Append)
	return err
}

// truncateOrReset executes the output's Truncate or Reset.
func (c *Replica) truncateOrReset(out replica.Output) error {
	saved, err := c.backUpCommittedRecordsBeforeTruncation()
	switch {
	case err != nil:
	case out.Truncate != nil:
		c.host.Cuts(*out.Truncate, out.Lossy && !saved)
		err = c.Log.Truncate(*out.Truncate)
	default:
		err = c.resetLog(*out.Reset, out.Removed)
	}
	if saved && err == nil {
		c.checkpointedHighWatermark.Lower(c.Log.End()) // so that the loss is reported once
	}
	return err
}

func (c *Replica) resetLog(start, removed log.Offset) error {
	c.host.Resets(start)
	err := c.labelAsBehind()
	if err == nil {
		err = c.Log.Reset(start)
	}
	if err == nil {
		err = c.Log.NoteRemoved(removed)
	}
	return err
}
