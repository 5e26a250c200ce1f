package node

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// nonSegmentFiles returns all files in a broker's directory except the segments.
func (w *damageFixture) nonSegmentFiles(id partition.BrokerID) (names []string) {
	for _, dir := range []string{"data", replicaDir} {
		list, err := w.brokers[id].disk.ReadDir(dir)
		require.NoError(w.t, err)
		for _, name := range list {
			name = filepath.Join(dir, name)
			if name != replicaDir && !strings.HasSuffix(name, ".log") {
				names = append(names, name)
			}
		}
	}
	return names
}

func (w *damageFixture) fileSize(id partition.BrokerID, name string) int64 {
	f, err := w.brokers[id].disk.Open(name)
	require.NoError(w.t, err)
	size, err := f.Size()
	require.NoError(w.t, err)
	require.NoError(w.t, f.Close())
	return size
}

// requireReadsMatchLeader checks that reading each batch from a broker's replica gives the same
// bytes as from the leader's.
func (w *damageFixture) requireReadsMatchLeader(id partition.BrokerID) {
	leaderLog, ownLog := w.leader(w.id).replica(w.id).Log, w.node(id).replica(w.id).Log
	require.Equal(w.t, leaderLog.Start(), ownLog.Start())
	require.Equal(w.t, leaderLog.End(), ownLog.End())
	for at := leaderLog.Start(); at < leaderLog.End(); at += 3 {
		want, err := leaderLog.Read(at, leaderLog.End(), 1)
		require.NoError(w.t, err)
		got, err := ownLog.Read(at, ownLog.End(), 1)
		require.NoError(w.t, err)
		require.Equal(w.t, log.Batch(want).First(), at)
		require.Equal(w.t, want, got)
	}
}

// Bits are flipped at several positions in each non-segment file of a stopped broker. Either the
// broker fails to start and names the file, or it rejoins the ISR with the same records as the
// others.
func TestBitFlipInNonSegmentFileIsRejectedOrRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		refused, passed := map[string]bool{}, map[string]bool{}
		down := map[bool]func(partition.BrokerID){
			false: w.kill,
			true:  func(id partition.BrokerID) { require.NoError(t, w.stop(id)) },
		}
		for _, clean := range []bool{true, false} {
			id := w.follower()
			down[clean](id)
			for _, name := range w.nonSegmentFiles(id) {
				positions := int64(5)
				if sample.Race {
					positions = 2
				}
				size := w.fileSize(id, name)
				for at := int64(0); at < size; at += max(size/positions, 1) {
					require.NoError(t, w.brokers[id].disk.FlipBit(name, at, uint(at)))
					n, err := Open(w.config(id))
					if err != nil {
						require.ErrorContains(t, err, filepath.Base(name))
						refused[filepath.Base(name)] = true
						require.NoError(t, w.brokers[id].disk.FlipBit(name, at, uint(at)))
						n, err = Open(w.config(id))
						require.NoError(t, err)
					} else {
						passed[filepath.Base(name)] = true
					}
					w.run(id, n)
					w.waitUnfenced(id)
					w.produceBatches(1)
					w.waitISR(w.id, 3)
					w.waitFor("the replica to catch up", func() bool {
						r := n.replica(w.id)
						return r != nil && r.Log.End() == log.Offset(w.ackedRecords) && !r.Behind.Load()
					})
					w.requireReadsMatchLeader(id)
					down[clean](id)
				}
			}
			w.start(id)
			w.waitUnfenced(id)
			w.waitISR(w.id, 3)
		}
		require.Equal(t, map[string]bool{"broker": true, "lives": true}, refused, "only the identity files cannot be recovered")
		require.Subset(t, passed, map[string]bool{"clean": true, "copies": true, "whole": true, "partition": true, "flushed": true})
	})
}
