package keyindex

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log"
)

// dirName is the directory of the index within that of its log.
const dirName = "keys"

// ErrBehind means that the index does not cover enough of the log yet. Call [Index.Update], and try again.
var ErrBehind = errors.New("the key index is catching up")

// A LogError is a failure to read the log, as opposed to the index.
type LogError struct {
	Offset log.Offset
	Err    error
}

func (e *LogError) Error() string { return fmt.Sprintf("read offset %d: %v", e.Offset, e.Err) }

// Unwrap returns the error of the log.
func (e *LogError) Unwrap() error { return e.Err }

// Config connects an index to its replica. All fields but History are required, and the functions must be safe for concurrent use.
type Config struct {
	FS     log.FS
	LogDir string
	Log    *log.Log
	Budget *Budget

	// History selects an index of all records, for [Index.ReadHistory] and [Index.Inspect]. Otherwise it serves
	// [Index.Lookup] and [Index.Scan].
	History bool

	HighWatermark func() log.Offset
	// CheckSpace returns an error if a file of that size would not leave enough free space on the disk.
	CheckSpace func(bytes int64) error
	// Discarded reports that the index from an offset on will be rebuilt. It must not call the index.
	Discarded func(from log.Offset, reason error)
}

// An Index maps the keys of one log to their records. It is safe for concurrent use.
type Index struct {
	cfg Config
	dir string

	updateLock semaphore // held by Update, before lock
	scanLock   semaphore // held by Scan for one read, before lock
	lock       semaphore // guards the fields below and the names in dir

	loaded, closed bool
	salt           salt
	runs           []*run            // oldest first
	recent         map[hash]location // the entries after the last run
	superseded     supersededEntries // those that a later one has replaced in recent; only a history keeps them
	unsavedBytes   int64             // of the batches after the last run
	checkpoint     checkpoint        // of the runs and recent together
	shortage       shortage

	// These continue checkpoint, and are dropped when it changes (rule K9).
	keyScans  []*scan // oldest first
	countScan *scan   // may be nil
}

// New returns the index of a log. It reads its files on first use.
func New(cfg Config) *Index {
	cfg.Budget.indexes.Add(1)
	return &Index{
		cfg: cfg, dir: filepath.Join(cfg.LogDir, dirName),
		updateLock: make(semaphore, 1), scanLock: make(semaphore, 1), lock: make(semaphore, 1),
	}
}

// Close waits for the calls that may write files, so cancel their contexts first. Later calls fail with
// [log.ErrClosed]. The entries in memory are not saved.
func (x *Index) Close() {
	ctx := context.Background()
	_ = x.updateLock.run(ctx, func() error {
		return x.lock.run(ctx, func() error {
			if !x.closed {
				x.cfg.Budget.indexes.Add(-1)
			}
			x.closed, x.runs, x.recent = true, nil, nil
			x.superseded = supersededEntries{}
			x.dropScans()
			return nil
		})
	})
}

// Discard has the whole index rebuilt. Call it after records below the high watermark have been replaced.
func (x *Index) Discard(ctx context.Context, reason error) error {
	return x.withLock(ctx, func() error {
		x.discardFrom(0, reason)
		return nil
	})
}

// withLock calls do with an index whose checkpoint holds. If do finds a damaged run, that is discarded, and the
// error is [ErrBehind].
func (x *Index) withLock(ctx context.Context, do func() error) error {
	return x.lock.run(ctx, func() error {
		if x.closed {
			return log.ErrClosed
		}
		if err := x.load(); err != nil {
			return err
		}
		x.discardStale()
		return x.discardDamaged(do())
	})
}

var errLogChanged = errors.New("the log was truncated, trimmed, or compacted ahead of the index")

// discardStale goes back to the latest checkpoint that holds.
func (x *Index) discardStale() {
	if x.checkpoint.holds(x.cfg.Log) {
		return
	}
	keep := len(x.runs)
	for keep > 0 && !x.runs[keep-1].holds(x.cfg.Log) {
		keep--
	}
	if keep > 0 && x.runs[0].base > x.cfg.Log.FirstUndeletedOffset() { // deleted records have come back
		keep = 0
	}
	x.discardFrom(keep, errLogChanged)
}

// discardDamaged handles a [damageError], and returns other errors unchanged.
func (x *Index) discardDamaged(err error) error {
	damage, ok := errors.AsType[*damageError](err)
	if !ok {
		return err
	}
	if i := slices.Index(x.runs, damage.run); i >= 0 { // otherwise a merge has read a run that was discarded meanwhile
		x.discardFrom(i, damage)
	}
	return ErrBehind
}

// discardFrom keeps only the first n runs.
func (x *Index) discardFrom(n int, reason error) {
	discarded := x.runs[n:]
	x.removeFiles(discarded)
	x.continueAfter(x.runs[:n:n])
	if len(discarded) > 0 {
		x.cfg.Discarded(x.checkpoint.end, reason)
	}
}

// continueAfter makes the index consist of runs alone.
func (x *Index) continueAfter(runs []*run) {
	x.runs = runs
	x.recent = make(map[hash]location)
	x.superseded = supersededEntries{}
	x.unsavedBytes = 0
	x.dropScans()
	if n := len(runs); n > 0 {
		x.salt, x.checkpoint = runs[n-1].salt, runs[n-1].checkpoint
		return
	}
	rand.Read(x.salt[:])
	x.checkpoint = x.emptyCheckpoint()
}

// removeFiles ignores errors. A file that stays is validated like any other by the next process.
func (x *Index) removeFiles(runs []*run) {
	for _, r := range slices.Backward(runs) {
		_ = x.cfg.FS.Remove(filepath.Join(x.dir, r.name()))
	}
}

// savedEnd returns the offset up to which the runs cover the log.
func (x *Index) savedEnd() log.Offset {
	if n := len(x.runs); n > 0 {
		return x.runs[n-1].end
	}
	return x.checkpoint.start
}
