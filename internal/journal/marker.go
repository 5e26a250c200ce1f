package journal

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/samsalog/samsa/log/vfs"
)

// Marker format
//
// A member's directory has the empty file "journaled.<journal ID>.<member number>", with the ID as
// 16 hexadecimal digits and the number in decimal.
//
// To remove a marker, it is renamed to "journaled.tmp", the directory is synced, and that file is
// removed. If a process dies before the sync, the next one finds the file and repeats the sync.
// Otherwise a power failure could bring the marker back after its journal is gone.
const (
	markerPrefix      = "journaled."
	markerFormat      = markerPrefix + "%016x.%d"
	removedMarkerName = markerPrefix + "tmp"

	// LossMarkerFile is the file that makes a log report a possible loss of records. Replay renames
	// the marker to it if the log's last entry may have been torn.
	LossMarkerFile = "lost"
)

type marker struct{ id, member uint64 }

func (m marker) name() string { return fmt.Sprintf(markerFormat, m.id, m.member) }

// findMarker returns the marker among the names of a log's directory.
func findMarker(names []string) (m marker, found bool) {
	for _, name := range names {
		if !IsMarker(name) {
			continue
		}
		if _, err := fmt.Sscanf(name, markerFormat, &m.id, &m.member); err == nil && name == m.name() {
			return m, true
		}
	}
	return marker{}, false
}

// IsMarker reports whether a file in a log's directory belongs to this package.
func IsMarker(name string) bool { return strings.HasPrefix(name, markerPrefix) }

// Involves reports whether a log whose directory has the given names needs a [Replay].
func Involves(names []string) bool { return slices.ContainsFunc(names, IsMarker) }

// remove durably removes the marker from dir. If it fails, the marker is unchanged, or the error
// matches [vfs.ErrFailed].
func (m marker) remove(fsys vfs.FS, dir string) error {
	if err := fsys.Rename(filepath.Join(dir, m.name()), filepath.Join(dir, removedMarkerName)); err != nil {
		return err
	}
	return finishMarkerRemoval(fsys, dir)
}

func finishMarkerRemoval(fsys vfs.FS, dir string) error {
	if err := vfs.SyncDir(fsys, dir); err != nil {
		return err
	}
	_ = fsys.Remove(filepath.Join(dir, removedMarkerName)) // if it stays, the next replay removes it
	return nil
}

// replaceWithLossMarker atomically removes the marker and records a possible loss.
func (m marker) replaceWithLossMarker(fsys vfs.FS, dir string) error {
	if err := fsys.Rename(filepath.Join(dir, m.name()), filepath.Join(dir, LossMarkerFile)); err != nil {
		return err
	}
	return vfs.SyncDir(fsys, dir)
}
