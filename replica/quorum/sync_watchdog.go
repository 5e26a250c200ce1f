package quorum

import (
	"time"

	"github.com/samsalog/samsa/log"
)

// hungSyncThreshold is the duration after which a sync counts as hung rather than slow. The quorum
// supports disks that take up to 5 s per sync.
const hungSyncThreshold = 6 * time.Second

// syncWithWatchdog calls sync under the watchdog timer, which calls onSyncHung if sync takes longer
// than hungSyncThreshold.
func (r *engineRunner) syncWithWatchdog(sync func() error) error {
	r.quorum.setDiskSyncInProgress(true)
	began := time.Now()
	r.syncWatchdog.Reset(hungSyncThreshold)
	err := sync()
	r.syncWatchdog.Stop()
	r.quorum.setDiskSyncInProgress(false)
	r.diskSyncHung = r.diskSyncHung || time.Since(began) >= hungSyncThreshold
	return err
}

func (q *Quorum) setDiskSyncInProgress(on bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.diskSyncInProgress = on
}

// onSyncHung publishes a status without a leader, because a voter that is blocked in a sync can
// neither lead nor follow.
func (q *Quorum) onSyncHung() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.diskSyncInProgress {
		q.publishStatusLocked(q.status.withoutLeader())
	}
}

// A syncWatchdogFS runs every file and directory sync through syncWithWatchdog, to detect syncs
// that hang.
type syncWatchdogFS struct {
	log.FS
	syncWithWatchdog func(sync func() error) error
}

func (d *syncWatchdogFS) Open(name string) (log.File, error)   { return d.wrapFile(d.FS.Open(name)) }
func (d *syncWatchdogFS) Create(name string) (log.File, error) { return d.wrapFile(d.FS.Create(name)) }

func (d *syncWatchdogFS) wrapFile(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return &syncWatchdogFile{f, d}, nil
}

func (d *syncWatchdogFS) SyncDir(dir string) error {
	return d.syncWithWatchdog(func() error { return d.FS.SyncDir(dir) })
}

type syncWatchdogFile struct {
	log.File
	fs *syncWatchdogFS
}

func (f *syncWatchdogFile) Sync() error { return f.fs.syncWithWatchdog(f.File.Sync) }
