package quorum

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire"
)

func TestOnlyInitialVotersAreFounders(t *testing.T) {
	r := newEngineSim(t, 1, 3)
	added := r.addObserver(3)
	r.brokers[1].disk.Inject(logtest.Fault{Op: logtest.Create, Name: foundedFileName + "*", Err: syscall.ENOSPC})
	r.startAll()
	r.awaitLeader(time.Minute)
	(&faultSim{engineSim: r}).changeVotersAndWait(Change{Add: added.member()})
	r.advanceTime(2 * maxRetryBackoff)
	for range 2 {
		for _, h := range r.brokers {
			require.Equal(t, h != added, h.engine.IsFounder(), "broker %d", h.cfg.Self)
			h.crash(true)
			h.start()
		}
	}
}

func TestFounderJoinsOnlyOnceBothFilesAreWritten(t *testing.T) {
	for _, name := range []string{foundedFileName, stateFileName} {
		r := newEngineSim(t, 1, 1)
		h := r.brokers[0]
		end := h.disk.Inject(logtest.Fault{Op: logtest.Create, Name: name + "*", Every: 1, Err: syscall.ENOSPC})
		r.startAll()
		r.advanceTime(2 * maxRetryBackoff)
		require.Equal(t, Forming, h.engine.Status().Role, name)
		require.False(t, h.engine.IsFounder(), name)
		end()
		require.True(t, r.awaitLeader(time.Minute).engine.IsFounder(), name)
	}
}

func TestFounderMustMatchClusterAndRelease(t *testing.T) {
	r := newEngineSim(t, 1, 1)
	r.startAll()
	h := r.awaitLeader(time.Minute)
	cluster := h.engine.Status().Cluster
	var earlierRelease wire.Writer
	earlierRelease.ID(cluster)
	earlierRelease.Int32(partition.NewestLevel - 1)
	for name, payload := range map[string][]byte{
		"earlier release":   earlierRelease.Bytes(),
		"before a recovery": encodeFounded(partition.UUID{1}),
		"empty":             nil,
	} {
		h.crash(false)
		require.NoError(t, log.WriteFile(h.disk, filepath.Join(h.cfg.Dir, foundedFileName), foundedMagic, foundedVersion, payload))
		h.start()
		require.False(t, h.engine.IsFounder(), name)
	}
}

// The stored file is that of cluster 01000000..., founded at level 12.
func TestStoredFoundedFileIsRead(t *testing.T) {
	dir, err := filepath.Abs("testdata/version-20")
	require.NoError(t, err)
	s := storage{fs: log.OS(), dir: dir}
	s.state.Cluster = partition.UUID{1}
	require.Equal(t, partition.NewestLevel == partition.LevelOfShareGroups, s.isFounder())
}
