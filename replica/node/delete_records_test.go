package node

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/transport"
)

// Followers delete the records that their leader has deleted, and confirm it, even if the partition
// is otherwise idle. There is no delay with either full or incremental fetches.
func TestRecordDeletionReachesAllReplicasPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 3, 4)
		n := c.leaderNode(ids[2])
		removed := func(before log.Offset) {
			begun := time.Now()
			resp := n.HandleDeleteBefore(t.Context(), partition.DeleteBeforeRequest{ID: ids[2], Before: before})
			require.Equal(t, partition.OK, resp.Code)
			require.Equal(t, before, resp.Start)
			for _, m := range c.brokers {
				require.Equal(t, before, m.node.replica(ids[2]).Log.Start())
			}
			require.Less(t, time.Since(begun), 10*time.Millisecond)
		}
		for range 6 {
			require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(ids[2]), newBatch(1, 10)).Code)
		}
		time.Sleep(100 * time.Millisecond)
		removed(2)
		removed(3)
		c.waitAllPartitionsInFetchSessions(4)
		removed(4)
		removed(6)
		c.waitAllPartitionsInFetchSessions(4)
	})
}

// newClusterWithThreeRecords returns a cluster, a partition with three replicas and three records,
// and its leader.
func newClusterWithThreeRecords(t *testing.T) (*testCluster, partition.ID, *Node) {
	c, ids := newIdleCluster(t, 3, 1)
	n := c.leaderNode(ids[0])
	for range 3 {
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(ids[0]), newBatch(1, 10)).Code)
	}
	return c, ids[0], n
}

func TestRecordDeletionAcceptsOffsetsFromZeroToTheHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 3, 1)
		n := c.leaderNode(ids[0])
		for before, want := range map[log.Offset]partition.Code{
			-2: partition.OutOfRange,
			-1: partition.OK,
			0:  partition.OK,
			1:  partition.OutOfRange,
		} {
			resp := n.HandleDeleteBefore(t.Context(), partition.DeleteBeforeRequest{ID: ids[0], Before: before})
			require.Equal(t, want, resp.Code, "before %d in an empty log", before)
		}
	})
}

func TestAwaitStableOffsetNeedsLeadershipOnlyToWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, id, n := newClusterWithThreeRecords(t)
		r := n.replica(id)
		former := &local.Role{Epoch: r.Role().Epoch - 1}
		require.True(t, r.awaitStableOffset(t.Context(), former, 3))
		require.False(t, r.awaitStableOffset(t.Context(), former, 4))
	})
}

// A request that is waiting for unresponsive followers fails after CallTimeout, or when the leader
// resigns.
func TestRecordDeletionFailsOnTimeoutOrLostLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newClusterWithThreeRecords(t)
		time.Sleep(100 * time.Millisecond)
		c.interceptFetches(func(_, _ transport.Addr, _ replica.FetchRequest) bool { return true })

		begun := time.Now()
		remove := func(before log.Offset) partition.Code {
			return n.HandleDeleteBefore(t.Context(), partition.DeleteBeforeRequest{ID: id, Before: before}).Code
		}
		require.Equal(t, partition.NotAvailable, remove(2))
		require.Equal(t, n.cfg.CallTimeout, time.Since(begun))
		require.Empty(t, n.replica(id).deleteWaiters)

		result := make(chan partition.Code, 1)
		go func() { result <- remove(2) }()
		synctest.Wait()
		require.Len(t, n.replica(id).deleteWaiters, 1)
		require.NoError(t, c.stopBroker(n.self))
		require.Equal(t, partition.NotLeader, <-result)
	})
}

// Deleting records takes time on a slow disk. Once a follower knows the leader's log start, its
// next fetch must wait at the leader instead of polling while the deletion runs.
func TestFollowersDoNotPollDuringSlowDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newClusterWithThreeRecords(t)
		time.Sleep(time.Second) // the followers learn that the last record is committed
		c.waitAllPartitionsInFetchSessions(1)
		for _, m := range c.brokers {
			m.disk.Delay(20 * time.Millisecond)
		}
		firstFetch := make(map[partition.BrokerID]time.Time) // time of each follower's first fetch
		wasted := 0
		c.interceptFetches(func(_, _ transport.Addr, req replica.FetchRequest) bool {
			for _, p := range req.Partitions {
				if _, again := firstFetch[req.From]; !again {
					firstFetch[req.From] = time.Now()
				}
				if p.Start < 3 && time.Since(firstFetch[req.From]) > 10*time.Millisecond {
					wasted++
				}
			}
			return wasted > 1000 // without dropping, a busy loop would stop the bubble's clock
		})
		resp := n.HandleDeleteBefore(t.Context(), partition.DeleteBeforeRequest{ID: id, Before: -1})
		require.Equal(t, partition.OK, resp.Code)
		require.Len(t, firstFetch, 2)
		require.Zero(t, wasted)
	})
}

// A follower whose log starts after its leader's still returns to the fetch session when the
// partition is idle.
func TestFollowerWithLaterLogStartReturnsToFetchSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newClusterWithThreeRecords(t)
		c.waitAllPartitionsInFetchSessions(1)
		other := c.node(n.self%3 + 1)
		require.NoError(t, other.replica(id).Trim(2))
		for range 100 {
			require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
			time.Sleep(10 * time.Millisecond)
		}
		full, _, _ := fetchModeCounts(other, n.self)
		require.Equal(t, 1, full)
		time.Sleep(13 * time.Second) // the test's brokers count as remote
		full, _, inSession := fetchModeCounts(other, n.self)
		require.Zero(t, full)
		require.Equal(t, 1, inSession)
	})
}

// deletionFixture is a cluster in which records are produced and deleted concurrently.
type deletionFixture struct {
	*testCluster
	rng             *rand.Rand
	partitionIDs    []partition.ID
	pendingRequests sync.WaitGroup
	pausedBroker    partition.BrokerID // the broker that receives no metadata; 0 if there is none

	mu                    sync.Mutex // guards the fields below
	dropOneFetchIn        int        // one fetch in this many is dropped; 0 drops none
	lastFetchTime         time.Time
	fetchesAtSameTime     int // number of fetches at that instant
	peakFetchesAtSameTime int
	ackedOffsets          map[partition.ID]log.Offset
	deletedBelow          map[partition.ID]log.Offset
}

// maxFetchesAtSameTime is how many fetches may occur while no time passes. More indicate a busy
// loop.
const maxFetchesAtSameTime = 2000

func newDeletionFixture(t *testing.T, seed uint64) *deletionFixture {
	x := &deletionFixture{
		testCluster: newCluster(t, 4), rng: rand.New(rand.NewPCG(seed, 0)),
		ackedOffsets: make(map[partition.ID]log.Offset), deletedBelow: make(map[partition.ID]log.Offset),
	}
	first := x.createTopic(partition.TopicConfig{Name: "rides", Partitions: 12, Replicas: 3, MinISR: 1 + x.rng.IntN(2)})
	for i := range 12 {
		x.partitionIDs = append(x.partitionIDs, partition.ID{Topic: first.Topic, Partition: partition.PartitionID(i)})
	}
	lossRand := rand.New(rand.NewPCG(seed, 1))
	x.dropFetchesIf(func() bool { return x.dropOneFetchIn > 0 && lossRand.IntN(x.dropOneFetchIn) == 0 })
	return x
}

func (x *deletionFixture) dropFetchesIf(lost func() bool) {
	x.net.Lose(func(_, _ transport.Addr, f transport.Frame) bool {
		if f.Kind != transport.Kind(KindFetch) {
			return false
		}
		x.mu.Lock()
		defer x.mu.Unlock()
		if now := time.Now(); !now.Equal(x.lastFetchTime) {
			x.lastFetchTime, x.fetchesAtSameTime = now, 0
		}
		x.fetchesAtSameTime++
		x.peakFetchesAtSameTime = max(x.peakFetchesAtSameTime, x.fetchesAtSameTime)
		return lost() || x.fetchesAtSameTime > maxFetchesAtSameTime
	})
}

// randomPartition returns a random partition and a node that believes it is the leader, or nil if
// none does.
func (x *deletionFixture) randomPartition() (partition.ID, *Node) {
	id := x.partitionIDs[x.rng.IntN(len(x.partitionIDs))]
	return id, x.leaderNode(id)
}

func (x *deletionFixture) produceToRandomPartition() {
	id, n := x.randomPartition()
	for range 1 + x.rng.IntN(20) {
		if n == nil {
			return
		}
		records := 1 + x.rng.IntN(3)
		x.pendingRequests.Go(func() {
			req := acksAllRequest(id)
			req.TimeoutMs = 5_000
			if resp := n.Produce(x.t.Context(), req, newBatch(records, 10)); resp.Code == partition.OK {
				x.mu.Lock()
				defer x.mu.Unlock()
				x.ackedOffsets[id] = max(x.ackedOffsets[id], resp.First+1)
			}
		})
	}
}

func (x *deletionFixture) deleteRandomRecords() {
	id, n := x.randomPartition()
	if n == nil {
		return
	}
	before := log.Offset(-1)
	if r := n.replica(id); x.rng.IntN(2) == 0 {
		before = (r.Log.Start() + r.HighWatermark()) / 2
	}
	x.pendingRequests.Go(func() {
		if resp := n.HandleDeleteBefore(x.t.Context(), partition.DeleteBeforeRequest{ID: id, Before: before}); resp.Code == partition.OK {
			x.mu.Lock()
			defer x.mu.Unlock()
			x.deletedBelow[id] = max(x.deletedBelow[id], resp.Start)
		}
	})
}

// moveRandomPartition transfers a partition's leadership, and sometimes reassigns its replicas.
func (x *deletionFixture) moveRandomPartition() {
	id, _ := x.randomPartition()
	var to []partition.BrokerID
	for _, i := range x.rng.Perm(4)[:3] {
		to = append(to, partition.BrokerID(i+1))
	}
	x.pendingRequests.Go(func() { x.node(1).HandleChange(x.t.Context(), partition.TransferRequest{ID: id, To: to[0]}) })
	if x.rng.IntN(3) == 0 {
		x.pendingRequests.Go(func() { x.node(1).HandleChange(x.t.Context(), partition.ReassignRequest{ID: id, Replicas: to}) })
	}
}

// injectRandomFault starts or ends a random fault. Broker 1 runs the controller and is spared.
func (x *deletionFixture) injectRandomFault() {
	one := partition.BrokerID(2 + x.rng.IntN(3))
	switch x.rng.IntN(4) {
	case 0:
		if x.pausedBroker == 0 {
			x.killBroker(one)
			x.produceToRandomPartition()
			x.deleteRandomRecords()
			time.Sleep(time.Duration(x.rng.IntN(4000)) * time.Millisecond)
			x.startBroker(one)
			x.waitUnfenced(one)
		}
	case 1:
		x.mu.Lock()
		defer x.mu.Unlock()
		x.dropOneFetchIn = []int{0, 3, 10, 50}[x.rng.IntN(4)]
	case 2:
		if x.pausedBroker != 0 {
			x.quorum.resumeDelivery(x.pausedBroker)
			x.pausedBroker = 0
		} else {
			x.pausedBroker = one
			x.quorum.pauseDelivery(one)
		}
	case 3:
		x.brokers[one].disk.Delay([]time.Duration{0, time.Millisecond, 50 * time.Millisecond}[x.rng.IntN(3)])
	}
}

// requireRecordsStayDeleted checks that no current leader has deleted records.
func (x *deletionFixture) requireRecordsStayDeleted() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, start := range x.deletedBelow {
		st, _ := x.node(1).State(id)
		if m := x.brokers[st.Leader]; st.Leader != partition.NoBroker && m.node != nil {
			if r := m.node.replica(id); r != nil && r.Role().Leads && r.Role().Epoch == st.Epoch {
				require.GreaterOrEqual(x.t, r.Log.FirstUndeletedOffset(), start, "broker %d has deleted records of %v", m.id, id)
			}
		}
	}
}

// endFaultsAndWaitForSync ends all faults, and waits until the cluster is in sync and idle.
func (x *deletionFixture) endFaultsAndWaitForSync() {
	x.mu.Lock()
	x.dropOneFetchIn = 0
	x.mu.Unlock()
	if x.pausedBroker != 0 {
		x.quorum.resumeDelivery(x.pausedBroker)
	}
	for _, m := range x.brokers {
		m.disk.Delay(0)
	}
	x.pendingRequests.Wait()
	x.waitFor("all replicas in sync and idle", func() bool {
		for _, id := range x.partitionIDs {
			if st, _ := x.node(1).State(id); st.Target != nil || len(st.ISR) != len(st.Replicas) {
				return false
			}
		}
		all := 0
		for id, m := range x.brokers {
			for leader := range x.brokers {
				if id != leader {
					full, _, inSession := fetchModeCounts(m.node, leader)
					if full > 0 {
						return false
					}
					all += inSession
				}
			}
		}
		return all == 2*len(x.partitionIDs)
	})
}

// Whatever faults occur, no later leader has deleted records, and no other records are lost. No
// follower fetches in a busy loop, and the cluster ends up idle.
func TestDeletedRecordsStayDeletedUnderFaults(t *testing.T) {
	for seed := range uint64(sample.Of(30)) {
		synctest.Test(t, func(t *testing.T) {
			t.Logf("seed %d", seed)
			x := newDeletionFixture(t, seed)
			for range 100 {
				switch x.rng.IntN(8) {
				case 0, 1, 2:
					x.produceToRandomPartition()
				case 3, 4:
					x.deleteRandomRecords()
				case 5, 6:
					x.moveRandomPartition()
				case 7:
					x.injectRandomFault()
				}
				time.Sleep(time.Duration(x.rng.IntN(100)) * time.Millisecond)
				x.requireRecordsStayDeleted()
			}
			x.endFaultsAndWaitForSync()
			synctest.Sleep(time.Second)
			x.requireRecordsStayDeleted()
			x.mu.Lock() // fetches are still running
			defer x.mu.Unlock()
			require.NotEmpty(t, x.deletedBelow)
			require.LessOrEqual(t, x.peakFetchesAtSameTime, maxFetchesAtSameTime)
			for _, id := range x.partitionIDs {
				st, _ := x.node(1).State(id)
				leader := x.node(st.Leader).replica(id)
				require.GreaterOrEqual(t, leader.HighWatermark(), x.ackedOffsets[id])
				for _, b := range st.Replicas {
					r := x.node(b).replica(id)
					require.Equal(t, leader.HighWatermark(), r.HighWatermark(), "broker %d, partition %v", b, id)
					require.Equal(t, leader.Log.End(), r.Log.End())
					require.GreaterOrEqual(t, r.Log.FirstUndeletedOffset(), x.deletedBelow[id])
					require.Empty(t, r.deleteWaiters)
				}
			}
		})
	}
}
