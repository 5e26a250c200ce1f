package node

import (
	"context"
	"fmt"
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

// fetchModeCounts returns how many partitions n fetches from a leader with full and with
// incremental fetches, and how many of the latter are in the leader's session.
func fetchModeCounts(n *Node, leader partition.BrokerID) (full, incremental, inSession int) {
	f := n.replicaEnv.fetchers.forLeader(leader)
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.scheduler.Count()
}

// newIdleCluster starts a cluster with one topic, and waits until all its partitions are in fetch
// sessions.
func newIdleCluster(t *testing.T, brokers, partitions int) (*testCluster, []partition.ID) {
	c := newCluster(t, brokers)
	first := c.createTopic(partition.TopicConfig{Name: "rides", Partitions: partitions, Replicas: brokers, MinISR: 2})
	ids := make([]partition.ID, partitions)
	for i := range ids {
		ids[i] = partition.ID{Topic: first.Topic, Partition: partition.PartitionID(i)}
		c.waitForISRSize(ids[i], brokers)
	}
	c.waitAllPartitionsInFetchSessions(partitions)
	return c, ids
}

// waitAllPartitionsInFetchSessions waits until every followed partition is in a fetch session at
// its leader.
func (c *testCluster) waitAllPartitionsInFetchSessions(partitions int) {
	c.t.Helper()
	c.waitFor("all partitions in fetch sessions", func() bool {
		all := 0
		for id, m := range c.brokers {
			for leader := range c.brokers {
				if id != leader && m.node != nil {
					full, _, inSession := fetchModeCounts(m.node, leader)
					if full > 0 {
						return false
					}
					all += inSession
				}
			}
		}
		return all == partitions*(len(c.brokers)-1)
	})
}

// interceptFetches passes each fetch request to inspect, and drops it if inspect returns true.
func (c *testCluster) interceptFetches(inspect func(from, to transport.Addr, req replica.FetchRequest) (lost bool)) {
	var mu sync.Mutex // serializes the calls to inspect
	c.net.Lose(func(from, to transport.Addr, f transport.Frame) bool {
		var req replica.FetchRequest
		if f.Kind != transport.Kind(KindFetch) || req.Decode(f.Head) != nil || req.From == 0 {
			return false
		}
		mu.Lock()
		defer mu.Unlock()
		return inspect(from, to, req)
	})
}

func TestIncrementalFetchOmitsIdlePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 3, 30)
		synctest.Wait() // the fetches that open the sessions may not have been sent yet
		var fetches, named int
		c.interceptFetches(func(_, _ transport.Addr, req replica.FetchRequest) bool {
			fetches, named = fetches+1, named+len(req.Partitions)
			return false
		})
		synctest.Sleep(10 * time.Second)
		require.LessOrEqual(t, fetches, 6*21, "one per pair of brokers and FetchWait")
		require.NotZero(t, fetches)
		require.Zero(t, named)
		// A single record causes two responses, for the record and for its commit. The following
		// fetches list only its partition.
		fetches = 0
		begun := time.Now()
		require.Equal(t, partition.OK, c.leaderNode(ids[7]).Produce(t.Context(), acksAllRequest(ids[7]), newBatch(1, 10)).Code)
		require.Zero(t, time.Since(begun), "it does not wait for any fetch to end")
		synctest.Sleep(100 * time.Millisecond)
		require.LessOrEqual(t, named, 8, "per follower: an ack, two fetches, and a third if the first crossed the ack")
		c.waitAllPartitionsInFetchSessions(30)
		for _, m := range c.brokers {
			require.Equal(t, log.Offset(1), m.node.replica(ids[7]).HighWatermark())
		}
	})
}

func TestPartitionUsesFullFetchesOnlyWhileBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 2, 20)
		n := c.leaderNode(ids[3])
		other := c.node(3 - n.self)
		hot := func() int { h, _, _ := fetchModeCounts(other, n.self); return h }
		for range 200 {
			require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(ids[3]), newBatch(1, 10)).Code)
			time.Sleep(10 * time.Millisecond)
		}
		require.Equal(t, 1, hot())
		c.waitAllPartitionsInFetchSessions(20)
		time.Sleep(time.Second)
		f := other.replicaEnv.fetchers.forLeader(n.self)
		f.mu.Lock()
		defer f.mu.Unlock()
		require.Nil(t, f.loops[replica.Full].ctx, "the loop stops when it has no partitions")
	})
}

// No later fetch would repeat a lost ack for an idle partition, so the follower must send one.
func TestLostAckOfIdlePartitionIsResent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 2, 5)
		lost := 0
		c.interceptFetches(func(_, _ transport.Addr, req replica.FetchRequest) bool {
			ack := len(req.Partitions) == 1 && req.Partitions[0].MaxBytes == 0
			if ack {
				lost++
			}
			return ack
		})
		for _, m := range c.brokers {
			m.disk.Delay(time.Millisecond) // makes acks travel separately from fetches
		}
		begun := time.Now()
		require.Equal(t, partition.OK, c.leaderNode(ids[0]).Produce(t.Context(), acksAllRequest(ids[0]), newBatch(1, 10)).Code)
		require.NotZero(t, lost)
		require.Less(t, time.Since(begun), 3*time.Second)
	})
}

// A replica that is removed from the ISR must fetch in order to rejoin.
func TestIdleFollowerRejoinsISR(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 3, 6)
		st, _ := c.node(1).State(ids[0])
		st.PartitionEpoch++
		out := st.Leader%3 + 1
		st.ISR = []partition.BrokerID{st.Leader, out%3 + 1}
		time.Sleep(20 * time.Second) // the leader forgets when the follower last caught up
		c.quorum.propose(partition.EncodeRecords([]partition.Record{partition.ChangePartition{ID: ids[0], State: st}}))
		c.waitForISRSize(ids[0], 3)
		c.waitAllPartitionsInFetchSessions(6)
	})
}

// A response is applied only if no newer request, full or incremental, has been built since.
func TestFollowerDropsResponseToSupersededFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 2, 1)
		n := c.leaderNode(ids[0])
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(ids[0]), newBatch(1, 10)).Code)
		time.Sleep(100 * time.Millisecond)
		c.waitAllPartitionsInFetchSessions(1)
		r := c.node(3 - n.self).replica(ids[0])
		build := func(sequence int64) *replica.FetchRoundPartition[*Replica] {
			a := &replica.FetchRoundPartition[*Replica]{Copy: r, Sequence: sequence}
			o := newBuildFetchRequestOp(n.self)
			o.maxBytes = 1
			o.run(time.Now(), a)
			require.True(t, a.Wants)
			return a
		}
		older, newer := build(1<<40), build(1<<40+1)
		lower := replica.FetchAnswer{ID: ids[0]} // its high watermark is below the follower's
		newApplyFetchResponseOp().run(time.Now(), older, lower, nil)
		require.Equal(t, log.Offset(1), r.HighWatermark())
		newApplyFetchResponseOp().run(time.Now(), newer, lower, nil)
		require.Zero(t, r.HighWatermark())
	})
}

// A fetch session from an earlier broker epoch is not valid for a new one, even in the same
// process.
func TestNewBrokerEpochStartsNewFetchSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newIdleCluster(t, 2, 10)
		n := c.node(2)
		named := make(chan int, 100)
		c.interceptFetches(func(from, _ transport.Addr, req replica.FetchRequest) bool {
			if from == "broker-2" && req.Cold && req.After == 0 {
				named <- len(req.Partitions)
			}
			return false
		})
		n.brokerEpoch.Add(1_000)
		_, followed, _ := fetchModeCounts(n, 1)
		require.Equal(t, followed, <-named)
	})
}

func TestFetchSessionRejectsOutOfOrderRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, id, n, follower := newManualFollowerCluster(t)
		const far = 1 << 40
		fetch := func(seq, after int64, wait int32, parts ...int) replica.FetchResponse {
			req := fetchRequest(n, follower, id, seq, 0, 1<<20)
			req.Cold, req.After, req.MaxWaitMs = true, after, wait
			req.Partitions = req.Partitions[:len(parts)]
			resp, _ := n.handleDecodedFetch(t.Context(), req)
			return resp
		}
		require.True(t, fetch(far+1, far, 0, 0).Lost, "the previous request is unknown")
		require.False(t, fetch(far+2, 0, 0, 0).Lost)
		require.Equal(t, 1, n.Stats().Parked, "the partition stays in the session")
		require.True(t, fetch(far+4, far+1, 0).Lost, "the previous request is not the latest")
		require.True(t, fetch(far+1, 0, 0).Lost, "late")
		require.True(t, fetch(far+2, far+2, 0).Lost, "repeated")
		require.False(t, fetch(far+5, far+2, 0).Lost, "the session is still valid")
		require.Equal(t, 1, n.Stats().Parked)
		go n.Produce(t.Context(), partition.ProduceRequest{ID: id, Epoch: log.NoEpoch, TimeoutMs: 1000}, newBatch(1, 10))
		synctest.Wait()
		require.Len(t, fetch(far+6, far+5, 60_000).Partitions, 1, "a record arrived between two fetches")
		require.Zero(t, n.Stats().Parked, "a returned partition leaves the session")
		require.Empty(t, fetch(far+7, far+6, 1000).Partitions)
		require.False(t, fetch(far+8, 0, 0).Lost)
		require.Zero(t, n.Stats().Parked)
	})
}

// A request that arrives after a newer one must not replace it in the leader's wait list.
func TestLateOlderFetchDoesNotReplaceNewerDelayedFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, id, n, follower := newManualFollowerCluster(t)
		r := n.replica(id)
		at := func(seq int64) *local.Delayed {
			return &local.Delayed{Waker: new(requestWaker), Role: r.Role(),
				Follower: follower, Number: replica.FetchNumber{Broker: 1, Sequence: seq}, High: 9, End: 9}
		}
		older, newer := at(1), at(2)
		r.AddDelayedFetch(newer)
		r.AddDelayedFetch(older)
		require.Equal(t, []*local.Delayed{newer}, r.Waiting())
		r.RemoveOlderFetch(follower, replica.FetchNumber{Broker: 1, Sequence: 2})
		require.Equal(t, []*local.Delayed{newer}, r.Waiting())
		r.RemoveOlderFetch(follower, replica.FetchNumber{Broker: 2, Sequence: 1})
		require.Empty(t, r.Waiting())
	})
}

// A follower's session expires if no further fetch arrives.
func TestIdleFollowerSessionExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, id, n, follower := newManualFollowerCluster(t)
		req := fetchRequest(n, follower, id, 1<<40, 0, 1<<20)
		req.Cold, req.MaxWaitMs = true, 0
		resp, _ := n.handleDecodedFetch(t.Context(), req)
		require.False(t, resp.Lost)
		time.Sleep(2 * time.Second)
		require.Equal(t, 1, n.Stats().Parked)
		time.Sleep(3 * time.Second)
		require.Zero(t, n.Stats().Parked)
	})
}

// The leader drops the session of a follower that has died.
func TestSessionOfDeadFollowerIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 2, 8)
		n := c.node(1)
		require.NotZero(t, n.Stats().Parked)
		c.killBroker(2)
		time.Sleep(10 * time.Second)
		require.Zero(t, n.Stats().Parked)
		c.startBroker(2)
		for _, id := range ids {
			c.waitForISRSize(id, 2)
		}
		c.waitAllPartitionsInFetchSessions(8)
	})
}

// Hundreds of partitions alternate between busy and idle while frames are dropped and brokers are
// killed. In the end no acknowledged record is missing, and all partitions are back in fetch
// sessions.
func TestFetchersLoseNoRecordsUnderFaults(t *testing.T) {
	sample.SkipInPlainRun(t)
	for seed := range uint64(sample.Of(10)) {
		synctest.Test(t, func(t *testing.T) {
			const partitions = 200
			c, ids := newIdleCluster(t, 3, partitions)
			rng := rand.New(rand.NewPCG(seed, 0))
			t.Logf("seed %d", seed)
			var mu sync.Mutex // guards faulty and lossRand
			faulty, lossRand := true, rand.New(rand.NewPCG(seed, 1))
			c.net.Lose(func(_, _ transport.Addr, f transport.Frame) bool {
				mu.Lock()
				defer mu.Unlock()
				return faulty && f.Kind == transport.Kind(KindFetch) && lossRand.IntN(50) == 0
			})
			acked := make(map[partition.ID]log.Offset)
			write := func(id partition.ID) {
				n := c.leaderNode(id)
				if n == nil {
					return
				}
				req := acksAllRequest(id)
				req.TimeoutMs = 5_000
				if resp := n.Produce(t.Context(), req, newBatch(1, 10)); resp.Code == partition.OK {
					acked[id] = max(acked[id], resp.First+1)
				}
			}
			for step := range 60 {
				at := rng.IntN(partitions - 20)
				for range 3 {
					for _, id := range ids[at : at+rng.IntN(20)] {
						write(id)
					}
				}
				time.Sleep(time.Duration(rng.IntN(1200)) * time.Millisecond)
				if step%20 == 10 {
					dead := partition.BrokerID(2 + rng.IntN(2)) // broker 1 runs the controller
					c.killBroker(dead)
					write(ids[at])
					c.startBroker(dead)
					c.waitUnfenced(dead)
				}
			}
			mu.Lock()
			faulty = false
			mu.Unlock()
			time.Sleep(2 * time.Second) // lets any call with a lost response time out
			require.NotEmpty(t, acked)
			for _, id := range ids {
				c.waitForISRSize(id, 3)
			}
			c.waitAllPartitionsInFetchSessions(partitions)
			for id, end := range acked {
				high := c.leaderNode(id).replica(id).HighWatermark()
				require.GreaterOrEqual(t, high, end)
				for _, m := range c.brokers {
					require.Equal(t, high, m.node.replica(id).HighWatermark(), "broker %d, partition %v", m.id, id)
					require.Equal(t, c.leaderNode(id).replica(id).Log.End(), m.node.replica(id).Log.End())
				}
			}
			parked := 0
			for _, m := range c.brokers {
				parked += m.node.Stats().Parked
			}
			require.Equal(t, 2*partitions, parked, "exactly one entry per follower and partition")
		})
	}
}

// If a replica stops following before its ack is sent, there is nothing to send. That must work
// even if the loop has never made a call.
func TestPendingFollowerAckIsDroppedWhenReplicaIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared := newSharedNodeState(&Config{FetchWait: time.Second, CallTimeout: time.Second}, true)
		shared.peers = testPeers{}
		f := newFetcher(shared, 1)
		f.syncsAreSlow = func() bool { return true }
		m, _ := f.scheduler.Follow(time.Now(), partition.ID{}, &Replica{})
		require.True(t, f.scheduler.Ack(m, false).Start[replica.Ack])
		f.removeReplica(m)
		require.Nil(t, f.prepareFetchRound(time.Now(), replica.Ack))
		m, _ = f.scheduler.Follow(time.Now(), partition.ID{}, &Replica{})
		require.True(t, f.scheduler.Ack(m, false).Start[replica.Ack], "the loop had stopped")
	})
}

// When another replica leaves the ISR, the remaining followers of an idle partition do not list it
// in a fetch again.
func TestISRShrinkKeepsOtherFollowersInFetchSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ids := newIdleCluster(t, 3, 60)
		leaders := make(map[partition.ID]partition.BrokerID)
		for _, id := range ids {
			leaders[id] = c.leaderNode(id).self
		}
		named := make(map[partition.ID]int)
		c.killBroker(3)
		c.interceptFetches(func(_, to transport.Addr, req replica.FetchRequest) bool {
			for _, p := range req.Partitions {
				if leaders[p.ID] != 3 {
					named[p.ID]++
				}
			}
			return false
		})
		for _, id := range ids {
			c.waitForISRSize(id, 2)
		}
		time.Sleep(2 * time.Second)
		require.Empty(t, named)
	})
}

// If syncs cost nothing, each append is flushed at once and the next fetch acknowledges it, so no
// separate ack request is sent.
func TestInMemoryFollowerSendsNoSeparateAckRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 0)
		for id := partition.BrokerID(1); id <= 3; id++ {
			c.brokers[id] = &testBroker{id: id}
			cfg := c.brokerConfig(id)
			cfg.FS = log.NewMemFS()
			n, err := Open(context.Background(), cfg)
			require.NoError(t, err)
			c.runNode(id, n)
			c.waitUnfenced(id)
		}
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
		c.waitForISRSize(id, 3)
		leader := c.leaderNode(id)
		require.Equal(t, partition.OK, leader.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		time.Sleep(100 * time.Millisecond)
		acks := 0
		c.interceptFetches(func(_, _ transport.Addr, req replica.FetchRequest) bool {
			for _, p := range req.Partitions {
				if p.MaxBytes == 0 {
					acks++
				}
			}
			return false
		})
		begun := time.Now()
		for range 20 {
			require.Equal(t, partition.OK, leader.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		}
		require.Zero(t, time.Since(begun))
		require.Zero(t, acks)
		for _, m := range c.brokers {
			l := m.node.replica(id).Log
			require.EqualValues(t, 21, l.Flushed(), "of broker %d", m.id)
		}
	})
}

// A brief outage must not leave a replica out of the ISR forever.
func TestFollowerCatchesUpOnSlowLink(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, mbit := range []int{1, 8, 45} {
		t.Run(fmt.Sprintf("%d Mbit/s", mbit), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const partitions, batches = 8, 5
				c := newCluster(t, 2)
				id := c.createTopic(partition.TopicConfig{Name: "rides", Partitions: partitions, Replicas: 2, MinISR: 1, Retention: -1})
				c.killBroker(2)
				total := 0
				for p := range partition.PartitionID(partitions) {
					id := partition.ID{Topic: id.Topic, Partition: p}
					c.waitForISRSize(id, 1)
					for range batches {
						b := newBatch(8, 64<<10)
						total += len(b)
						require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), b).Code)
					}
				}
				perSecond := mbit * 1_000_000 / 8
				c.brokers[2].responseLink.setBandwidth(perSecond)
				c.startBroker(2)
				began := time.Now()
				for p := range partition.PartitionID(partitions) {
					for joined := false; !joined; time.Sleep(time.Second) {
						st, _ := c.node(1).State(partition.ID{Topic: id.Topic, Partition: p})
						joined = len(st.ISR) == 2
						require.Less(t, time.Since(began), time.Hour, "it does not catch up")
					}
				}
				least := time.Duration(total) * time.Second / time.Duration(perSecond)
				require.Less(t, time.Since(began), 3*least/2+20*time.Second)
			})
		})
	}
}
