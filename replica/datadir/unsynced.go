package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/samsalog/samsa/log"
)

// A process that dies between a rename and the sync of its directory leaves a name that the next
// process sees, but that a later power failure can still undo. Open therefore syncs such names
// before acting on them. incrementStartCount syncs the broker's directory, and each log syncs its
// own files.
//
// Syncing every replica's directory would slow down each start. A label or damage file can be
// unsynced only if the replica is not listed yet, is damaged, is being rebuilt, or has this empty
// marker file. The marker itself is never synced, because all names that survive a power failure
// are durable.
const unsyncedMarkerFile = "unsynced.tmp"

// syncIfNeeded makes a replica's label and damage file durable, unless they are known to be.
func (d *Dir) syncIfNeeded(f *Found) error {
	fsys, marker := d.cfg.FS, filepath.Join(f.Path, unsyncedMarkerFile)
	marked := false
	if d.cleanShutdownEpoch == 0 {
		file, err := fsys.Open(marker)
		if marked = !errors.Is(err, fs.ErrNotExist); err == nil {
			_ = file.Close() // nothing was written
		}
	}
	owner, _ := d.persistedReplicaList.owner(filepath.Base(f.Path))
	if !marked && owner == f.ID && f.Damage == nil && !f.Behind {
		return nil
	}
	err := log.SyncDir(fsys, f.Path)
	if err == nil && marked {
		_ = fsys.Remove(marker) // a leftover marker only costs another sync
	}
	return err
}

// withUnsyncedMarker runs change while the marker file exists. It is for changes that end by
// syncing a replica's directory, and whose result syncIfNeeded would otherwise assume to be
// durable.
func withUnsyncedMarker(fsys log.FS, dir string, change func() error) error {
	marker := filepath.Join(dir, unsyncedMarkerFile)
	file, err := fsys.Create(marker)
	if err != nil {
		return err
	}
	if err := errors.Join(file.Close(), change()); err != nil {
		return err
	}
	return fsys.Remove(marker)
}
