package logtest

import (
	"errors"
	"math"
	"path/filepath"
	"slices"
	"time"
)

// An Op is a set of file system operations. Combine values with |.
type Op uint

// The operations of a [Disk] and its files. Read includes Size and ReadDir. Mutate is the set of
// all operations that modify or sync the disk.
const (
	Open Op = 1 << iota
	Read
	Create
	Rename
	Remove
	Mkdir
	Write
	Truncate
	Sync
	SyncDir
	Lock
	Close // closes the file even if the call fails

	Mutate = Create | Rename | Remove | Mkdir | Write | Truncate | Sync | SyncDir
)

// ErrCrashed is returned by every call after a crash scheduled with [Disk.Crash], and by calls on a
// file that was opened before the simulated process died.
var ErrCrashed = errors.New("logtest: crashed")

// A Fault selects calls of a [Disk] and describes how they misbehave. See [Disk.Inject].
//
// After a failed sync, later syncs of the same file or directory succeed but make nothing durable,
// until the process dies. This models the worst behaviour of real operating systems.
type Fault struct {
	// Op selects calls by operation.
	//
	// Zero means all operations.
	Op Op

	// Name is a [filepath.Match] pattern that selects calls by the base name of the file or
	// directory. A rename is matched by its old name.
	//
	// Empty means all names.
	Name string

	// Nth is the position of the first affected call among the selected calls that follow Inject.
	//
	// Zero means 1, the next selected call.
	Nth int

	// Every is the interval at which the fault repeats after the first affected call: 1 affects
	// every selected call, 2 every second one, and so on.
	//
	// Zero means that the fault does not repeat.
	Every int

	// Err is the error that an affected call returns. The call then has no effect.
	//
	// Nil means that the call succeeds. Unless Hold is set, a sync then makes nothing durable.
	// Other operations run normally.
	Err error

	// Short makes an affected write store the first half of its data before it returns Err.
	Short bool

	// Hold blocks an affected call until the fault ends. The call then runs normally, or returns
	// Err if that is set. A blocked sync covers only the writes that preceded the call.
	Hold bool
}

// An activeFault is an injected Fault and its progress. callsUntilTrigger is the number of selected
// calls up to and including the next affected one. If crashesProcess is set, the fault also kills
// the process.
type activeFault struct {
	Fault
	callsUntilTrigger int
	crashesProcess    bool
	ended             bool
}

// Inject activates a fault until end, [Disk.Revive] or [Disk.PowerFail] is called. Several faults
// may be active at once. If more than one affects a call, the oldest takes precedence. Inject
// panics if f.Name is not a valid pattern.
func (d *Disk) Inject(f Fault) (end func()) {
	if _, err := filepath.Match(f.Name, ""); err != nil {
		panic("logtest: " + f.Name + ": " + err.Error())
	}
	if f.Op == 0 {
		f.Op = ^Op(0)
	}
	return d.addFault(&activeFault{Fault: f, callsUntilTrigger: max(f.Nth, 1)})
}

func (d *Disk) addFault(fault *activeFault) (end func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = append(d.faults, fault)
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		fault.ended = true
		d.faults = slices.DeleteFunc(d.faults, func(o *activeFault) bool { return o == fault })
		d.faultEnded.Broadcast()
	}
}

// FailNth makes the n-th following call of the operations in op return err and have no effect. If n
// is 1, that is the next such call. Later calls succeed.
func (d *Disk) FailNth(op Op, n int, err error) {
	d.Inject(Fault{Op: op, Nth: n, Err: err})
}

// Lie makes syncs of files and directories report success without making anything durable, until
// end is called. name is a pattern as in [Fault], and "" matches all names.
func (d *Disk) Lie(name string) (end func()) {
	return d.Inject(Fault{Op: Sync | SyncDir, Name: name, Every: 1})
}

// Hold blocks all calls of the operations in op until release is called or the process dies. name
// is a pattern as in [Fault], and "" matches all names. In a testing/synctest bubble, the calls are
// durably blocked.
func (d *Disk) Hold(op Op, name string) (release func()) {
	return d.Inject(Fault{Op: op, Name: name, Every: 1, Hold: true})
}

// Crash simulates a process crash at the n-th mutating call from now. If that call is a write, it
// stores the first half of its data. Any other call has no effect. That call and all later ones
// return [ErrCrashed], until [Disk.Revive].
func (d *Disk) Crash(n int) {
	d.addFault(&activeFault{Op: Mutate, Err: ErrCrashed, Short: true, callsUntilTrigger: n, crashesProcess: true})
}

// Fail makes every call return err until [Disk.Revive], as if the process had been killed or the
// disk removed. All locks are released. Written data is kept, even if it has not been synced.
func (d *Disk) Fail(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.killProcess(err)
}

// killProcess simulates the death of the process that uses the disk. Later calls fail with downErr
// if it is not nil. d.mu must be held.
func (d *Disk) killProcess(downErr error) {
	d.processIncarnation++
	d.unavailableErr = downErr
	for _, l := range d.locks {
		_ = l.release() // there is no caller to report the error to
	}
	d.locks = nil
	clear(d.openFiles)
	d.faultEnded.Broadcast()
}

// Revive makes the disk usable again after [Disk.Fail] or [Disk.Crash], and ends all injected
// faults. Files that were opened before the process died remain unusable.
func (d *Disk) Revive() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unavailableErr = nil
	d.endAllFaults()
}

// endAllFaults ends all active faults and wakes the calls that they block. d.mu must be held.
func (d *Disk) endAllFaults() {
	for _, fault := range d.faults {
		fault.ended = true
	}
	d.faults = nil
	d.faultEnded.Broadcast()
}

// Delay makes every sync of a file or directory take the given time. Zero removes the delay.
func (d *Disk) Delay(delay time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.syncDelay = delay
}

// Before installs a hook that runs before each call takes effect, and receives the operation and
// the name of the file or directory. The hook runs on the caller's goroutine, so it blocks the call
// and may run concurrently with itself. Nil removes the hook.
//
// f may call methods such as [Disk.Clone], but must not use the disk as an FS or use any of its
// files.
func (d *Disk) Before(f func(op Op, name string)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.beforeCallHook = f
}

// faulty reports whether a fault is active, or the disk is down or nearly full.
func (d *Disk) faulty() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.faults) > 0 || d.unavailableErr != nil || d.nearlyFull()
}

// A faultEffect describes how the active faults affect one call.
type faultEffect struct {
	err           error        // error to return
	shortWrite    bool         // a write stores the first half of its data, even if it fails
	skipSync      bool         // a sync makes nothing durable
	blockingFault *activeFault // if non-nil, the call blocks until this fault ends
}

// applyFaults runs the hook for a call made by the given incarnation of the process, counts the
// call, and returns its outcome. d.mu must be held.
func (d *Disk) applyFaults(op Op, name string, incarnation int) faultEffect {
	if before := d.beforeCallHook; before != nil && d.checkProcessAlive(incarnation) == nil {
		d.callUnlocked(before, op, name)
	}
	if err := d.checkProcessAlive(incarnation); err != nil {
		return faultEffect{err: err}
	}
	if op&Mutate != 0 {
		d.mutatingCallCount++
	}
	var triggered *activeFault
	d.faults = slices.DeleteFunc(d.faults, func(fault *activeFault) bool {
		if fault.countCallAndMatch(op, name) && triggered == nil {
			triggered = fault
		}
		return fault.callsUntilTrigger == 0
	})
	if triggered == nil {
		return faultEffect{}
	}
	if triggered.crashesProcess {
		d.killProcess(triggered.Err)
	}
	o := faultEffect{err: triggered.Err, shortWrite: triggered.Short && op == Write, skipSync: triggered.Err == nil && !triggered.Hold}
	if triggered.Hold {
		o.blockingFault = triggered
	}
	return o
}

// callUnlocked calls f without holding d.mu. It reacquires the mutex even if f ends the goroutine,
// as t.Fatal does.
func (d *Disk) callUnlocked(f func(op Op, name string), op Op, name string) {
	d.mu.Unlock()
	defer d.mu.Lock()
	f(op, name)
}

// countCallAndMatch counts a call and reports whether the fault affects it. Afterwards
// callsUntilTrigger is 0 if the fault is exhausted and can be removed.
func (f *activeFault) countCallAndMatch(op Op, name string) bool {
	if f.Op&op == 0 {
		return false
	}
	if ok, _ := filepath.Match(f.Name, filepath.Base(name)); !ok && f.Name != "" {
		return false
	}
	f.callsUntilTrigger--
	if f.callsUntilTrigger > 0 {
		return false
	}
	f.callsUntilTrigger = max(f.Every, 0)
	if f.callsUntilTrigger == 0 && f.Hold {
		f.callsUntilTrigger = math.MaxInt // never triggers again, but stays active to block the call
	}
	return true
}

// applyFaultsAndWait applies the active faults to an FS call other than SyncDir, and blocks if one
// holds the call. If it returns an error, the call must have no effect. d.mu must be held.
func (d *Disk) applyFaultsAndWait(op Op, name string) error {
	incarnation := d.processIncarnation
	o := d.applyFaults(op, name, incarnation)
	if err := d.waitForFaultEnd(o.blockingFault, incarnation); err != nil {
		return err
	}
	return o.err
}

// waitForFaultEnd blocks until fault has ended or the process has died. It does not block if fault
// is nil. d.mu must be held.
func (d *Disk) waitForFaultEnd(fault *activeFault, incarnation int) error {
	for fault != nil && !fault.ended && d.processIncarnation == incarnation {
		d.faultEnded.Wait()
	}
	return d.checkProcessAlive(incarnation)
}

// waitForSync applies the configured delay and any hold to a sync, and returns the sync's error.
// d.mu must be held, and is released while waiting.
func (d *Disk) waitForSync(o faultEffect, incarnation int) error {
	if o.err != nil && o.blockingFault == nil {
		return o.err
	}
	if delay := d.syncDelay; delay > 0 {
		d.mu.Unlock()
		time.Sleep(delay)
		d.mu.Lock()
	}
	if err := d.waitForFaultEnd(o.blockingFault, incarnation); err != nil {
		return err
	}
	return o.err
}

// checkProcessAlive returns an error if the disk is down or the given incarnation of the process
// has died.
func (d *Disk) checkProcessAlive(incarnation int) error {
	if d.processIncarnation != incarnation && d.unavailableErr == nil {
		return ErrCrashed
	}
	return d.unavailableErr
}
