package logtest

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
)

// A Disk is a [log.FS] that stores its files on an underlying FS and injects faults. Nothing else
// may use the underlying FS while the Disk is in use. Files that already exist there count as
// synced. A Disk is safe for concurrent use.
//
// A Disk outlives the brokers that use it. [Disk.Fail], [Disk.Crash] and [Disk.PowerFail] simulate
// the death of the process that uses the disk: calls on the files that it has open fail from then
// on, and its locks are released.
//
// A broker writes the segments of busy partitions up to a second late. It stops doing so while a
// fault is active or the disk is close to its limit, so that both apply to the next send.
type Disk struct {
	*brokerHook
	underlying log.FS

	mu                 sync.Mutex // guards the fields below; held during calls to underlying, but not while a call waits
	dirs               map[string]*dirState
	unsyncedDirs       map[string]bool // directories whose entry in their parent has not been synced
	processIncarnation int             // number of simulated process deaths; older handles are invalid
	unavailableErr     error           // if non-nil, every call fails with this error
	lastHiddenFileID   int
	mutatingCallCount  int // number of mutating calls so far
	openFiles          map[*diskFile]bool
	locks              []*heldLock

	syncDelay      time.Duration
	faults         []*activeFault
	faultEnded     sync.Cond // signaled when a fault ends or the process dies; uses mu
	beforeCallHook func(op Op, name string)
	capacity       diskCapacity
}

// brokerHook gives the embedded hook an unexported name.
type brokerHook = testhook.Disk

// NewDisk returns a Disk that stores its files on underlying.
func NewDisk(underlying log.FS) *Disk {
	d := &Disk{underlying: underlying, dirs: map[string]*dirState{}, unsyncedDirs: map[string]bool{}, openFiles: map[*diskFile]bool{}}
	d.faultEnded.L = &d.mu
	d.brokerHook = testhook.NewDisk(d.faulty)
	return d
}

// Mutations returns the number of calls so far that modify or sync the disk. See [Mutate].
func (d *Disk) Mutations() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mutatingCallCount
}

// Handles returns the sorted names of the open files. A file that is open twice is listed twice.
// Files that were open when the process died count as closed.
func (d *Disk) Handles() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	names := []string{}
	for f := range d.openFiles {
		names = append(names, f.inode.name)
	}
	slices.Sort(names)
	return names
}

// FlipBit corrupts a file by inverting one bit. at is the position of the byte, and bit is between
// 0 and 7.
func (d *Disk) FlipBit(name string, at int64, bit uint) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	f, err := d.underlying.Open(name)
	if err != nil {
		return err
	}
	var b [1]byte
	if _, err = f.ReadAt(b[:], at); err == nil {
		b[0] ^= 1 << (bit % 8)
		_, err = f.WriteAt(b[:], at)
	}
	return errors.Join(err, f.Close())
}

// Open implements [log.FS].
func (d *Disk) Open(name string) (log.File, error) { return d.open(Open, name) }

// Create implements [log.FS].
func (d *Disk) Create(name string) (log.File, error) { return d.open(Create, name) }

func (d *Disk) open(op Op, name string) (log.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.applyFaultsAndWait(op, name); err != nil {
		return nil, err
	}
	dir, base, err := d.parentDir(name)
	if err != nil {
		return nil, err
	}
	n := dir.currentEntries[base]
	var f log.File
	switch {
	case op == Open:
		f, err = d.underlying.Open(name)
	case n == nil:
		if err := d.checkSpaceForEntry("create", name); err != nil {
			return nil, err
		}
		f, err = d.underlying.Create(name)
	default:
		f, err = d.truncateExistingFile(n)
	}
	if err != nil {
		return nil, err
	}
	if n == nil {
		path := filepath.Clean(name)
		n = &inode{path: path, name: path}
		dir.recordChange(dirChange{addedName: base, inode: n})
	}
	h := &diskFile{brokerHook: d.brokerHook, disk: d, inode: n, underlying: f, processIncarnation: d.processIncarnation}
	d.openFiles[h] = true
	return h, nil
}

// truncateExistingFile implements Create for a file that already exists.
func (d *Disk) truncateExistingFile(n *inode) (log.File, error) {
	f, err := d.underlying.Open(n.path)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(n.saveTruncatedSectorsForUndo(f, 0), f.Close()); err != nil {
		return nil, err
	}
	n.size = 0
	return d.underlying.Create(n.path)
}

// Rename implements [log.FS]. Both names must be in the same directory.
func (d *Disk) Rename(from, to string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.applyFaultsAndWait(Rename, from); err != nil {
		return err
	}
	dir, a, err := d.parentDir(from)
	if err != nil {
		return err
	}
	other, b, err := d.parentDir(to)
	if err != nil {
		return err
	}
	n := dir.currentEntries[a]
	if n == nil {
		return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrNotExist}
	}
	if dir != other {
		return &fs.PathError{Op: "rename", Path: to, Err: errors.New("logtest: to another directory")}
	}
	if a == b {
		return nil
	}
	if old := dir.currentEntries[b]; old != nil {
		if err := d.hideRemovedFile(old); err != nil {
			return err
		}
	}
	if err := d.underlying.Rename(from, to); err != nil {
		return err
	}
	n.path = filepath.Clean(to)
	n.name = n.path
	dir.recordChange(dirChange{removedName: a, addedName: b, inode: n})
	return nil
}

// Remove implements [log.FS].
func (d *Disk) Remove(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.applyFaultsAndWait(Remove, name); err != nil {
		return err
	}
	dir, base, err := d.parentDir(name)
	if err != nil {
		return err
	}
	n := dir.currentEntries[base]
	if n == nil {
		return d.removeDir(name)
	}
	if err := d.hideRemovedFile(n); err != nil {
		return err
	}
	dir.recordChange(dirChange{removedName: base})
	return nil
}

// removeDir removes an empty directory. The removal is immediately durable, as are the earlier
// removals of the directory's files.
func (d *Disk) removeDir(name string) error {
	names, err := d.visibleNames(name)
	if err != nil {
		return &fs.PathError{Op: "remove", Path: name, Err: fs.ErrNotExist}
	}
	path := filepath.Clean(name)
	if dir := d.dirs[path]; dir != nil && len(names) == 0 {
		if err := d.commitChanges(dir, len(dir.unsyncedChanges)); err != nil {
			return err
		}
	}
	if err := d.underlying.Remove(name); err != nil {
		return err
	}
	delete(d.dirs, path)
	delete(d.unsyncedDirs, path)
	return nil
}

// hideRemovedFile renames a removed or replaced file to a hidden name. The file cannot be deleted
// yet, because a power failure may restore it.
func (d *Disk) hideRemovedFile(n *inode) error {
	d.lastHiddenFileID++
	parent, _ := filepath.Split(n.path)
	hidden := parent + hiddenFileName(d.lastHiddenFileID)
	if err := d.underlying.Rename(n.path, hidden); err != nil {
		return err
	}
	n.path = hidden
	return nil
}

// MkdirAll implements [log.FS].
func (d *Disk) MkdirAll(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.applyFaultsAndWait(Mkdir, name); err != nil {
		return err
	}
	created := d.missingDirs(filepath.Clean(name))
	if len(created) > 0 {
		if err := d.checkSpaceForEntry("mkdir", name); err != nil {
			return err
		}
	}
	if err := d.underlying.MkdirAll(name); err != nil {
		return err
	}
	for _, path := range created {
		d.unsyncedDirs[path] = true
	}
	return nil
}

// ReadDir implements [log.FS].
func (d *Disk) ReadDir(name string) ([]string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.applyFaultsAndWait(Read, name); err != nil {
		return nil, err
	}
	return d.visibleNames(name)
}

func (d *Disk) visibleNames(name string) ([]string, error) {
	names, err := d.underlying.ReadDir(name)
	return slices.DeleteFunc(names, isHiddenFileName), err
}

// SyncDir implements [log.FS].
func (d *Disk) SyncDir(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	incarnation := d.processIncarnation
	o := d.applyFaults(SyncDir, name, incarnation)
	if d.checkProcessAlive(incarnation) != nil {
		return o.err
	}
	dir, err := d.loadDir(name)
	if err != nil {
		return err
	}
	upTo, created := len(dir.unsyncedChanges), d.unsyncedSubdirs(name)
	if err := d.waitForSync(o, incarnation); err != nil {
		if !log.Transient(err) || log.NoRoom(err) { // otherwise the directory could not be opened, so no sync failed
			dir.syncFailedIncarnation = incarnation + 1
		}
		return err
	}
	if o.skipSync || dir.syncFailedIncarnation == incarnation+1 {
		return nil
	}
	for _, path := range created {
		delete(d.unsyncedDirs, path)
	}
	// A concurrent sync may already have committed some of these changes.
	return d.commitChanges(dir, min(upTo, len(dir.unsyncedChanges)))
}

const hiddenFilePrefix = "~logtest-"

// isHiddenFileName reports whether name was generated by hideRemovedFile.
func isHiddenFileName(name string) bool { return strings.HasPrefix(name, hiddenFilePrefix) }

// A heldLock is a directory lock that the current incarnation of the process holds.
type heldLock struct{ release func() error }

var _ log.Locker = (*Disk)(nil)

// Lock implements [log.Locker]. It locks nothing if the underlying FS is not a Locker. [Disk.Fail],
// [Disk.Crash] and [Disk.PowerFail] release the lock, after which unlock has no effect.
func (d *Disk) Lock(name string) (unlock func() error, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.applyFaultsAndWait(Lock, name); err != nil {
		return nil, err
	}
	locker, ok := d.underlying.(log.Locker)
	if !ok {
		return func() error { return nil }, nil
	}
	release, err := locker.Lock(name)
	if err != nil {
		return nil, err
	}
	l := &heldLock{release}
	d.locks = append(d.locks, l)
	return func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		i := slices.Index(d.locks, l)
		if i < 0 {
			return nil
		}
		d.locks = slices.Delete(d.locks, i, i+1)
		return l.release()
	}, nil
}
