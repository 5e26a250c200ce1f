package quorum

import (
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
)

func TestAgeSurvivesRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, founded := newTestCluster(t, 3), time.Now()
		for range 3 {
			m.start(1, 2, 3)
			m.awaitLeader(1, 2, 3)
			for id := range m.nodes {
				require.InDelta(t, time.Since(founded), m.quorum(id).Age(), float64(time.Second))
			}
			m.stopAll(1, 2, 3)
			time.Sleep(time.Hour)
		}
	})
}

// The directory then looks like one of an earlier release.
func TestAgeIsUnknownAfterRestartIfItWasNotSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, disk := newTestCluster(t, 1), logtest.NewDisk(log.NewMemFS())
		m.nodes[1].fs = disk
		disk.Inject(logtest.Fault{Op: logtest.Create, Name: foundingTimeFileName + "*", Err: syscall.ENOSPC})
		for _, known := range []bool{true, false, false} {
			m.start(1)
			m.awaitLeader(1)
			require.Equal(t, known, m.quorum(1).Age() >= 0)
			m.stopAll(1)
		}
	})
}

// The stored file is that of cluster 01000000..., founded at the Unix time 1e9.
func TestStoredFoundingTimeIsReadOnlyForItsCluster(t *testing.T) {
	dir, err := filepath.Abs("testdata/version-22")
	require.NoError(t, err)
	s := storage{fs: log.OS(), dir: dir}
	s.state.Cluster = partition.UUID{1}
	require.Equal(t, time.Unix(1e9, 0), s.readFoundingTime())
	s.state.Cluster = partition.UUID{2}
	require.Zero(t, s.readFoundingTime())
}
