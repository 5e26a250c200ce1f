package log

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
)

// quarantineSuffix is appended to the names of the segments that [SetAside] quarantines.
const quarantineSuffix = ".aside"

// SetAside quarantines the segments of a log by renaming them, so that the directory holds a new,
// empty log. The log must not be open. Use it before rebuilding a replica from another one: until
// the rebuild is complete, the old segments may hold the only copy of some records. Afterwards,
// call [DropAside].
//
// The log's other files are removed, and unrelated files are left alone. If an earlier call has
// quarantined a segment of the same name, that segment is kept and the newer one is removed.
//
// A crash during SetAside may leave the log corrupt, shorter or empty. The caller must therefore
// durably record beforehand that the call has to be repeated.
//
// If a sync fails in SetAside or DropAside, the error matches [ErrFailed]. Retry only in a new
// process, because this one could mistake lost data for durable data.
func SetAside(fsys FS, dir string) error {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	var metadata []string
	for _, name := range slices.Backward(names) { // the newest segment first
		_, segment := parseSegmentFileName(name)
		_, _, swap := parseSwapFileName(name)
		switch {
		case segment || swap:
			if err := quarantineFile(fsys, filepath.Join(dir, name), slices.Contains(names, name+quarantineSuffix)); err != nil {
				return err
			}
		case isMetadataFile(name):
			metadata = append(metadata, name)
		}
	}
	for _, name := range metadata {
		if err := ignoreNotExist(fsys.Remove(filepath.Join(dir, name))); err != nil {
			return err
		}
	}
	return SyncDir(fsys, dir)
}

func quarantineFile(fsys FS, path string, exists bool) error {
	if exists {
		return fsys.Remove(path)
	}
	return fsys.Rename(path, path+quarantineSuffix)
}

// isMetadataFile reports whether name belongs to a log but is not a segment.
func isMetadataFile(name string) bool {
	for _, suffix := range append([]string{offsetIndexSuffix, timeIndexSuffix, segmentSealSuffix, snapshotSuffix}, temporarySuffixes...) {
		if _, ok := parseOffsetFileName(name, suffix); ok {
			return true
		}
	}
	switch strings.TrimSuffix(name, tempSuffix) {
	case checkpointFileName, epochCheckpointFileName, boundsFileName, abortedFileName, dataLossMarkerFileName:
		return true
	}
	return false
}

// DropAside durably removes the segments that [SetAside] has quarantined in dir, and reports
// whether there were any. The log in dir may be open and in use.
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
		if !strings.HasSuffix(name, quarantineSuffix) {
			continue
		}
		if err := ignoreNotExist(fsys.Remove(filepath.Join(dir, name))); err != nil {
			return dropped, err
		}
		dropped = true
	}
	if dropped {
		err = SyncDir(fsys, dir)
	}
	return dropped, err
}
