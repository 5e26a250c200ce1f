package quorum

import (
	"time"

	"github.com/samsalog/samsa/log"
)

// hangs is the shortest sync that counts as hanging, not merely as slow. A quorum works on
// disks that take up to 5 s for a sync.
const hangs = 6 * time.Second

// watch runs a sync. If it takes longer than a slow disk does, the status says so.
func (r *runner) watch(sync func() error) error {
	r.q.setWorking(true)
	began := time.Now()
	r.lapse.Reset(hangs)
	err := sync()
	r.lapse.Stop()
	r.q.setWorking(false)
	r.hung = r.hung || time.Since(began) >= hangs
	return err
}

func (q *Quorum) setWorking(on bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.working = on
}

// lapse makes known that this voter neither leads nor follows any more: its disk has not
// answered for that long.
func (q *Quorum) lapse() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.working {
		q.tell(q.status.retired())
	}
}

// A watchedDisk runs each sync by watch, because a sync may hang.
type watchedDisk struct {
	log.FS
	watch func(sync func() error) error
}

func (d *watchedDisk) Open(name string) (log.File, error)   { return d.file(d.FS.Open(name)) }
func (d *watchedDisk) Create(name string) (log.File, error) { return d.file(d.FS.Create(name)) }

func (d *watchedDisk) file(f log.File, err error) (log.File, error) {
	if err != nil {
		return nil, err
	}
	return &watchedFile{f, d}, nil
}

func (d *watchedDisk) SyncDir(dir string) error {
	return d.watch(func() error { return d.FS.SyncDir(dir) })
}

type watchedFile struct {
	log.File
	disk *watchedDisk
}

func (f *watchedFile) Sync() error { return f.disk.watch(f.File.Sync) }
