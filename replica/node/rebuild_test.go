package node

import (
	"errors"
	"io/fs"
	"math/rand"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// damageFixture is a cluster with one partition of many small segments, for tests that damage a
// replica. It counts the acknowledged records.
type damageFixture struct {
	*testCluster
	partitionID  partition.ID
	ackedRecords int
}

func newDamageFixture(t *testing.T, minISR int) *damageFixture {
	w := &damageFixture{testCluster: newCluster(t, 3)}
	w.partitionID = w.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: minISR, SegmentBytes: 4 << 10})
	w.waitForISRSize(w.partitionID, 3)
	w.produceBatches(40)
	return w
}

// produceBatches writes batches of three records with acks=all.
func (w *damageFixture) produceBatches(batches int) {
	w.t.Helper()
	for range batches {
		w.waitFor("a record acknowledged", func() bool {
			n := w.leaderNode(w.partitionID)
			return n != nil && n.Produce(w.t.Context(), acksAllRequest(w.partitionID), newBatch(3, 200)).Code == partition.OK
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
	w.waitForISRSize(w.partitionID, 3)
	var want []byte
	for id := range partition.BrokerID(3) {
		r := w.node(id + 1).replica(w.partitionID)
		require.NotNil(w.t, r)
		w.waitFor("all records", func() bool { return r.Log.Flushed() == w.leaderNode(w.partitionID).replica(w.partitionID).Log.End() })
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
			r := w.node(id + 1).replica(w.partitionID)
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
		if w.leaderNode(w.partitionID).self != id && w.quorum.leader != id {
			return id
		}
	}
}

// Each case damages one or more replicas in a different way, and then produces more records. All
// replicas must recover without intervention, and end up identical.
func TestDamagedReplicaIsRebuilt(t *testing.T) {
	sample.Heavy(t)
	for _, tt := range []struct {
		name string
		run  func(w *damageFixture)
	}{
		{"a follower, found when it is idle", func(w *damageFixture) { w.corruptSegment(w.follower(), 2) }},
		{"a follower, found after a restart", func(w *damageFixture) {
			id := w.follower()
			w.killBroker(id)
			w.corruptSegment(id, 2)
			w.startBroker(id)
		}},
		{"a follower, found when it opens", func(w *damageFixture) {
			id := w.follower()
			w.killBroker(id)
			w.corruptSegment(id, len(w.filesWithSuffix(id, ".log"))-2)
			require.NoError(w.t, w.brokers[id].disk.FlipBit(filepath.Join(replicaDir, "flushed"), 20, 1))
			require.NoError(w.t, w.brokers[id].disk.FlipBit(filepath.Join(replicaDir, "flushed"), 532, 1))
			w.startBroker(id)
		}},
		{"a follower after a clean shutdown", func(w *damageFixture) {
			id := w.follower()
			require.NoError(w.t, w.stopBroker(id))
			w.corruptSegment(id, 0)
			w.startBroker(id)
		}},
		{"the leader, found when it is idle", func(w *damageFixture) { w.corruptSegment(w.leaderNode(w.partitionID).self, 2) }},
		{"the leader, found by a restart", func(w *damageFixture) {
			id := w.leaderNode(w.partitionID).self
			w.quorum.setLeader(id%3 + 1)
			w.killBroker(id)
			w.corruptSegment(id, 2)
			w.startBroker(id)
		}},
		{"a corrupt label", func(w *damageFixture) {
			id := w.follower()
			w.killBroker(id)
			require.NoError(w.t, w.brokers[id].disk.FlipBit(filepath.Join(replicaDir, "partition"), 30, 1))
			w.startBroker(id)
		}},
		{"a directory that is gone", func(w *damageFixture) {
			id := w.follower()
			w.killBroker(id)
			require.NoError(w.t, removeDirContentsExcept(w.brokers[id].disk, replicaDir, ""))
			require.NoError(w.t, w.brokers[id].disk.Remove(replicaDir))
			w.startBroker(id)
		}},
		{"the directory of a leader is gone", func(w *damageFixture) {
			id := w.leaderNode(w.partitionID).self
			w.quorum.setLeader(id%3 + 1)
			w.killBroker(id)
			require.NoError(w.t, removeDirContentsExcept(w.brokers[id].disk, replicaDir, ""))
			require.NoError(w.t, w.brokers[id].disk.Remove(replicaDir))
			w.startBroker(id)
		}},
		{"a disk that was replaced", func(w *damageFixture) {
			id := w.follower()
			w.killBroker(id)
			w.wipeDisk(id)
			w.startBroker(id)
		}},
		{"two disks replaced at once", func(w *damageFixture) {
			one := w.leaderNode(w.partitionID).self
			w.quorum.setLeader(one)
			for id := range partition.BrokerID(3) {
				if id+1 != one {
					w.killBroker(id + 1)
				}
			}
			for id := range partition.BrokerID(3) {
				if id+1 != one {
					w.wipeDisk(id + 1)
					w.startBroker(id + 1)
				}
			}
		}},
		{"two disks replaced, and the leader dies before they catch up", func(w *damageFixture) {
			one := w.leaderNode(w.partitionID).self
			w.quorum.setLeader(one)
			w.net.Lose(func(_, _ transport.Addr, f transport.Frame) bool { return f.Kind == transport.Kind(KindFetch) })
			for id := range partition.BrokerID(3) {
				if id+1 != one {
					w.killBroker(id + 1)
					w.wipeDisk(id + 1)
					w.startBroker(id + 1)
					w.waitUnfenced(id + 1)
				}
			}
			w.quorum.setLeader(one%3 + 1)
			w.killBroker(one)
			w.net.Lose(nil)
			time.Sleep(10 * time.Second)
			st, _ := w.node(w.quorum.leader).State(w.partitionID)
			require.True(w.t, w.leaderNode(w.partitionID) == nil, "neither has the acknowledged records: %+v", st)
			w.startBroker(one)
		}},
		{"a sector that cannot be read", func(w *damageFixture) {
			id := w.leaderNode(w.partitionID).self
			old := w.node(id).replica(w.partitionID)
			end := w.brokers[id].disk.Inject(logtest.Fault{Op: logtest.Read, Name: filepath.Base(w.segmentPath(id, 2)), Every: 1, Err: syscall.EIO})
			w.waitFor("a rebuilt replica", func() bool { return w.node(id).replica(w.partitionID) != old })
			end()
		}},
		{"a follower and the leader", func(w *damageFixture) {
			id := w.follower()
			w.corruptSegment(id, 2)
			w.corruptSegment(w.leaderNode(w.partitionID).self, 4)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newDamageFixture(t, 2)
				tt.run(w)
				w.produceBatches(5)
				time.Sleep(2 * firstScrubDelay)
				w.requireReplicasEqual()
				require.Equal(t, w.ackedRecords, int(w.leaderNode(w.partitionID).replica(w.partitionID).Log.End()), "no duplicate records")
			})
		})
	}
}

// A consumer that hits damage never receives corrupt bytes. The leader resigns, and the consumer
// continues at the new leader.
func TestReadOfDamagedSegmentMovesLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		old := w.leaderNode(w.partitionID).self
		w.killBroker(old) // the restart empties its cache
		w.quorum.setLeader(old%3 + 1)
		w.corruptSegment(old, 1)
		w.startBroker(old)
		begun := time.Now()
		w.waitForISRSize(w.partitionID, 3)
		resp := w.node(w.quorum.leader).HandleChange(t.Context(), partition.TransferRequest{ID: w.partitionID, To: old})
		require.Equal(t, partition.OK, resp.Code)
		w.waitFor("the transfer", func() bool { n := w.leaderNode(w.partitionID); return n != nil && n.self == old })

		var from log.Offset
		var refused partition.Code
		w.waitFor("all records", func() bool {
			n := w.leaderNode(w.partitionID)
			if n == nil {
				return false
			}
			resp, data := n.HandleRead(t.Context(), partition.ReadRequest{MaxBytes: 2000, MinBytes: 1, Partitions: []partition.ReadPartition{
				{ID: w.partitionID, Epoch: log.NoEpoch, From: from, MaxBytes: 2000}}})
			if code := resp.Partitions[0].Code; code != partition.OK {
				require.True(t, code.Retriable(), code)
				refused = code
				return false
			}
			if len(data[0]) > 0 {
				for rest := data[0]; len(rest) > 0; {
					var b log.Batch
					var err error
					b, rest, err = log.SplitBatch(rest)
					require.NoError(t, err)
					require.NoError(t, b.Check())
					require.LessOrEqual(t, b.First(), from)
					from = b.Next()
				}
			}
			return int(from) == w.ackedRecords
		})
		require.NotZero(t, refused)
		require.Less(t, time.Since(begun), firstScrubDelay, "the read found the damage before the scrubber")
		require.NotEqual(t, old, w.leaderNode(w.partitionID).self)
		w.requireReplicasEqual()
	})
}

// A damaged replica that holds the only copy of some records is never discarded. It stays in
// service and reports the damage until another replica has caught up and takes over.
func TestLastInSyncReplicaIsNotDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 1)
		one := w.leaderNode(w.partitionID).self
		w.quorum.setLeader(one)
		others := make([]partition.BrokerID, 0, 2)
		for id := range partition.BrokerID(3) {
			if id+1 != one {
				others = append(others, id+1)
				w.killBroker(id + 1)
			}
		}
		w.waitForISRSize(w.partitionID, 1)
		w.produceBatches(5)
		before := len(w.filesWithSuffix(one, ".log"))
		w.corruptSegment(one, 2)
		time.Sleep(2 * firstScrubDelay)
		n := w.node(one)
		require.NotNil(t, n.replica(w.partitionID).Health.Damage())
		require.Equal(t, one, w.leaderNode(w.partitionID).self)
		require.Len(t, w.filesWithSuffix(one, ".log"), before)
		require.Empty(t, w.filesWithSuffix(one, ".aside"))
		require.Contains(t, n.HandleInfo(t.Context(), partition.InfoRequest{ID: w.partitionID}).Damage, filepath.Base(w.segmentPath(one, 2)))
		w.produceBatches(5) // it still accepts new records

		require.NoError(t, w.stopBroker(one)) // the damage is remembered across a restart
		w.startBroker(one)
		w.waitUnfenced(one)
		w.waitFor("the same leader", func() bool { return w.leaderNode(w.partitionID) != nil })
		require.NotEmpty(t, n.describeReplicaDamage(w.partitionID))
		require.NotEmpty(t, w.node(one).describeReplicaDamage(w.partitionID))

		w.startBroker(others[0]) // it lacks only the latest records, which are intact
		w.waitFor("another leader", func() bool { n := w.leaderNode(w.partitionID); return n != nil && n.self == others[0] })
		w.startBroker(others[1])
		w.requireReplicasEqual()
	})
}

// If the last complete replica cannot be opened, the partition stays offline until an operator
// elects a leader.
func TestPartitionStaysOfflineIfLastReplicaCannotOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 1)
		one := w.leaderNode(w.partitionID).self
		other := one%3 + 1
		w.quorum.setLeader(other)
		w.killBroker(6 - one - other)
		w.dropFetchesBetween(other, one)
		w.produceBatches(5) // other misses these records
		w.waitForISRSize(w.partitionID, 1)
		w.killBroker(one)
		w.stopDroppingFetches()
		w.corruptSegment(one, len(w.filesWithSuffix(one, ".log"))-2)
		for _, at := range []int64{20, 532} {
			require.NoError(t, w.brokers[one].disk.FlipBit(filepath.Join(replicaDir, "flushed"), at, 1))
		}
		before := len(w.filesWithSuffix(one, ".log"))
		w.startBroker(one)
		w.waitUnfenced(one)
		time.Sleep(5 * time.Second)
		require.True(t, w.leaderNode(w.partitionID) == nil)
		require.Len(t, w.filesWithSuffix(one, ".log"), before)
		require.Empty(t, w.filesWithSuffix(one, ".aside"))
		st, _ := w.node(other).State(w.partitionID)
		require.Equal(t, []partition.BrokerID{one}, st.LastKnownELR)
		require.Contains(t, w.node(one).HandleInfo(t.Context(), partition.InfoRequest{ID: w.partitionID}).Damage, "flushed")

		resp := w.node(other).HandleChange(t.Context(), partition.ElectRequest{ID: w.partitionID})
		require.Equal(t, partition.OK, resp.Code, resp.Text)
		w.waitFor("the elected leader", func() bool { n := w.leaderNode(w.partitionID); return n != nil && n.self == other })
		w.waitForISRSize(w.partitionID, 2)
		require.Empty(t, w.node(one).describeReplicaDamage(w.partitionID))
	})
}

// dropFetchesBetween drops all fetches between two brokers.
func (w *damageFixture) dropFetchesBetween(a, b partition.BrokerID) {
	w.net.Lose(func(from, to transport.Addr, f transport.Frame) bool {
		between := string(from) == brokerAddr(a) && string(to) == brokerAddr(b) || string(from) == brokerAddr(b) && string(to) == brokerAddr(a)
		return between && f.Kind == transport.Kind(KindFetch)
	})
}

func (w *damageFixture) stopDroppingFetches() { w.net.Lose(nil) }

// According to the metadata, a replica whose directory has disappeared is still complete. It must
// not be elected, so the partition waits for the other replicas.
func TestReplicaWithMissingDirectoryIsNotElected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		for id := range partition.BrokerID(3) {
			w.killBroker(id + 1)
		}
		require.NoError(t, removeDirContentsExcept(w.brokers[1].disk, replicaDir, ""))
		require.NoError(t, w.brokers[1].disk.Remove(replicaDir))
		w.startBroker(1) // it runs the controller, and is the first replica
		w.waitUnfenced(1)
		time.Sleep(5 * time.Second)
		require.True(t, w.leaderNode(w.partitionID) == nil)
		if r := w.node(1).replica(w.partitionID); r == nil || !r.Behind.Load() {
			// Without a leader the replica could not be rebuilt, so it is marked as damaged.
			require.Contains(t, w.node(1).describeReplicaDamage(w.partitionID), "rides-0 is gone")
		}
		w.startBroker(2)
		w.startBroker(3)
		w.requireReplicasEqual()
	})
}

// A replica in the ISR is not touched until its removal from the ISR is committed. Until then the
// leader may fail, and the replica must be able to take over.
func TestReplicaIsNotDiscardedBeforeLeavingISR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &damageFixture{testCluster: newCluster(t, 3)}
		w.partitionID = w.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1, SegmentBytes: 4 << 10})
		w.waitForISRSize(w.partitionID, 2)
		w.produceBatches(40)
		st, _ := w.node(1).State(w.partitionID)
		leader, follower := st.Leader, st.ISR[0]
		if follower == leader {
			follower = st.ISR[1]
		}
		w.quorum.setLeader(6 - leader - follower) // this broker has no replica
		w.net.Lose(func(_, _ transport.Addr, f transport.Frame) bool { return f.Kind == transport.Kind(KindDiscard) })
		w.corruptSegment(follower, 2)
		time.Sleep(2 * firstScrubDelay)
		require.NotNil(t, w.node(follower).replica(w.partitionID).Health.Damage())
		require.NotEmpty(t, w.filesWithSuffix(follower, "damage"))
		require.Empty(t, w.filesWithSuffix(follower, ".aside"))

		w.net.Detach(transport.Addr(brokerAddr(leader)))
		require.NoError(t, w.brokers[leader].disk.PowerFail(nil))
		w.killBroker(leader)
		w.waitFor("the follower to lead", func() bool { n := w.leaderNode(w.partitionID); return n != nil && n.self == follower })
		require.Equal(t, w.ackedRecords, int(w.node(follower).replica(w.partitionID).HighWatermark()))
		w.produceBatches(5)
		w.net.Lose(nil)
		w.startBroker(leader)
		w.waitFor("the old leader to lead again", func() bool { n := w.leaderNode(w.partitionID); return n != nil && n.self == leader })
		w.waitForISRSize(w.partitionID, 2)
		time.Sleep(2 * firstScrubDelay)
		w.waitForISRSize(w.partitionID, 2)
		for _, id := range st.ISR {
			require.Equal(t, w.ackedRecords, int(w.node(id).replica(w.partitionID).Log.End()))
			report, err := log.Verify(w.brokers[id].disk, replicaDir)
			require.NoError(t, err)
			require.Empty(t, report.Damage, "broker %d", id)
		}
	})
}

// An unclean election may choose a replica that is being rebuilt, and that has been told of removed
// tombstones beyond its log end. New tombstones that it writes at those offsets must not count as
// removed.
func TestNewLeaderDoesNotTreatNewTombstonesAsAlreadyRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		leader := w.leaderNode(w.partitionID).self
		w.quorum.setLeader(w.follower())
		end := w.leaderNode(w.partitionID).replica(w.partitionID).Log.End()
		for id := range partition.BrokerID(3) {
			if r := w.node(id + 1).replica(w.partitionID); id+1 != leader {
				w.waitFor("all records", func() bool { return r.Log.End() == end })
				require.NoError(t, r.Log.NoteRemoved(end+100))
			}
		}
		w.killBroker(leader)
		w.waitFor("another leader", func() bool { return w.leaderNode(w.partitionID) != nil && w.leaderNode(w.partitionID).self != leader })
		require.Equal(t, end, w.leaderNode(w.partitionID).replica(w.partitionID).Log.RemovedBelow())
	})
}

// A follower that has stopped fetching, because it must discard its log, may leave the ISR before
// it notifies the controller. It then resumes fetching, and rejoins without a new leader epoch.
func TestFollowerThatStoppedFetchingRejoinsISRInSameEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		leader, id := w.leaderNode(w.partitionID).self, w.follower()
		w.quorum.setLeader(leader)
		w.dropFetchesBetween(id, leader)
		w.produceBatches(1)
		w.waitForISRSize(w.partitionID, 2)
		w.waitFor("the follower to see the shrunken ISR", func() bool {
			st, _ := w.node(id).State(w.partitionID)
			return len(st.ISR) == 2
		})
		r := w.node(id).replica(w.partitionID)
		r.Halted.Store(true)
		before, _ := w.node(leader).State(w.partitionID)
		w.node(id).markAllDirty()
		w.waitFor("the follower to resume fetching", func() bool { return !r.Halted.Load() })
		w.stopDroppingFetches()
		w.waitForISRSize(w.partitionID, 3)
		time.Sleep(5 * time.Second)
		after, _ := w.node(leader).State(w.partitionID)
		require.Equal(t, before.Epoch, after.Epoch)
		require.Len(t, after.ISR, 3)
	})
}

// The broker crashes at each disk call while a replica is rebuilt, with and without losing its
// unsynced data. After a restart the rebuild must complete.
func TestRebuildResumesAfterCrash(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	last := 0
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		id := w.follower()
		before := w.brokers[id].disk.Mutations()
		w.corruptSegment(id, 2)
		time.Sleep(2 * firstScrubDelay)
		w.requireReplicasEqual()
		last = w.brokers[id].disk.Mutations() - before
	})
	require.Greater(t, last, 50)
	for n := 1; n <= last; n += 20 / sample.Of(20) {
		for _, powerFailure := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) { crashDuringRebuild(t, n, powerFailure) })
			require.False(t, t.Failed(), "power cut %t, at call %d of %d", powerFailure, n, last)
		}
	}
}

func crashDuringRebuild(t *testing.T, n int, powerFailure bool) {
	w := newDamageFixture(t, 2)
	id := w.follower()
	disk := w.brokers[id].disk
	w.corruptSegment(id, 2)
	before := disk.Mutations()
	disk.Crash(n)
	for range 300 {
		time.Sleep(100 * time.Millisecond)
		if w.node(id).ctx.Err() != nil {
			break
		}
	}
	// The broker may still be running if it can tolerate the failed call.
	if disk.Mutations()-before < n {
		disk.Revive() // this run needed fewer calls
		w.requireReplicasEqual()
		return
	}
	if powerFailure {
		w.net.Detach(transport.Addr(brokerAddr(id)))
		require.NoError(t, disk.PowerFail(rand.New(rand.NewSource(int64(n)))))
	}
	w.killBroker(id)
	w.produceBatches(2)
	w.startBroker(id)
	time.Sleep(2 * firstScrubDelay)
	w.requireReplicasEqual()
}

// An outdated replica is discarded completely, wherever its broker crashes in the process.
func TestOutdatedReplicaIsDiscardedDespiteCrash(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for n, crashed := 1, true; crashed && n <= 60; n += 5 / sample.Of(5) {
		for _, powerFailure := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) { crashed = crashWhileDiscardingOutdatedReplica(t, n, powerFailure) })
			require.False(t, t.Failed(), "power cut %t, at call %d", powerFailure, n)
		}
	}
}

// crashWhileDiscardingOutdatedReplica makes the topic compacted and simulates a lossy election,
// which outdates the followers. One follower crashes at its n-th disk call. It reports whether the
// crash occurred.
func crashWhileDiscardingOutdatedReplica(t *testing.T, n int, powerFailure bool) bool {
	w := newDamageFixture(t, 2)
	id := w.follower()
	disk := w.brokers[id].disk
	require.NoError(t, w.node(id).replica(w.partitionID).Log.NoteRemoved(1<<20)) // identifies the old replica
	topic, _ := w.node(id).TopicByID(w.partitionID.Topic)
	compact, lossy := topic.Config, *topic.Partitions[0]
	compact.Compact = true
	lossy.Epoch++
	lossy.PartitionEpoch++
	lossy.LossyEpoch, lossy.ISR = lossy.Epoch, []partition.BrokerID{lossy.Leader}
	begun := disk.Mutations()
	disk.Crash(n)
	w.quorum.propose(partition.EncodeRecords([]partition.Record{
		partition.ChangeTopic{Topic: w.partitionID.Topic, Expect: topic.Config, Config: compact},
		partition.ChangePartition{ID: w.partitionID, State: lossy},
	}))
	time.Sleep(10 * time.Second)
	crashed := disk.Mutations()-begun >= n
	if crashed {
		if powerFailure {
			w.net.Detach(transport.Addr(brokerAddr(id)))
			require.NoError(t, disk.PowerFail(rand.New(rand.NewSource(int64(n)))))
		}
		w.killBroker(id)
		w.startBroker(id)
	}
	w.waitForISRSize(w.partitionID, 3)
	require.Less(t, w.node(id).replica(w.partitionID).Log.RemovedBelow(), log.Offset(1))
	return crashed
}

// Another program may have used up even the broker's reserved space. A rebuilt replica that has
// caught up then updates its label later, and stays out of the ISR until it has.
func TestRebuiltReplicaRetriesMetadataFileWriteOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 2)
		id := w.follower()
		old := w.node(id).replica(w.partitionID)
		// The first label write marks the replica as behind, and the second as caught up.
		end := w.brokers[id].disk.Inject(logtest.Fault{Op: logtest.Create, Name: "partition" + "*", Nth: 2, Every: 1, Err: syscall.ENOSPC})
		w.corruptSegment(id, 2)
		w.waitFor("a rebuilt replica", func() bool { r := w.node(id).replica(w.partitionID); return r != nil && r != old })
		time.Sleep(5 * time.Second)
		require.NoError(t, w.node(id).ctx.Err())
		require.True(t, w.node(id).replica(w.partitionID).Behind.Load())
		st, _ := w.node(id).State(w.partitionID)
		require.NotContains(t, st.ISR, id)
		require.NotEmpty(t, w.filesWithSuffix(id, ".aside"))
		end()
		w.waitForISRSize(w.partitionID, 3)
		w.requireReplicasEqual()
	})
}

// The damage file is written as soon as there is free space.
func TestCorruptionMarkerIsWrittenOnceDiskSpaceIsFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newDamageFixture(t, 1)
		id := w.leaderNode(w.partitionID).self
		for other := range w.brokers {
			if other != id {
				w.quorum.setLeader(id)
				w.killBroker(other) // prevents a rebuild
			}
		}
		w.waitForISRSize(w.partitionID, 1)
		end := w.brokers[id].disk.Inject(logtest.Fault{Op: logtest.Create, Name: "damage" + "*", Every: 1, Err: syscall.ENOSPC})
		w.corruptSegment(id, 2)
		w.waitFor("the damage", func() bool { return w.node(id).describeReplicaDamage(w.partitionID) != "" })
		time.Sleep(5 * time.Second)
		require.Empty(t, w.filesWithSuffix(id, "damage"))
		end()
		time.Sleep(5 * time.Second)
		require.Equal(t, []string{"damage"}, w.filesWithSuffix(id, "damage"))
	})
}

// A scrub pass reads each segment once, so a successful pass must not clear damage that was found
// meanwhile in a part that it had already read. Only the next pass can.
func TestLogScrubDoesNotClearCorruptionFoundConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &damageFixture{testCluster: newCluster(t, 1)}
		w.partitionID = w.createTopic(partition.TopicConfig{Name: "rides", SegmentBytes: 4 << 10})
		w.produceBatches(80)
		require.NoError(t, w.stopBroker(1)) // the restart empties its cache
		w.startBroker(1)
		w.waitFor("its leader", func() bool { return w.leaderNode(w.partitionID) != nil })
		r := w.node(1).replica(w.partitionID)
		time.Sleep(firstScrubDelay + 100*time.Millisecond) // in the middle of the pass
		w.corruptSegment(1, 0)
		resp, _ := w.node(1).HandleRead(t.Context(), partition.ReadRequest{MaxBytes: 2000, Partitions: []partition.ReadPartition{
			{ID: w.partitionID, Epoch: log.NoEpoch, MaxBytes: 2000}}})
		require.Equal(t, partition.CorruptBatch, resp.Partitions[0].Code)
		time.Sleep(firstScrubDelay)
		require.NotNil(t, r.Health.Damage())

		w.corruptSegment(1, 0) // restores the bit, as if the read error had been transient
		scrubber := logScrubber{logMaintainer: w.node(1).newLogMaintainer()}
		scrubber.runPass()
		w.waitFor("the damage to be cleared", func() bool { return r.Health.Damage() == nil })
	})
}
