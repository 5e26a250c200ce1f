package node

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/datadir"
)

// openDir opens the data directory of a stopped broker, and calls use with it.
func openDir(t testing.TB, fsys log.FS, self partition.BrokerID, use func(*datadir.Dir)) {
	t.Helper()
	d, err := datadir.Open(datadir.Config{
		FS: fsys, Path: "data", Self: self, Fresh: partition.UUID{byte(self)},
		Log:  func(partition.TopicConfig) log.Config { return log.Config{} },
		Tell: func(datadir.Event) {},
	})
	require.NoError(t, err)
	err = d.CloseLogs()
	use(d)
	require.NoError(t, errors.Join(err, d.Unlock()))
}

// takeCleanMark returns the broker epoch of the previous clean shutdown, and removes the marker.
func takeCleanMark(t testing.TB, fsys log.FS) (epoch partition.BrokerEpoch) {
	t.Helper()
	openDir(t, fsys, 1, func(d *datadir.Dir) { epoch = d.CleanEpoch() })
	return epoch
}

func writeCleanMark(t testing.TB, fsys log.FS, epoch partition.BrokerEpoch) {
	t.Helper()
	openDir(t, fsys, 1, func(d *datadir.Dir) { require.NoError(t, d.MarkClean(epoch)) })
}

func mustFind(n *Node, id partition.ID) datadir.Found {
	f, _ := n.dir.Found(id)
	return f
}

// emptyDir removes the contents of a directory, except for the entry named keep.
func emptyDir(fsys log.FS, dir, keep string) error {
	names, err := fsys.ReadDir(dir)
	for _, name := range names {
		if path := filepath.Join(dir, name); name != keep {
			err = errors.Join(err, fsys.Remove(path))
		}
	}
	return err
}
