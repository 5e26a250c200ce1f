package quorum

import (
	"time"

	"github.com/samsalog/samsa/log"
)

// hungSyncThreshold is the duration after which a sync counts as hung rather than slow. The quorum
// supports disks that take up to 5 s per sync.
const hungSyncThreshold = 6 * time.Second

// watchSync calls sync under the watchdog timer, which calls onSyncHung if sync takes longer than
// hungSyncThreshold.
func (r *runner) watchSync(sync func() error) error {
	r.q.setSyncing(true)
	began := time.Now()
	r.syncWatchdog.Reset(hungSyncThreshold)
	err := sync()
	r.syncWatchdog.Stop()
	r.q.setSyncing(false)
	r.syncHung = r.syncHung || time.Since(began) >= hungSyncThreshold
	return err
}

func (q *Quorum) setSyncing(on bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.syncing = on
}

// onSyncHung publishes a status without a leader, because a voter that is blocked in a sync can
// neither lead nor follow.
func (q *Quorum) onSyncHung() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.syncing {
		q.publishStatusLocked(q.status.withoutLeader())
	}
}

// A watchedFS runs every file and directory sync through watchSync, to detect syncs that hang.
type watchedFS struct {
	log.FS
	watchSync func(sync func() error) error
}

func (d *watchedFS) Open(name string) (log.File, error)   { return d.wrapFile(d.FS.Open(name)) }
func (d *watchedFS) Create(name string) (log.File, error) { return d.wrapFile(d.FS.Create(name)) }

func (d *watchedFS) wrapFile(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return &watchedFile{f, d}, nil
}

func (d *watchedFS) SyncDir(dir string) error {
	return d.watchSync(func() error { return d.FS.SyncDir(dir) })
}

type watchedFile struct {
	log.File
	fs *watchedFS
}

func (f *watchedFile) Sync() error { return f.fs.watchSync(f.File.Sync) }
