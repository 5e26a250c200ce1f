package node

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/partition"
)

// latencyTrackingFS wraps a file system and tracks how long its calls have been pending. A cloud
// volume or a network file system can hang, so that a call never returns.
//
// Once its guard finds the directory lost, it opens and modifies nothing.
type latencyTrackingFS struct {
	log.FS
	*diskCalls
	guard    directoryGuard
	testDisk atomic.Pointer[testhook.Disk] // nil unless FS is or wraps a logtest.Disk
}

var (
	_ vfs.Locker           = (*latencyTrackingFS)(nil)
	_ vfs.SpaceReporter    = (*latencyTrackingFS)(nil)
	_ vfs.CapacityReporter = (*latencyTrackingFS)(nil)
)

func newLatencyTrackingFS(fsys log.FS, sessionTimeout time.Duration) *latencyTrackingFS {
	calls := newDiskCalls(max(sessionTimeout/6, time.Millisecond))
	w := &latencyTrackingFS{FS: fsys, diskCalls: calls, guard: directoryGuard{calls: calls}}
	w.testDisk.Store(testhook.DiskOf(fsys))
	return w
}

// suspendsBuffering reports whether a test has put a limit or a fault on the disk.
func (w *latencyTrackingFS) suspendsBuffering() bool {
	return testhook.SuspendsBuffering(w.testDisk.Load())
}

// Create, Rename, Remove, MkdirAll and SyncDir implement [log.FS].
func (w *latencyTrackingFS) Create(name string) (log.File, error) {
	defer w.endCall(w.beginCall())
	if err := w.guard.check(); err != nil {
		return nil, err
	}
	return w.wrapFile(w.FS.Create(name))
}

func (w *latencyTrackingFS) Rename(from, to string) error {
	defer w.endCall(w.beginCall())
	if err := w.guard.check(); err != nil {
		return err
	}
	return w.FS.Rename(from, to)
}

func (w *latencyTrackingFS) Remove(name string) error {
	defer w.endCall(w.beginCall())
	if err := w.guard.check(); err != nil {
		return err
	}
	return w.FS.Remove(name)
}

func (w *latencyTrackingFS) MkdirAll(dir string) error {
	defer w.endCall(w.beginCall())
	if err := w.guard.check(); err != nil {
		return err
	}
	return w.FS.MkdirAll(dir)
}

func (w *latencyTrackingFS) SyncDir(dir string) error {
	defer w.endCall(w.beginCall())
	if err := w.guard.check(); err != nil {
		return err
	}
	return w.FS.SyncDir(dir)
}

// ReadDir implements [log.FS].
func (w *latencyTrackingFS) ReadDir(dir string) ([]string, error) {
	defer w.endCall(w.beginCall())
	return w.FS.ReadDir(dir)
}

// Open implements [log.FS].
func (w *latencyTrackingFS) Open(name string) (log.File, error) {
	defer w.endCall(w.beginCall())
	if err := w.guard.check(); err != nil {
		return nil, err
	}
	return w.wrapFile(w.FS.Open(name))
}

func (w *latencyTrackingFS) wrapFile(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	if disk := testhook.DiskOf(f); disk != nil {
		w.testDisk.Store(disk)
	}
	return &latencyTrackingFile{f, w}, nil
}

// Lock implements [log.Locker]. If the underlying file system cannot lock, Lock does nothing.
func (w *latencyTrackingFS) Lock(dir string) (unlock func() error, err error) {
	l, ok := w.FS.(log.Locker)
	if !ok {
		return func() error { return nil }, nil
	}
	defer w.endCall(w.beginCall())
	release, err := l.Lock(dir)
	if err != nil {
		return nil, err
	}
	return func() error {
		defer w.endCall(w.beginCall())
		return release()
	}, nil
}

// Room implements [log.Roomer]. If the underlying file system cannot report its free space, Room
// reports it as unlimited.
func (w *latencyTrackingFS) Room(dir string) (int64, error) {
	defer w.endCall(w.beginCall())
	if err := w.guard.check(); err != nil {
		return 0, err
	}
	if r, ok := w.FS.(log.Roomer); ok {
		return r.Room(dir)
	}
	return math.MaxInt64, nil
}

// Capacity implements [vfs.CapacityReporter]. If the underlying file system cannot report its size,
// Capacity reports it as unlimited.
func (w *latencyTrackingFS) Capacity(dir string) (int64, error) {
	defer w.endCall(w.beginCall())
	if r, ok := w.FS.(vfs.CapacityReporter); ok {
		return r.Capacity(dir)
	}
	return math.MaxInt64, nil
}

// latencyTrackingFile is an open file of a [latencyTrackingFS].
type latencyTrackingFile struct {
	log.File
	fs *latencyTrackingFS
}

// ReadAt, Size, Close, WriteAt, Sync and Truncate implement [log.File].
func (f *latencyTrackingFile) ReadAt(p []byte, off int64) (int, error) {
	defer f.fs.endCall(f.fs.beginCall())
	return f.File.ReadAt(p, off)
}

func (f *latencyTrackingFile) Size() (int64, error) {
	defer f.fs.endCall(f.fs.beginCall())
	return f.File.Size()
}

func (f *latencyTrackingFile) Close() error {
	defer f.fs.endCall(f.fs.beginCall())
	return f.File.Close()
}

func (f *latencyTrackingFile) WriteAt(p []byte, off int64) (int, error) {
	defer f.fs.endCall(f.fs.beginCall())
	if err := f.fs.guard.checkIfDue(); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, off)
}

func (f *latencyTrackingFile) Sync() error {
	defer f.fs.endCall(f.fs.beginCall())
	return f.File.Sync()
}

func (f *latencyTrackingFile) Truncate(size int64) error {
	defer f.fs.endCall(f.fs.beginCall())
	if err := f.fs.guard.check(); err != nil {
		return err
	}
	return f.File.Truncate(size)
}

// diskStallDetector decides when a disk counts as unresponsive: once a call has been pending for
// the session timeout, or for three times the duration of the slowest recent call if that is
// longer. A disk that is merely slow therefore stalls its broker once, rather than at every sync.
// A disk that is fast again after a hang gets the short threshold back. It is a pure state machine.
type diskStallDetector struct {
	sessionTimeout time.Duration
	slowestCall    time.Duration // duration of the slowest recent call
	slowestCallAt  time.Time     // when slowestCall was observed
	fastPolls      int           // consecutive polls that found only fast calls; those that found no call are not counted
	stalled        bool
}

const (
	slowDiskCallWindow = 10 * time.Minute // how long a slow call is remembered
	fastPollsToRecover = 20               // polls after which a fast disk's slow calls are forgotten sooner
	maxStallThreshold  = time.Minute      // upper limit on the threshold that slow calls can cause
)

// stallThreshold returns how long a call may be pending before the disk counts as unresponsive.
func (s *diskStallDetector) stallThreshold() time.Duration {
	return max(s.sessionTimeout, min(3*s.slowestCall, maxStallThreshold))
}

// observeLatencies updates the detector with the result of pollLatencies.
func (s *diskStallDetector) observeLatencies(now time.Time, pending, slow time.Duration) {
	s.stalled = pending >= s.stallThreshold()
	if max(pending, slow) >= s.sessionTimeout/6 {
		s.fastPolls = 0
	} else if slow > 0 {
		s.fastPolls++
	}
	forgotten := s.fastPolls >= fastPollsToRecover || now.Sub(s.slowestCallAt) > slowDiskCallWindow
	if !s.stalled && (slow >= s.slowestCall || forgotten) {
		s.slowestCall, s.slowestCallAt = slow, now
	}
}

// monitorDiskStalls monitors the disk for hangs. During a hang the controller moves leadership to
// other brokers and lets them commit without this one where possible, as for a full disk. If no
// other broker has a responsive disk, nothing is reported, because a change of leaders would need
// still more syncs.
func (m *brokerMembership) monitorDiskStalls() {
	if m.flushEveryAppend {
		return // an in-memory file system cannot hang
	}
	s := diskStallDetector{sessionTimeout: m.cfg.SessionTimeout}
	m.onEachTick(m.disk.polls, func() time.Time {
		now := time.Now()
		pending, slow := m.disk.pollLatencies(now)
		s.observeLatencies(now, max(pending-m.processSlack(), 0), slow)
		switch reported := m.diskStalled.isSet(); {
		case s.stalled && !reported && m.anyPeerDiskResponsive():
			m.setDiskStalled(true)
			m.logger.Warn("disk stopped answering; others take over where they can", "broker", m.self, "dir", m.cfg.Dir, "unanswered", pending)
		case !s.stalled && reported:
			m.setDiskStalled(false)
			m.logger.Info("disk answered again", "broker", m.self, "dir", m.cfg.Dir, "took", slow)
		}
		return nextTickIf(m.disk.hasPendingCalls())
	})
}

func (m *brokerMembership) setDiskStalled(on bool) {
	m.diskStalled.set(on)
	m.updateStatus(func() bool { m.status.Stall(on); return true })
}

// anyPeerDiskResponsive reports whether another active broker has a responsive disk.
func (m *brokerMembership) anyPeerDiskResponsive() bool {
	ctx, cancel := context.WithTimeout(m.ctx, m.cfg.CallTimeout)
	defer cancel()
	others := m.Brokers()
	results := make(chan bool, len(others))
	for _, b := range others {
		go func() { results <- b.ID != m.self && !b.Fenced && !b.VoterOnly && m.peerDiskResponsive(ctx, b.ID) }()
	}
	found := false
	for range others {
		found = <-results || found
	}
	return found
}

// peerDiskResponsive pings a broker, and reports whether the disk latency in its response is low.
func (m *brokerMembership) peerDiskResponsive(ctx context.Context, id partition.BrokerID) bool {
	got, err := m.callBroker(ctx, id, Message{Kind: KindPing})
	if err != nil {
		return false
	}
	resp, err := wire.Decode[pingResponse](got.Head)
	return err == nil && time.Duration(resp.diskLatencyMs)*time.Millisecond < m.cfg.SessionTimeout/3
}

// waitableFlag is a boolean that goroutines can wait to become true. Create one with
// newWaitableFlag.
type waitableFlag struct {
	ch atomic.Value // a chan struct{} that is closed while the flag is set
}

func newWaitableFlag() *waitableFlag {
	s := new(waitableFlag)
	s.set(false)
	return s
}

// set changes the flag. Calls must not be concurrent, and each must change the value.
func (s *waitableFlag) set(on bool) {
	if on {
		close(s.ch.Load().(chan struct{}))
	} else {
		s.ch.Store(make(chan struct{}))
	}
}

func (s *waitableFlag) isSet() bool { return chans.IsClosed(s.whenSet()) }

// whenSet returns a channel that is closed once the flag is set.
func (s *waitableFlag) whenSet() <-chan struct{} { return s.ch.Load().(chan struct{}) }
