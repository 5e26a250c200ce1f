// Package statetest lets tests of state run without the index by key, as they would on Apache Kafka.
package statetest

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"io/fs"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
)

// unindexedBroker is the directory of a new cluster with one broker, from the start of a synctest bubble. It
// gives the cluster a known ID, so that the other clusters of the process keep their index.
//
//go:embed testdata/level-12.zip
var unindexedBroker []byte

// WriteUnindexedBroker writes the directory of broker 1 at "broker-1", without topics. Its clients do not
// use the index.
func WriteUnindexedBroker(t testing.TB, disk log.FS, dir string) {
	archive, err := zip.NewReader(bytes.NewReader(unindexedBroker), int64(len(unindexedBroker)))
	require.NoError(t, err)
	quorumState, err := fs.ReadFile(archive, "__cluster/quorum-state") // has the cluster's ID
	require.NoError(t, err)
	testhook.KeyIndexHidden.Store(new(func(cluster [16]byte) bool {
		return bytes.Contains(quorumState, cluster[:])
	}))
	for _, file := range archive.File {
		content, err := fs.ReadFile(archive, file.Name)
		require.NoError(t, err)
		name := filepath.Join(dir, file.Name)
		require.NoError(t, disk.MkdirAll(filepath.Dir(name)))
		out, err := disk.Create(name)
		require.NoError(t, err)
		_, err = out.WriteAt(content, 0)
		require.NoError(t, err)
		require.NoError(t, out.Close())
	}
}

// UnindexedClusterDir returns a samsatest.Config.Dir with the broker of [WriteUnindexedBroker].
func UnindexedClusterDir(t testing.TB) string {
	dir := t.TempDir()
	WriteUnindexedBroker(t, log.OS(), filepath.Join(dir, "1"))
	return dir
}

// WithAndWithoutIndex runs a test in two synctest bubbles. dir is the samsatest.Config.Dir for one broker: first
// empty, for a new cluster, and then that of [UnindexedClusterDir].
func WithAndWithoutIndex(t *testing.T, test func(t *testing.T, dir string)) {
	t.Run("with index", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, "") })
	})
	t.Run("without index", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, UnindexedClusterDir(t)) })
	})
}
