package journal

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/samsalog/samsa/log/vfs"
)

// fileNames returns the names that a journal may have in its directory.
func fileNames(id uint64) []string {
	return []string{stateFileName(id), stateFileName(id) + tempSuffix, generationFileName(id, 0), generationFileName(id, 1)}
}

// IDs returns the journals that have files among the sorted names of a directory, in ascending order.
func IDs(names []string) (ids []uint64) {
	for _, name := range names {
		var id uint64
		if digits, ok := strings.CutPrefix(name, baseFileName+"."); ok {
			if _, err := fmt.Sscanf(digits, "%16x", &id); err == nil && slices.Contains(fileNames(id), name) {
				ids = append(ids, id)
			}
		}
	}
	return slices.Compact(ids)
}

// Remove durably removes a journal, of which no log may be a member.
func Remove(fsys vfs.FS, dir string, id uint64) error {
	for _, name := range fileNames(id) {
		if err := ignoreNotExist(fsys.Remove(filepath.Join(dir, name))); err != nil {
			return err
		}
	}
	return vfs.SyncDir(fsys, dir)
}

// FS is a file system that also connects logs to journals. Package log recognizes it.
type FS struct {
	vfs.FS
	Journal *Journal // the journal that an opened log uses; may be nil
	Cache   *Cache   // of the journals of earlier processes; may be nil

	// OnPreview, if set, receives the result for a member that is read without a replay.
	OnPreview func(Result)
}

// Unwrap returns fsys if it is an [FS], and otherwise an FS without a journal or a cache.
func Unwrap(fsys vfs.FS) FS {
	if f, ok := fsys.(FS); ok {
		return f
	}
	return FS{FS: fsys}
}

// A Cache lets many logs be replayed or previewed while each journal is read only once. The journals
// must not change meanwhile. A Cache is safe for concurrent use.
type Cache struct {
	mu       chanMutex
	contents map[string]*contents // by the path of the state file
}

// NewCache returns an empty cache.
func NewCache() *Cache { return &Cache{make(chanMutex, 1), make(map[string]*contents)} }

// Needed reports whether a log has asked for the journal with the given ID in dir.
func (c *Cache) Needed(dir string, id uint64) bool {
	c.mu.lock()
	defer c.mu.unlock()
	_, asked := c.contents[filepath.Join(dir, stateFileName(id))]
	return asked
}

// contentsFor reads a journal in the parent of a log's directory.
func (f FS) contentsFor(logDir string, id uint64) (_ *contents, err error) {
	dir := filepath.Join(logDir, "..")
	if f.Cache == nil {
		return readContents(f.FS, dir, id)
	}
	f.Cache.mu.lock()
	defer f.Cache.mu.unlock()
	key := filepath.Join(dir, stateFileName(id))
	if f.Cache.contents[key] == nil {
		f.Cache.contents[key], err = readContents(f.FS, dir, id)
	}
	return f.Cache.contents[key], err
}
