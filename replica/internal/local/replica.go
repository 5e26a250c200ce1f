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
	// WillTruncate is called before the log is truncated, and WillReset before it is discarded and restarted
	// at an offset. Wrote is called with the result after either of them, and after a follower's
	// append.
	WillTruncate(to log.Offset, lossy bool)
	WillReset(to log.Offset)
	Wrote(batches []byte, err error)

	// RunInBackground runs do in the background, off the replica's owner goroutine.
	RunInBackground(do func())
	// RunAsOwner runs do on the replica's owner goroutine, and then completes the requests that are ready.
	// do may call the replica.
	RunAsOwner(do func(now time.Time))
	// RunAsOwnerWithoutDisk is a cheaper form of RunAsOwner, for work that makes no disk call.
	RunAsOwnerWithoutDisk(do func(now time.Time))
	// Flushing is called before a flush, and done after it. Flushes may overlap.
	Flushing() (done func())
	// RequestFlush requests a call of [Replica.FlushDirty] within a second.
	RequestFlush()
	// Trim calls [Replica.Trim] in the background.
	Trim(start log.Offset)
	// Roll has the owner goroutine start a new segment, and waits for it. It returns false if no
	// segment was started.
	Roll() bool
	// Trimmed reports that records were deleted. before is the previous log start.
	Trimmed(before log.Offset)
	// DeletionFailed reports an error that prevented records from being deleted. step names the operation
	// that failed.
	DeletionFailed(step string, err error)

	// Propose sends an ISR change to the controller.
	Propose(alter replica.AlterISR)
	// Follow starts fetching from a leader, and Unfollow stops it.
	Follow(now time.Time, leader partition.BrokerID)
	Unfollow()
	// Ack sends the leader the log's flushed offset. Fetch triggers an immediate fetch.
	Ack()
	Fetch()
	// FetchHalted reports that the replica has stopped fetching until it has left the ISR and the ELR.
	FetchHalted(err error)
	// FetchRejected reports that the follower is backing off, because a fetch response was invalid or could
	// not be applied to the log.
	FetchRejected(err error)
	// CaughtUp requests a call of [Replica.ClearBehind].
	CaughtUp()

	// EpochStarted reports the result of starting a leader epoch in the log. If err is nil, BecameLeader is
	// called next.
	EpochStarted(err error)
	BecameLeader()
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

	// ReadFailed reports that a read at offset from has failed.
	ReadFailed(from log.Offset, err error)
	// DiskFull reports that the disk is full. behind is true if the replica is being rebuilt or is not in
	// the ISR, so that it may have quarantined segments.
	DiskFull(behind bool)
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

	High            atomic.Int64 // the high watermark
	Behind          atomic.Bool  // datadir.Label.Behind: new or rebuilt, and not caught up since
	Since           atomic.Int64 // datadir.Label.Since; see replica.Assignment.Outdated
	LastRoleEpoch   atomic.Int64 // the latest epoch in which the replica was leader or follower, or NoEpoch
	Halted          atomic.Bool  // fetching has stopped until the replica has left the ISR and the ELR
	Unusable        atomic.Bool  // the log must no longer be used
	ReportedFlushed atomic.Int64 // the highest flushed offset that Flushed has passed to the current Leader
	Health          Health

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
func (r *Replica) Init(cfg Config, host Host, f datadir.Found) {
	r.cfg, r.host = cfg, host
	r.ID, r.Topic, r.Path, r.Log = f.ID, f.Topic, f.Path, f.Log
	r.journal = journal.MemberOf(cfg.Dir.Journal(), f.Log)
	r.endRoundFunc = r.endRound
	r.reportFlushedFunc = r.reportFlushed
	r.SetTopicConfig(f.Topic)
	r.High.Store(int64(f.Log.Start()))
	r.LastRoleEpoch.Store(int64(log.NoEpoch))
	r.checkpointedHighWatermark = cfg.Dir.HighWatermarkCheckpoint(f.ID)
	r.initLabel(f.Label)
	r.Retire()
	if f.Damage != nil {
		r.Health.damage.Store(&logDamage{err: f.Damage, persisted: true})
	}
}

// HighWatermark returns the offset below which this replica knows all records to be committed.
func (r *Replica) HighWatermark() log.Offset { return log.Offset(r.High.Load()) }

// Assign gives the replica the role that the latest metadata assigns to it, and reports whether it
// started a new role or ended the old one.
func (r *Replica) Assign(now time.Time, a *replica.Assignment) bool {
	if a.Registered && !r.retention.storageTimesLoaded.Load() {
		r.loadRecordStorageTimes(now)
	}
	r.applySegmentAge(now)
	r.setRestoring(now, a.Restoring)
	transition := a.RoleTransition(r.cfg.Self, r.State, r.Leader != nil, r.Follower != nil)
	switch transition {
	case replica.Ignore:
		return false
	case replica.Stay:
		r.setPartitionState(a.State)
		return false
	case replica.Update:
		r.setPartitionState(a.State)
		r.Step(now, replica.MetadataChanged{State: *a.State, MinISR: a.MinISR, Peers: a.Peers, Substitutes: a.Substitutes})
		if r.Follower != nil && r.Follower.Failed() == nil {
			r.Halted.Store(false) // the replica has left the ISR and the ELR and can fetch again
		}
		return false
	case replica.Resign, replica.Lead, replica.Follow:
	}
	r.EndRole(partition.Resigned)
	r.setPartitionState(a.State)
	switch transition {
	case replica.Lead:
		r.becomeLeader(now, a)
	case replica.Follow:
		r.becomeFollower(now)
	default:
	}
	r.reportPartlyDeletedBatch(now)
	r.publishRole()
	return true
}

func (r *Replica) setPartitionState(s *partition.State) {
	r.State = s
	r.soleISRMember.Store(len(s.ISR) < 2)
}

func (r *Replica) becomeLeader(now time.Time, a *replica.Assignment) {
	r.LastRoleEpoch.Store(int64(a.State.Epoch))
	err := r.Log.BeginEpoch(a.State.Epoch)
	if err == nil {
		err = r.Log.LowerRemoved(r.Log.End()) // an unclean election may have interrupted a rebuild
	}
	switch {
	case err == nil:
		r.host.EpochStarted(nil)
	case log.Transient(err), errors.Is(err, log.ErrOutOfOrder): // these errors affect only this replica
		r.host.EpochStarted(err)
		return
	default:
		r.Fail(err)
		return
	}
	r.Leader = replica.NewLeader(now, replica.LeaderConfig{
		ID: r.ID, Self: r.cfg.Self, SelfEpoch: a.Self, MinISR: a.MinISR,
		Synced: r.durability() == partition.Synced, Lag: r.cfg.Lag, Unfetched: r.cfg.Unfetched,
		State: *a.State, Peers: a.Peers, Substitutes: a.Substitutes,
		Start: r.Log.Start(), Removed: r.Log.RemovedBelow(), End: r.Log.End(), Flushed: r.Log.Flushed(),
		HighWatermark: r.initialHighWatermark(),
	})
	r.High.Store(int64(r.Leader.HighWatermark()))
	r.host.BecameLeader()
	// Records from before this epoch count only once they are flushed locally. If the leader is the
	// only ISR member, the Flushed step below commits them.
	if r.Log.Flushed() < r.Log.End() {
		r.ScheduleFlush()
	}
	r.Step(now, replica.Flushed{End: r.Log.Flushed()})
	if a.State.Recovering {
		r.Step(now, replica.Tick{}) // sends the proposal that reports the recovery
	}
}

func (r *Replica) becomeFollower(now time.Time) {
	r.LastRoleEpoch.Store(int64(r.State.Epoch))
	r.Follower = replica.NewFollower(replica.FollowerConfig{
		ID: r.ID, Self: r.cfg.Self, State: *r.State,
		Start: r.Log.Start(), Removed: r.Log.RemovedBelow(), End: r.Log.End(), Flushed: r.Log.Flushed(),
		LastEpoch: r.Log.LastEpoch(), HighWatermark: r.HighWatermark(),
	})
	if r.Log.Flushed() < r.Log.End() {
		r.ScheduleFlush()
	}
	r.host.Follow(now, r.State.Leader)
}

// EndRole ends the current role. Producers that are still waiting for a commit or a flush fail with
// code.
func (r *Replica) EndRole(code partition.Code) {
	r.AnswerProducers() // writes that are already committed succeed despite the role change
	r.host.Unfollow()
	r.Leader, r.Follower = nil, nil
	r.transactions.reset()
	r.Halted.Store(false)
	r.ReportedFlushed.Store(0)
	r.label.flushPending = false // the next leader may have the log truncated
	r.failProducers(code)
}

// Fail takes the replica out of service after a storage failure, and shuts the broker down.
func (r *Replica) Fail(err error) {
	r.Unusable.Store(true)
	r.EndRole(partition.StorageFailed)
	r.host.Offline(err)
}

// Step passes one input to the state machine of the current role and executes its output.
func (r *Replica) Step(now time.Time, in replica.Input) replica.Output {
	var out replica.Output
	switch {
	case r.Leader != nil:
		out = r.Leader.Step(now, in)
	case r.Follower != nil:
		out = r.Follower.Step(now, in)
	default:
		return out
	}
	r.Apply(now, out)
	return out
}

// Apply executes a state machine's output in order: disk writes, high watermark, messages. Waiting
// requests come last, and the host completes them after each input.
func (r *Replica) Apply(now time.Time, out replica.Output) {
	if !r.applyLogWrite(now, out) {
		return
	}
	if out.Moved {
		high := out.HighWatermark
		if r.Follower != nil {
			high = r.Follower.HighWatermark() // the result of the write may have changed it
		}
		r.setHighWatermark(high)
	}
	if out.Start != nil {
		r.host.Trim(*out.Start)
	}
	if out.Propose != nil {
		r.host.Propose(*out.Propose)
	}
	if out.Ack {
		r.host.Ack()
	}
	if out.Left {
		r.host.Fetch()
	}
	if out.CaughtUp {
		r.handleCatchUpConfirmation()
	}
	switch {
	case out.Fail != nil:
		r.Halted.Store(true)
		r.host.FetchHalted(out.Fail)
	case out.Fault != nil:
		r.host.FetchRejected(out.Fault)
	}
}

// applyLogWrite executes the output's disk write, and reports whether it succeeded or was rejected
// without harm. After any other failure the state machine and the disk disagree, so the broker goes
// offline and no more inputs are stepped.
func (r *Replica) applyLogWrite(now time.Time, out replica.Output) bool {
	if out.Truncate == nil && out.Reset == nil && len(out.Append) == 0 {
		return true
	}
	err := r.writeToLog(out)
	r.host.Wrote(out.Append, err)
	switch {
	case err == nil:
	case replica.WriteCode(err) == partition.StorageFailed:
		r.Fail(err)
		return false
	case len(out.Append) == 0 && errors.Is(err, log.ErrCorrupt):
		r.host.Damaged(err) // the data before the truncation point is corrupt
	case log.NoRoom(err):
		r.host.DiskFull(r.Behind.Load() || !slices.Contains(r.State.ISR, r.cfg.Self))
	}
	if r.host.Down() {
		return false
	}
	if r.Follower != nil { // if the write was rejected, the follower backs off and fetches again
		r.Apply(now, r.Follower.Step(now, replica.LogWritten{
			Start: r.Log.Start(), End: r.Log.End(), Flushed: r.Log.Flushed(), LastEpoch: r.Log.LastEpoch(),
			Removed: r.Log.RemovedBelow(),
		}))
	}
	if len(out.Append) > 0 {
		r.flushAppended(now)
	}
	return !r.host.Down()
}

func (r *Replica) writeToLog(out replica.Output) error {
	if out.Truncate != nil || out.Reset != nil {
		return r.truncateOrReset(out)
	}
	if out.Lower != nil {
		if err := r.Log.LowerRemoved(*out.Lower); err != nil {
			return err
		}
	}
	_, err := r.Log.ReplicateChecked(out.Append)
	return err
}

// truncateOrReset executes the output's Truncate or Reset.
func (r *Replica) truncateOrReset(out replica.Output) error {
	saved, err := r.backUpCommittedRecordsBeforeTruncation()
	switch {
	case err != nil:
	case out.Truncate != nil:
		r.host.WillTruncate(*out.Truncate, out.Lossy && !saved)
		err = r.Log.Truncate(*out.Truncate)
	default:
		err = r.resetLog(*out.Reset, out.Removed)
	}
	if saved && err == nil {
		r.checkpointedHighWatermark.Lower(r.Log.End()) // so that the loss is reported once
	}
	return err
}

func (r *Replica) resetLog(start, removed log.Offset) error {
	r.host.WillReset(start)
	err := r.labelAsBehind()
	if err == nil {
		err = r.Log.Reset(start)
	}
	if err == nil {
		err = r.Log.NoteRemoved(removed)
	}
	return err
}
