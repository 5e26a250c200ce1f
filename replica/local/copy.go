// Package local runs this broker's copy of one partition. Applications should not import this
// package, because only what package samsa names from it is stable.
//
// It gives the copy its role as leader or follower. It hands the machines of package replica
// their inputs, and carries out their outputs on the log. It reads the log for followers and
// readers, and keeps their requests until there is something to say.
//
// A [Copy] starts no goroutine, reads no clock and sends nothing. Apart from the log, it gets
// everything that it needs from its [Host]. So a broker and the simulator run the same code.
package local

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
)

// A Host is the broker around a [Copy], or the simulator in its place. The copy calls these
// methods in an order that is part of the protocol. They do not wait, and they do not call
// the copy, except for Own.
type Host interface {
	// Cuts is called before the log is cut, and Resets before it begins again at an offset.
	// Wrote is called after either of them, and after an append, with the result.
	Cuts(to log.Offset, lossy bool)
	Resets(to log.Offset)
	Wrote(batches []byte, err error)

	// Work runs do soon, on another goroutine than the owner's.
	Work(do func())
	// Own has the copy's owner run do and then answer waiting callers.
	Own(do func(now time.Time))
	// Due asks for a call of [Copy.FlushDirty] within a second.
	Due()
	// Trim calls [Copy.Trim] soon, beside the owner.
	Trim(start log.Offset)
	// Roll has the owner begin a new segment, and waits for that. It is false if there is none.
	Roll() bool
	// Trimmed reports that records were removed. The log began at before.
	Trimmed(before log.Offset)
	// Keeps reports an error that keeps records from being removed, in some step.
	Keeps(step string, err error)

	// Propose sends a change of the ISR to the controller.
	Propose(alter replica.AlterISR)
	// Follow begins to fetch from a leader, and Unfollow ends it.
	Follow(now time.Time, leader partition.BrokerID)
	Unfollow()
	// Ack tells the leader how far the log is flushed. Fetch fetches at once.
	Ack()
	Fetch()
	// Halts reports that the copy fetches nothing until it has left ISR and ELR.
	Halts(err error)
	// Waits reports that the leader has sent something that does not fit the log.
	Waits(err error)

	// Begins reports the start of a leader epoch in the log, or why it failed. Leads is
	// called next, unless it failed.
	Begins(err error)
	Leads()
	// Appended reports that a producer's batch was appended.
	Appended(b log.Batch, at Appended)

	// Unread reports a read that failed, from an offset.
	Unread(from log.Offset, err error)
	// NoRoom reports a full disk. Behind says that the copy is being rebuilt.
	NoRoom(behind bool)
	// Damaged reports that the disk has lost some of the log.
	Damaged(err error)
	// Offline ends the broker, because its disk cannot be trusted. Down reports that it has.
	Offline(err error)
	Down() bool
}

// A Config says what all copies of a broker have in common.
type Config struct {
	Self      partition.BrokerID
	Lag       time.Duration // after which a follower leaves the ISR
	Unfetched time.Duration // likewise, while it does not even fetch; 0: as Lag
	Dir       *datadir.Dir
	Eager     bool // a flush costs nothing: each append is flushed at once
}

// A Copy is a broker's copy of one partition. One goroutine at a time owns it and calls its
// methods. The atomic fields may be read at any time.
type Copy struct {
	cfg  Config
	host Host

	ID    partition.ID
	Topic partition.TopicConfig
	Path  string
	Log   *log.Log

	State    *partition.State  // the newest that it was told
	Leader   *replica.Leader   // nil unless it leads
	Follower *replica.Follower // nil unless it follows

	High   atomic.Int64 // the high watermark, as known here
	Behind atomic.Bool  // its label says so
	Since  atomic.Int64 // as does that
	Spoke  atomic.Int64 // the newest epoch in which it has led or followed; NoEpoch: none
	Stuck  atomic.Bool  // it fetches nothing until it has left ISR and ELR
	Lost   atomic.Bool  // its log is to be used no more
	Noted  atomic.Int64 // the flushed end that a leader has stepped
	Health Health

	committed *datadir.Watermark // unlike High, it survives a restart

	role  atomic.Pointer[Role]
	alone atomic.Bool // the ISR has no other replica

	compacted atomic.Bool  // by the newest metadata: each record needs a key
	maxBatch  atomic.Int64 // likewise: the largest batch of a producer
	lot       lot
	life      lifecycle

	producers producers // the owner's

	flushing atomic.Int64 // calls of FlushSoon that the flush beside the owner has not covered yet
	dirty    atomic.Bool  // to be flushed when the clock comes by
}

// Init makes the copy that was found on the disk.
func (c *Copy) Init(cfg Config, host Host, f datadir.Found) {
	c.cfg, c.host = cfg, host
	c.ID, c.Topic, c.Path, c.Log = f.ID, f.Topic, f.Path, f.Log
	c.Keep(f.Topic)
	c.High.Store(int64(f.Log.Start()))
	c.Spoke.Store(int64(log.NoEpoch))
	c.committed = cfg.Dir.Watermark(f.ID)
	c.setLabel(f.Label)
	c.Retire()
	if f.Damage != nil {
		c.Health.damage.Store(&damage{err: f.Damage, noted: true})
	}
}

// HighWatermark returns the high watermark, as known here.
func (c *Copy) HighWatermark() log.Offset { return log.Offset(c.High.Load()) }

// Label is what the copy's partition file says.
func (c *Copy) Label() datadir.Label {
	return datadir.Label{ID: c.ID, Topic: c.Topic, Behind: c.Behind.Load(), Since: log.Epoch(c.Since.Load())}
}

func (c *Copy) setLabel(l datadir.Label) {
	c.Behind.Store(l.Behind)
	c.Since.Store(int64(l.Since))
}

// Counted notes, durably, that the controller counts on the copy.
func (c *Copy) Counted(a *replica.Assignment, compacts bool) error {
	l, err := c.cfg.Dir.Counted(a, c.Path, c.Label(), compacts)
	c.setLabel(l)
	return err
}

// Assign gives the copy the role that the newest metadata has for it, and reports whether
// that is another than before.
func (c *Copy) Assign(now time.Time, a *replica.Assignment) bool {
	if a.Registered && !c.life.loaded.Load() {
		c.loadArrivals(now)
	}
	turn := a.Turn(c.cfg.Self, c.State, c.Leader != nil, c.Follower != nil)
	switch turn {
	case replica.Ignore:
		return false
	case replica.Stay:
		c.learn(a.State)
		return false
	case replica.Update:
		c.learn(a.State)
		c.Step(now, replica.Changed{State: *a.State, MinISR: a.MinISR, Peers: a.Peers})
		if c.Follower != nil && c.Follower.Failed() == nil {
			c.Stuck.Store(false) // it is out of ISR and ELR, and follows again
		}
		return false
	case replica.Rest, replica.Lead, replica.Follow:
	}
	c.Leave(partition.Resigned)
	c.learn(a.State)
	switch turn {
	case replica.Lead:
		c.lead(now, a)
	case replica.Follow:
		c.follow(now)
	default:
	}
	if first := c.Log.FirstLive(); first > c.Log.Start() {
		c.Step(now, replica.Started{Below: first})
	}
	c.publish()
	return true
}

func (c *Copy) learn(s *partition.State) {
	c.State = s
	c.alone.Store(len(s.ISR) < 2)
}

func (c *Copy) lead(now time.Time, a *replica.Assignment) {
	c.Spoke.Store(int64(a.State.Epoch))
	err := c.Log.BeginEpoch(a.State.Epoch)
	if err == nil {
		err = c.Log.LowerRemoved(c.Log.End()) // an unclean election may have come while it was being copied
	}
	switch {
	case err == nil:
		c.host.Begins(nil)
	case log.Transient(err), errors.Is(err, log.ErrOutOfOrder): // it concerns this copy alone
		c.host.Begins(err)
		return
	default:
		c.Fail(err)
		return
	}
	c.Leader = replica.NewLeader(now, replica.LeaderConfig{
		ID: c.ID, Self: c.cfg.Self, SelfEpoch: a.Self, MinISR: a.MinISR,
		Synced: c.Topic.Durability == partition.Synced, Lag: c.cfg.Lag, Unfetched: c.cfg.Unfetched,
		State: *a.State, Peers: a.Peers,
		Start: c.Log.Start(), Removed: c.Log.RemovedBelow(), End: c.Log.End(), Flushed: c.Log.Flushed(),
		HighWatermark: c.knownCommitted(),
	})
	c.High.Store(int64(c.Leader.HighWatermark()))
	c.host.Leads()
	// What stood in the log at the start of the epoch counts only once it is flushed here;
	// and a sole member commits with this very step.
	if c.Log.Flushed() < c.Log.End() {
		c.FlushInTurn()
	}
	c.Step(now, replica.Flushed{End: c.Log.Flushed()})
	if a.State.Recovering {
		c.Step(now, replica.Tick{}) // it reports that it leads
	}
}

func (c *Copy) follow(now time.Time) {
	c.Spoke.Store(int64(c.State.Epoch))
	c.Follower = replica.NewFollower(replica.FollowerConfig{
		ID: c.ID, Self: c.cfg.Self, State: *c.State,
		Start: c.Log.Start(), Removed: c.Log.RemovedBelow(), End: c.Log.End(), Flushed: c.Log.Flushed(),
		LastEpoch: c.Log.LastEpoch(), HighWatermark: c.HighWatermark(),
	})
	if c.Log.Flushed() < c.Log.End() {
		c.FlushInTurn()
	}
	c.host.Follow(now, c.State.Leader)
}

// Leave ends the present role; callers under way get code.
func (c *Copy) Leave(code partition.Code) {
	c.AnswerProducers() // what is committed is committed, whatever becomes of the role
	c.host.Unfollow()
	c.Leader, c.Follower = nil, nil
	c.Stuck.Store(false)
	c.Noted.Store(0)
	c.answerAll(code)
}

// Fail takes the copy, and with it the broker, out of service.
func (c *Copy) Fail(err error) {
	c.Lost.Store(true)
	c.Leave(partition.StorageFailed)
	c.host.Offline(err)
}

// Step hands the machine of the present role one input and carries out its orders.
func (c *Copy) Step(now time.Time, in replica.Input) replica.Output {
	var out replica.Output
	switch {
	case c.Leader != nil:
		out = c.Leader.Step(now, in)
	case c.Follower != nil:
		out = c.Follower.Step(now, in)
	default:
		return out
	}
	c.Carry(now, out)
	return out
}

// Carry carries out a machine's orders: disk, high watermark, messages. Waiting callers
// come last: the host answers them after each input.
func (c *Copy) Carry(now time.Time, out replica.Output) {
	if !c.carryDisk(now, out) {
		return
	}
	if out.Moved {
		high := out.HighWatermark
		if c.Follower != nil {
			high = c.Follower.HighWatermark() // the disk may have had the last word
		}
		c.setHigh(high)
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
	switch {
	case out.Fail != nil:
		c.Stuck.Store(true)
		c.host.Halts(out.Fail)
	case out.Fault != nil:
		c.host.Waits(out.Fault)
	}
}

// carryDisk reports whether the disk did as it was told, or refused without harm. After a
// failed order the machine and the disk disagree: the broker is offline, and nothing more
// is stepped.
func (c *Copy) carryDisk(now time.Time, out replica.Output) bool {
	if out.Truncate == nil && out.Reset == nil && len(out.Append) == 0 {
		return true
	}
	err := c.write(out)
	c.host.Wrote(out.Append, err)
	switch {
	case err == nil:
	case replica.WriteCode(err) == partition.StorageFailed:
		c.Fail(err)
		return false
	case len(out.Append) == 0 && errors.Is(err, log.ErrCorrupt):
		c.host.Damaged(err) // what stands before the cut is not what was written
	case log.NoRoom(err):
		c.host.NoRoom(c.Behind.Load())
	}
	if c.host.Down() {
		return false
	}
	if c.Follower != nil { // after a refusal it waits a while, and asks again
		c.Carry(now, c.Follower.Step(now, replica.Moved{
			Start: c.Log.Start(), End: c.Log.End(), Flushed: c.Log.Flushed(), LastEpoch: c.Log.LastEpoch(),
			Removed: c.Log.RemovedBelow(),
		}))
	}
	if len(out.Append) > 0 {
		c.FlushAppended(now)
	}
	return !c.host.Down()
}

func (c *Copy) write(out replica.Output) error {
	if out.Truncate != nil || out.Reset != nil {
		return c.cut(out)
	}
	if out.Lower != nil {
		if err := c.Log.LowerRemoved(*out.Lower); err != nil {
			return err
		}
	}
	_, err := c.Log.ReplicateChecked(out.Append)
	return err
}

// cut truncates or resets the log.
func (c *Copy) cut(out replica.Output) error {
	saved, err := c.saveCommitted()
	switch {
	case err != nil:
	case out.Truncate != nil:
		c.host.Cuts(*out.Truncate, out.Lossy && !saved)
		err = c.Log.Truncate(*out.Truncate)
	default:
		err = c.reset(*out.Reset, out.Removed)
	}
	if saved && err == nil {
		c.committed.Lower(c.Log.End()) // so that the loss is reported once
	}
	return err
}

func (c *Copy) reset(start, removed log.Offset) error {
	c.host.Resets(start)
	l, err := c.cfg.Dir.Rebuild(c.Path, c.Label(), c.State.Epoch)
	c.setLabel(l)
	if err == nil {
		err = c.Log.Reset(start)
	}
	if err == nil {
		err = c.Log.NoteRemoved(removed)
	}
	return err
}
