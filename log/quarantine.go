package log

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// asideSuffix is that of segments which [SetAside] has set aside.
const asideSuffix = ".aside"

// SetAside turns the directory of a log into that of a new log, and keeps the old segments
// under other names. No log may have the directory open. Use it when a copy is rebuilt from
// another replica. Until the new copy is complete, the old segments may hold the only copy of
// some records. Then call [DropAside].
//
// The other files of the log are removed. Files that do not belong to a log stay. If an earlier
// call has kept a segment under the same name, that one stays and the newer one is removed.
//
// After a crash during SetAside the log may be damaged, shorter, or new. So note durably,
// before the call, that it must be repeated.
//
// If a sync fails, the error of SetAside and DropAside matches [ErrFailed]. Then repeat the
// call only in a new process, because this one could take lost data for durable.
func SetAside(fsys FS, dir string) error {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	var rest []string
	for _, name := range slices.Backward(names) { // the newest segment first
		_, segment := parseSegment(name)
		_, _, swap := parseSwap(name)
		switch {
		case segment || swap:
			if err := setAside(fsys, filepath.Join(dir, name), slices.Contains(names, name+asideSuffix)); err != nil {
				return err
			}
		case besideSegments(name):
			rest = append(rest, name)
		}
	}
	for _, name := range rest {
		if err := ignoreAbsent(fsys.Remove(filepath.Join(dir, name))); err != nil {
			return err
		}
	}
	return SyncDir(fsys, dir)
}

func setAside(fsys FS, path string, taken bool) error {
	if taken {
		return fsys.Remove(path)
	}
	return fsys.Rename(path, path+asideSuffix)
}

// besideSegments tells whether a file is a log's, and no segment of it.
func besideSegments(name string) bool {
	for _, suffix := range append([]string{indexSuffix, timesSuffix, sealSuffix, snapshotSuffix}, unfinished...) {
		if _, ok := parseName(name, suffix); ok {
			return true
		}
	}
	switch strings.TrimSuffix(name, tempSuffix) {
	case slotFile, epochsFile, boundsFile, lostFile:
		return true
	}
	return false
}

// DropAside durably removes the segments that [SetAside] has kept in a directory. It reports
// whether there were any. It may run while the log in that directory is in use.
func DropAside(fsys FS, dir string) (bool, error) {
	names, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	dropped := false
	for _, name := range names {
		if !strings.HasSuffix(name, asideSuffix) {
			continue
		}
		if err := ignoreAbsent(fsys.Remove(filepath.Join(dir, name))); err != nil {
			return dropped, err
		}
		dropped = true
	}
	if dropped {
		err = SyncDir(fsys, dir)
	}
	return dropped, err
}
