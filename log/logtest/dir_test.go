package logtest_test

import (
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A file that was replaced by a rename can reappear until the directory is synced. After the sync
// it is deleted, also from the underlying FS.
func TestSyncDirDeletesReplacedFile(t *testing.T) {
	for _, synced := range []bool{false, true} {
		under := log.NewMemFS()
		d := logtest.NewDisk(under)
		require.NoError(t, d.MkdirAll("d"))
		require.NoError(t, d.SyncDir("."))
		require.NoError(t, createFile(t, d, "d/a", "old", true).Close())
		require.NoError(t, d.SyncDir("d"))
		require.NoError(t, createFile(t, d, "d/b", "new", true).Close())
		require.NoError(t, d.Rename("d/b", "d/a"))
		if synced {
			require.NoError(t, d.SyncDir("d"))
			require.Equal(t, []string{"new"}, sortedContents(t, under))
			require.NoError(t, d.PowerFail(nil))
			require.Equal(t, map[string]string{"a": "new"}, dirContents(t, d))
			continue
		}
		require.Equal(t, []string{"new", "old"}, sortedContents(t, under))
		require.NoError(t, d.PowerFail(nil))
		require.Equal(t, map[string]string{"a": "old"}, dirContents(t, d))
		require.Equal(t, []string{"old"}, sortedContents(t, under))
	}
}

// sortedContents returns the sorted contents of the files in directory "d", ignoring their names.
func sortedContents(t *testing.T, under log.FS) []string {
	return slices.Sorted(maps.Values(dirContents(t, under)))
}

// A dirModel is a reference model of a directory whose files are identified by their contents. It
// tracks the durable entries, the unsynced changes and the current entries.
type dirModel struct {
	durableEntries, currentEntries map[string]string
	unsyncedChanges                []modelDirChange
}

type modelDirChange struct{ removedName, addedName, file string }

func (r modelDirChange) apply(names map[string]string) {
	delete(names, r.removedName)
	if r.addedName != "" {
		names[r.addedName] = r.file
	}
}

func (n *dirModel) recordChange(r modelDirChange) {
	n.unsyncedChanges = append(n.unsyncedChanges, r)
	r.apply(n.currentEntries)
}

func (n *dirModel) sync(upTo int) {
	for _, r := range n.unsyncedChanges[:upTo] {
		r.apply(n.durableEntries)
	}
	n.unsyncedChanges = n.unsyncedChanges[upTo:]
}

// reachableFiles returns the files that have a name or could have one after a power failure.
func (n *dirModel) reachableFiles() []string {
	held := map[string]bool{}
	for _, names := range []map[string]string{n.durableEntries, n.currentEntries} {
		for _, file := range names {
			held[file] = true
		}
	}
	for _, r := range n.unsyncedChanges {
		if r.file != "" {
			held[r.file] = true
		}
	}
	return slices.Sorted(maps.Keys(held))
}

// applyRandomChange applies the same random create, remove or rename to the disk and to the model.
func (n *dirModel) applyRandomChange(t *testing.T, d *logtest.Disk, rng *rand.Rand, serial int) {
	name, to := fmt.Sprint(rng.Intn(4)), fmt.Sprint(rng.Intn(4))
	file := n.currentEntries[name]
	switch {
	case file == "":
		file = fmt.Sprint("file ", serial)
		require.NoError(t, createFile(t, d, "d/"+name, file, true).Close())
		n.recordChange(modelDirChange{"", name, file})
	case rng.Intn(2) == 0:
		require.NoError(t, d.Remove("d/"+name))
		n.recordChange(modelDirChange{name, "", ""})
	case name != to:
		require.NoError(t, d.Rename("d/"+name, "d/"+to))
		n.recordChange(modelDirChange{name, to, file})
	}
}

// After any sequence of creates, renames and removes, including some during a sync, the underlying
// FS holds exactly the files that are visible or that a power failure could restore.
func TestUnderlyingFSKeepsOnlyVisibleOrRestorableFiles(t *testing.T) {
	sample.Heavy(t)
	for seed := range int64(30) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewSource(seed))
			under := log.NewMemFS()
			require.NoError(t, under.MkdirAll("d"))
			require.NoError(t, createFile(t, under, "d/0", "file before", true).Close())
			d := logtest.NewDisk(under)
			d.Delay(time.Second)
			n := &dirModel{durableEntries: map[string]string{"0": "file before"}, currentEntries: map[string]string{"0": "file before"}}
			for i := range 300 {
				switch rng.Intn(12) {
				case 0:
					upTo, done := len(n.unsyncedChanges), make(chan error)
					go func() { done <- d.SyncDir("d") }()
					synctest.Wait()
					for j := range rng.Intn(4) {
						n.applyRandomChange(t, d, rng, 1000+4*i+j)
					}
					require.NoError(t, <-done)
					n.sync(upTo)
				case 1:
					share := rng.Intn(2)
					require.NoError(t, d.PowerFailKeeping(float64(share), nil))
					n.sync(share * len(n.unsyncedChanges))
					n.currentEntries, n.unsyncedChanges = maps.Clone(n.durableEntries), nil
				case 2:
					copied := log.NewMemFS()
					c, err := d.Clone("d", copied)
					require.NoError(t, err)
					d, under = c, copied
					d.Delay(time.Second)
				default:
					n.applyRandomChange(t, d, rng, i)
				}
				require.Equal(t, n.currentEntries, dirContents(t, d), "seed %d, step %d", seed, i)
				require.Equal(t, n.reachableFiles(), sortedContents(t, under), "seed %d, step %d", seed, i)
			}
		})
	}
}
