package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/log"
)

// A process that dies between a rename and the sync of its directory leaves a name that the next
// process sees, and that a later power cut still takes. So a start syncs such names before it acts
// on them. countLife syncs the broker's directory, and each log looks after its own files.
//
// Syncing the directory of every copy would slow each start. A label or damage file can be unsynced
// only if the copy is not listed yet, is damaged, is being rebuilt, or has this empty file. The
// file itself is never synced: after a power cut, all names that are left are durable.
const unsyncedFile = "unsynced.tmp"

// syncFound makes the label and the damage file of a copy durable, if they may not be.
func (d *Dir) syncFound(f *Found) error {
	fsys, marker := d.cfg.FS, filepath.Join(f.Path, unsyncedFile)
	marked := false
	if d.clean == 0 {
		file, err := fsys.Open(marker)
		if marked = !errors.Is(err, fs.ErrNotExist); err == nil {
			_ = file.Close() // nothing was written
		}
	}
	if !marked && d.listed[filepath.Base(f.Path)] == f.ID && f.Damage == nil && !f.Behind {
		return nil
	}
	err := log.SyncDir(fsys, f.Path)
	if err == nil && marked {
		_ = fsys.Remove(marker) // if it stays, it costs one more sync
	}
	return err
}

// withMarker runs a change that ends with a sync of a copy's directory, and whose result syncFound
// would otherwise take for durable.
func withMarker(fsys log.FS, dir string, change func() error) error {
	marker := filepath.Join(dir, unsyncedFile)
	file, err := fsys.Create(marker)
	if err != nil {
		return err
	}
	if err := errors.Join(file.Close(), change()); err != nil {
		return err
	}
	return fsys.Remove(marker)
}
