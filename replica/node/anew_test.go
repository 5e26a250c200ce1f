package node

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// damageFixture is a cluster with one partition of many small segments, for tests that damage a
// replica. It counts the acknowledged records.
type damageFixture struct {
	*testCluster
	id           partition.ID
	ackedRecords int
}

func newDamageFixture(t *testing.T, minISR int) *damageFixture {
	w := &damageFixture{testCluster: newCluster(t, 3)}
	w.id = w.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: minISR, SegmentBytes: 4 << 10})
	w.waitISR(w.id, 3)
	w.produceBatches(40)
	return w
}

// produceBatches writes batches of three records with acks=all.
func (w *damageFixture) produceBatches(batches int) {
	w.t.Helper()
	for range batches {
		w.waitFor("a record acknowledged", func() bool {
			n := w.leader(w.id)
			return n != nil && n.Produce(w.t.Context(), acksAllRequest(w.id), newBatch(3, 200)).Code == partition.OK
		})
		w.ackedRecords += 3
	}
}

const replicaDir = "data/rides-0"

// segmentPath returns the path of the n-th segment of a broker's replica.
func (w *damageFixture) segmentPath(id partition.BrokerID, n int) string {
	names, err := w.brokers[id].disk.ReadDir(replicaDir)
	require.NoError(w.t, err)
	var segments []string
	for _, name := range names {
		if strings.HasSuffix(name, ".log") {
			segments = append(segments, filepath.Join(replicaDir, name))
		}
	}
	require.Greater(w.t, len(segments), n+1, "the segment must be sealed")
	return segments[n]
}

// corruptSegment flips a bit in the n-th segment of a broker's replica.
func (w *damageFixture) corruptSegment(id partition.BrokerID, n int) {
	require.NoError(w.t, w.brokers[id].disk.FlipBit(w.segmentPath(id, n), 100, 3))
}

// wipeDisk gives a stopped broker an empty disk.
func (w *damageFixture) wipeDisk(id partition.BrokerID) {
	w.brokers[id].disk = logtest.NewDisk(log.NewMemFS())
}

// filesWithSuffix returns the names in the directory of a broker's replica that end in suffix.
func (w *damageFixture) filesWithSuffix(id partition.BrokerID, suffix string) (found []string) {
	names, err := w.brokers[id].disk.ReadDir(replicaDir)
	if !errors.Is(err, fs.ErrNotExist) {
		require.NoError(w.t, err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			found = append(found, name)
		}
	}
	return found
}

// requireReplicasEqual waits until all three replicas are in sync, and checks that they are
// undamaged and hold identical batches.
func (w *damageFixture) requireReplicasEqual() {
	w.t.Helper()
	w.waitISR(w.id, 3)
	var want []byte
	for id := range partition.BrokerID(3) {
		r := w.node(id + 1).replica(w.id)
		require.NotNil(w.t, r)
		w.waitFor("all records", func() bool { return r.Log.Flushed() == w.leader(w.id).replica(w.id).Log.End() })
		require.GreaterOrEqual(w.t, int(r.Log.End()), w.ackedRecords, "broker %d lacks acknowledged records", id+1)
		report, err := log.Verify(w.brokers[id+1].disk, replicaDir)
		require.NoError(w.t, err)
		require.Empty(w.t, report.Damage, "broker %d", id+1)
		var got []byte
		for at := r.Log.Start(); at < r.Log.End(); {
			data, err := r.Log.Read(at, r.Log.End(), 1<<20)
			require.NoError(w.t, err)
			got = append(got, data...)
			_, end := lastBatchRange(w.t, data)
			at = end
		}
		if want == nil {
			want = got
		}
		require.Equal(w.t, want, got, "broker %d", id+1)
	}
	w.waitFor("all replicas to be intact", func() bool {
		for id := range partition.BrokerID(3) {
			r := w.node(id + 1).replica(w.id)
			if r.Behind.Load() || r.Health.Damage() != nil || len(w.filesWithSuffix(id+1, ".aside"))+len(w.filesWithSuffix(id+1, "damage")) > 0 {
				return false
			}
		}
		return true
	})
}

func lastBatchRange(t testing.TB, data []byte) (first, end log.Offset) {
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		require.NoError(t, err)
		first, end, data = b.First(), b.Next(), rest
	}
	return first, end
}

// follower returns a broker that is neither the partition's leader nor the controller.
func (w *damageFixture) follower() partition.BrokerID {
	for id := partition.BrokerID(3); ; id-- {
		if w.leader(w.id).self != id && w.quorum.leader != id {
			return id
		}
	}
}

// Each case damages one or more replicas in a different way, and then produces more records. All
// replicas must recover without intervention, and end up identical.
func TestDamagedReplicaIsRebuilt(t *testing.T) {
	for _, tt := range []struct {
		name string
		run  func(w *damageFixture)
	}{
		{"a follower, found when it is idle", func(w *damageFixture) { w.corruptSegment(w.follower(), 2) }},
		{"a follower, found after a restart", func(w *damageFixture) {
			id := w.follower()
			w.kill(id)
			w.corruptSegment(id, 2)
			w.start(id)
		}},
		{"a follower, found when it opens", func(w *damageFixture) {
			id := w.follower()
			w.kill(id)
			w.corruptSegment(id, len(w.filesWithSuffix(id, ".log"))-2)
			require.NoError(w.t, w.brokers[id].disk.FlipBit(filepath.Join(replicaDir, "flushed"), 20, 1))
			require.NoError(w.t, w.brokers[id].disk.FlipBit(filepath.Join(replicaDir, "flushed"), 532, 1))
			w.start(id)
		}},
		{"a follower after a clean shutdown", func(w *damageFixture) {
			id := w.follower()
			require.NoError(w.t, w.stop(id))
			w.corruptSegment(id, 0)
			w.start(id)
		}},
		{"the leader, found when it is idle", func(w *damageFixture) { w.corruptSegment(w.leader(w.id).self, 2) }},
		{"the leader, found by a restart", func(w *damageFixture) {
			id := w.leader(w.id).self
			w.quorum.setLeader(id%3 + 1)
			w.kill(id)
			w.corruptSegment(id, 2)
			w.start(id)
		}},
		{"a corrupt label", func(w *damageFixture) {
			id := w.follower()
			w.kill(id)
			require.NoError(w.t, w.brokers[id].disk.FlipBit(filepath.Join(replicaDir, "partition"), 30, 1))
			w.start(id)
		}},
		{"a directory that is gone", func(w *damageFixture) {
			id := w.follower()
			w.kill(id)
			require.NoError(w.t, emptyDir(w.brokers[id].disk, replicaDir, ""))
			require.NoError(w.t, w.brokers[id].disk.Remove(replicaDir))
			w.start(id)
		}},
		{"the directory of a leader is gone", func(w *damageFixture) {
			id := w.leader(w.id).self
			w.quorum.setLeader(id%3 + 1)
			w.kill(id)
			require.NoError(w.t, emptyDir(w.brokers[id].disk, replicaDir, ""))
			require.NoError(w.t, w.brokers[id].disk.Remove(replicaDir))
			w.start(id)
		}},
		{"a disk that was replaced", func(w *damageFixture) {
			id := w.follower()
			w.kill(id)
			w.wipeDisk(id)
			w.start(id)
		}},
		{"two disks replaced at once", func(w *damageFixture) {
			one := w.leader(w.id).self
			w.quorum.setLeader(one)
			for id := range partition.BrokerID(3) {
				if id+1 != one {
					w.kill(id + 1)
				}
			}
			for id := range partition.BrokerID(3) {
				if id+1 != one {
					w.wipeDisk(id + 1)
					w.start(id + 1)
				}
			}
		}},
		{"two disks replaced, and the leader dies before they catch up", func(w *damageFixture) {
			one := w.leader(w.id).self
			w.quorum.setLeader(one)
			w.net.Lose(func(_, _ transport.Addr, f transport.Frame) bool { return f.Kind == transport.Kind(KindFetch) })
			for id := range partition.BrokerID(3) {
				if id+1 != one {
					w.kill(id + 1)
					w.wipeDisk(id + 1)
					w.start(id + 1)
					w.waitUnfenced(id + 1)
				}
			}
			w.quorum.setLeader(one%3 + 1)
			w.kill(one)
			w.net.Lose(nil)
			time.Sleep(10 * time.Second)
			st, _ := w.node(w.quorum.leader).State(w.id)
			require.True(w.t, w.leader(w.id) == nil, "neither has the acknowledged records: %+v", st)
			w.start(one)
		}},
		{"a sector that cannot be read", func(w *damageFixture) {
			id := w.leader(w.id).self
			old := w.node(id).replica(w.id)
			end := w.brokers[id].disk.Inject(logtest.Fault{Op: logtest.Read, Name: filepath.Base(w.segmentPath(id, 2)), Every: 1, Err: syscall.EIO})
			w.waitFor("a rebuilt replica", func() bool { return w.node(id).replica(w.id) != old })
			end()
		}},
		{"a follower and the leader", func(w *damageFixture) {
			id := w.follower()
			w.corruptSegment(id, 2)
			w.corruptSegment(w.leader(w.id).self, 4)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newDamageFixture(t, 2)
				tt.run(w)
				w.produceBatches(5)
				time.Sleep(2 * scrubDelay)
				w.requireReplicasEqual()
				require.Equal(t, w.ackedRecords, int(w.leader(w.id).replica(w.id).Log.End()), "no duplicate records")
			})
		})
	}
}
