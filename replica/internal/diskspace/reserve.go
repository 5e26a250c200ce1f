package diskspace

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"

	"github.com/samsalog/samsa/log/removal"
	"github.com/samsalog/samsa/log/vfs"
)

const (
	// reserveFile is never read, so a crash may leave it with any size and contents.
	reserveFile = "reserve"

	// A write needs more than its own bytes, for whole blocks and the file system's metadata. Lend
	// tries these margins, and some in between.
	minMargin = 4 << 10
	maxMargin = 1 << 20

	// maxSyncBytes keeps each sync of a growing reserve short, so that a slow disk does not count as hung.
	maxSyncBytes = 4 << 20
)

// A Reserve is a file system that occupies disk space with a file, so that no other program can take
// it. A broker must write before it can start or delete anything. If such a write finds the disk
// full, the Reserve shrinks its file and repeats the write.
//
// The program that has filled the disk probably still writes. So the Reserve releases only what one
// write needs, and takes space back within the call that frees it.
//
// It is safe for concurrent use.
type Reserve struct {
	Disk
	// Sparse lets the file grow by holes. It is for a fake disk, where they count as used but cost
	// neither time nor memory. Set it before the first call.
	Sparse bool
	// Suspend, unless it is nil, reports whether logs must not buffer. It is for a fake disk whose
	// faults must apply to the next append. Set it before the first call.
	Suspend func() bool
	// Removals, unless it is nil, has the files that a write removes before it borrows. Set it before the
	// first call.
	Removals *removal.Queue

	dir    string
	onDraw func()

	recovering atomic.Bool  // from Lock to Establish
	held       atomic.Int64 // size of the file; 0 while the directory is not locked
	peak       atomic.Int64 // what held would be if nothing were lent
	target     atomic.Int64 // size to which the file grows when there is space

	bufferSpace atomic.Int64 // the part of peak that may be pledged to write buffers
	pledged     atomic.Int64

	// mu serializes changes of the file and of the sizes, and guards the fields below. It is a channel
	// because it is held during I/O, and a mutex would stop the clock of a synctest bubble.
	mu       chan struct{}
	unsynced bool // the file has grown since the last sync
	drawn    bool // onDraw has been called, and no Resize has succeeded since

	sizeWithoutBuffers int64 // the argument of the latest Resize
}

// NewReserve returns a Reserve for the data directory dir. It calls onDraw when it begins to lend.
func NewReserve(disk Disk, dir string, onDraw func()) *Reserve {
	return &Reserve{Disk: disk, dir: dir, onDraw: onDraw, mu: make(chan struct{}, 1)}
}

func (r *Reserve) path() string { return filepath.Join(r.dir, reserveFile) }
func (r *Reserve) acquire()     { r.mu <- struct{}{} }
func (r *Reserve) release()     { <-r.mu }

// Lock implements [vfs.Locker]. It adopts the file that an earlier process has left.
func (r *Reserve) Lock(dir string) (func() error, error) {
	unlock, err := r.Disk.Lock(dir)
	if err != nil || dir != r.dir {
		return unlock, err
	}
	r.recovering.Store(true)
	r.reset(fileSize(r.Disk, r.path()))
	return func() error {
		r.reset(0)
		return unlock()
	}, nil
}

func (r *Reserve) reset(size int64) {
	r.acquire()
	defer r.release()
	r.held.Store(size)
	r.peak.Store(size)
	r.target.Store(size)
}

// Establish creates a minimal reserve if there is none. Call it once the logs are open.
func (r *Reserve) Establish() {
	r.recovering.Store(false)
	r.target.Store(max(r.target.Load(), minReserve))
	r.refill()
}

// Resize sets the size of the reserve, apart from the space for write buffers. After an error, the file keeps growing whenever the broker frees
// space. It shrinks only if it is more than twice too large, because logs grow and shrink in cycles.
//
// With durable, the file survives a power failure. If a sync fails, the error matches [vfs.ErrFailed].
func (r *Reserve) Resize(size int64, durable bool) (err error) {
	r.acquire()
	defer r.release()
	r.sizeWithoutBuffers = size
	size += max(r.bufferSpace.Load(), r.pledged.Load())
	if held := r.held.Load(); held <= 2*size {
		size = max(size, held)
	} else if err := r.shrink(size, false); err != nil {
		return err
	}
	r.target.Store(size)
	r.peak.Store(min(r.peak.Load(), size))
	for more := true; more; more = err == nil && r.held.Load() < size {
		if err = r.grow(min(r.held.Load()+maxSyncBytes, size)); durable {
			err = errors.Join(err, r.sync())
		}
	}
	r.drawn = r.drawn && err != nil
	return err
}

func (r *Reserve) sync() error {
	if !r.unsynced {
		return nil
	}
	err := r.withFile(func(f vfs.File) error {
		err := f.Sync()
		if err != nil && !vfs.DiskFull(err) { // some file systems allocate only now, and no data is at stake
			return errors.Join(vfs.ErrFailed, err)
		}
		return err
	})
	if err != nil {
		return err
	}
	r.unsynced = false
	return vfs.SyncDir(r.Disk, r.dir)
}

// Lendable returns how many more bytes can be lent before the fraction share of the reserve is in use.
func (r *Reserve) Lendable(share float64) int64 { return max(r.surplus(share), 0) }

// surplus is like Lendable, but negative if more is in use. The space for write buffers has no shares.
func (r *Reserve) surplus(share float64) int64 {
	shared := max(r.peak.Load()-r.bufferSpace.Load(), 0)
	return r.held.Load() - r.pledged.Load() - int64((1-share)*float64(shared))
}

// Lend repeats a write of n bytes that has failed with err because the disk is full, after releasing
// space for it. It returns the last error. Package log calls Lend and Lendable through its Space.
func (r *Reserve) Lend(err error, n int64, share float64, write func() error) error {
	return r.lend(err, n, func() int64 { return r.surplus(share) }, write)
}

// lend is [Reserve.Lend] for a write that may use as many more bytes as available returns.
func (r *Reserve) lend(err error, n int64, available func() int64, write func() error) error {
	r.acquire()
	defer r.release()
	if available() < max(n, 1) {
		return err
	}
	if !r.drawn {
		r.drawn = true
		r.onDraw()
	}
	for margin := int64(minMargin); margin <= maxMargin && vfs.DiskFull(err); margin *= 4 {
		step := min(n+margin, available())
		if step <= 0 || r.shrink(r.held.Load()-step, margin > minMargin) != nil {
			break
		}
		err = write()
	}
	_ = r.grow(r.target.Load()) // takes back the unused margin, and then finds the disk full
	return err
}

// refill takes back lent space. It does not wait for a concurrent change, which grows the file too.
func (r *Reserve) refill() {
	if r.held.Load() >= r.target.Load() {
		return
	}
	select {
	case r.mu <- struct{}{}:
		defer r.release()
		_ = r.grow(r.target.Load()) // the next Resize reports a lasting error
	default:
	}
}

// shrink truncates the file. Some file systems reuse the blocks only after a sync.
func (r *Reserve) shrink(size int64, sync bool) error {
	return r.withFile(func(f vfs.File) error {
		size = min(size, r.held.Load())
		if err := f.Truncate(size); err != nil {
			return err
		}
		r.held.Store(size)
		if sync {
			return f.Sync()
		}
		return nil
	})
}

// grow extends the file to target bytes, or as far as the disk allows.
func (r *Reserve) grow(target int64) error {
	if r.held.Load() >= target {
		return nil
	}
	return r.withFile(func(f vfs.File) (err error) {
		before := r.held.Load()
		if !r.Sparse || f.Truncate(target) != nil {
			err = writeRandom(f, before, target)
		}
		err = errors.Join(err, r.measure(f)) // the count of a failed write may omit a part that was stored
		r.unsynced = r.unsynced || r.held.Load() > before
		return err
	})
}

// writeRandom fills a range of a file with random bytes. Zeros would take no space on a file system that
// compresses.
func writeRandom(f vfs.File, from, to int64) (err error) {
	buf, random := make([]byte, 32<<10), rand.NewPCG(uint64(from), 0)
	for at := from; at < to && err == nil; at += int64(len(buf)) {
		n := int(min(to-at, int64(len(buf))))
		for i := 0; i < n; i += 8 {
			binary.LittleEndian.PutUint64(buf[i:], random.Uint64())
		}
		_, err = f.WriteAt(buf[:n], at)
	}
	return err
}

// withFile calls do with the file. It measures the file first, because an operator may have deleted it.
func (r *Reserve) withFile(do func(vfs.File) error) error {
	f, err := r.Disk.Open(r.path())
	if errors.Is(err, fs.ErrNotExist) {
		r.held.Store(0)
		f, err = r.Disk.Create(r.path())
	}
	if err != nil {
		return err
	}
	if err = r.measure(f); err == nil {
		err = do(f)
	}
	return errors.Join(err, f.Close())
}

func (r *Reserve) measure(f vfs.File) error {
	size, err := f.Size()
	if err == nil {
		r.held.Store(size)
		r.peak.Store(max(r.peak.Load(), size))
	}
	return err
}

// fileSize returns the size of a file, or 0 if it cannot be read.
func fileSize(fsys vfs.FS, name string) int64 {
	f, err := fsys.Open(name)
	if err != nil {
		return 0
	}
	defer f.Close()
	size, _ := f.Size()
	return size
}
