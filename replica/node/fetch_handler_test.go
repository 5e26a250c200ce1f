package node

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/transport"
)

func readRequest(id partition.ID, from log.Offset, wait time.Duration, minBytes int32) partition.ReadRequest {
	return partition.ReadRequest{
		MaxWaitMs: int32(wait / time.Millisecond), MinBytes: minBytes, MaxBytes: 1 << 20,
		Partitions: []partition.ReadPartition{{ID: id, Epoch: log.NoEpoch, From: from, MaxBytes: 1 << 20}},
	}
}

type readResult struct {
	resp partition.ReadAnswer
	data []byte
	took time.Duration
}

// readAsync serves a read in the background.
func readAsync(ctx context.Context, n *Node, req partition.ReadRequest) <-chan readResult {
	done := make(chan readResult, 1)
	begun := time.Now()
	go func() {
		resp, data := n.HandleRead(ctx, req)
		done <- readResult{resp.Partitions[0], data[0], time.Since(begun)}
	}()
	return done
}

func TestReadWaitsForCommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newBlockedFollowerCluster(t)
		r := n.replica(id)
		begun := time.Now()
		got := readAsync(t.Context(), n, readRequest(id, 0, time.Minute, 1))
		time.Sleep(50 * time.Millisecond)
		require.Equal(t, 1, n.Stats().Parked-waitingFollowerCount(n))
		go n.Produce(t.Context(), acksAllRequest(id), newBatch(2, 10))
		time.Sleep(50 * time.Millisecond)
		require.Empty(t, got, "written, and not committed")
		require.Equal(t, log.Offset(2), r.Log.End())
		res := <-readAsync(t.Context(), n, readRequest(id, 0, 0, 1))
		require.Equal(t, partition.OK, res.resp.Code)
		require.Empty(t, res.data)
		res = <-readAsync(t.Context(), n, readRequest(id, 1, 0, 1))
		require.Equal(t, partition.OutOfRange, res.resp.Code, "the offset is beyond the high watermark")
		c.net.Heal()
		res = <-got
		require.Equal(t, len(newBatch(2, 10)), len(res.data))
		require.Equal(t, log.Offset(2), res.resp.HighWatermark)
		require.Less(t, time.Since(begun), 5*time.Second)
		c.waitFor("no waiting reads", func() bool { return n.Stats().Parked == waitingFollowerCount(n) })
	})
}

func waitingFollowerCount(n *Node) int {
	parked := 0
	for _, r := range n.allReplicas() {
		for _, p := range r.Waiting() {
			if p.Follower != partition.NoBroker {
				parked++
			}
		}
	}
	return parked
}

func TestDelayedReadEndsOnTimeoutCancelOrStop(t *testing.T) {
	for _, tt := range []struct {
		name string
		end  func(c *testCluster, n *Node, cancel func())
		want partition.Code
		took time.Duration
	}{
		{"by its timeout", func(*testCluster, *Node, func()) {}, partition.OK, time.Minute},
		{"by its caller", func(_ *testCluster, _ *Node, cancel func()) { cancel() }, partition.OK, time.Second},
		{"by a stop of the broker", func(c *testCluster, _ *Node, _ func()) { c.brokers[1].cancel() }, partition.NotLeader, time.Second},
		{"by a failing disk", func(c *testCluster, n *Node, _ func()) {
			r := n.replica(c.firstPartition())
			r.submitOp(nonBlockingOp(func() { r.Fail(errors.New("bad disk")) }))
		}, partition.NotLeader, time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1)
				id := c.createTopic(partition.TopicConfig{Name: "rides"})
				n := c.node(1)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				got := readAsync(ctx, n, readRequest(id, 0, time.Minute, 1))
				time.Sleep(time.Second)
				require.Equal(t, 1, n.Stats().Parked)
				tt.end(c, n, cancel)
				res := <-got
				require.Equal(t, tt.want, res.resp.Code)
				require.Equal(t, tt.took, res.took)
				require.Zero(t, n.Stats().Parked)
			})
		})
	}
}

// A read that has fewer than MinBytes must block. If it polled, the bubble's clock would never
// advance.
func TestReadBlocksUntilMinBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		n := c.node(1)
		size := int32(len(newBatch(1, 100)))
		produce := func() {
			require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 100)).Code)
		}
		produce()
		got := readAsync(t.Context(), n, readRequest(id, 0, time.Minute, 2*size))
		time.Sleep(time.Second)
		require.Empty(t, got)
		produce()
		res := <-got
		require.Equal(t, time.Second, res.took)
		require.Len(t, res.data, int(2*size))
		res = <-readAsync(t.Context(), n, readRequest(id, 0, time.Second, 1<<20))
		require.Equal(t, time.Second, res.took)
		require.Len(t, res.data, int(2*size))

		req := readRequest(id, 0, time.Minute, 1<<20)
		req.MaxBytes = size // below MinBytes, so filling MaxBytes is enough
		require.Zero(t, (<-readAsync(t.Context(), n, req)).took)
	})
}

// If the leadership ends during a read, the data may come from another leader's history, and must
// be dropped.
func TestReadIsDiscardedIfLeadershipEndsMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(3, 10)).Code)
		require.NoError(t, c.stopBroker(1)) // the restart forces a read from the disk
		c.startBroker(1)
		c.waitFor("it leads", func() bool { return c.leaderNode(id) != nil })
		n, disk := c.node(1), c.brokers[1].disk
		r, reads := n.replica(id), 0
		disk.Before(func(op logtest.Op, _ string) {
			if op == logtest.Read {
				reads++
				r.Retire()
			}
		})
		res := <-readAsync(t.Context(), n, readRequest(id, 0, 0, 1))
		disk.Before(nil)
		require.NotZero(t, reads)
		require.Equal(t, partition.NotLeader, res.resp.Code)
		require.Empty(t, res.data)
	})
}

// fetchRequest returns the fetch of a follower whose log ends at offset at.
func fetchRequest(n *Node, from partition.BrokerID, id partition.ID, seq int64, at log.Offset, maxBytes int32) replica.FetchRequest {
	b, _ := n.Broker(from)
	st, _ := n.State(id)
	r := n.replica(id)
	last := log.NoEpoch
	if at > 0 {
		last, _ = r.Log.EpochAt(at - 1)
	}
	return replica.FetchRequest{
		From: from, BrokerEpoch: b.Epoch, Sequence: seq, MaxWaitMs: 10_000, MinBytes: 1, MaxBytes: 1 << 20,
		Partitions: []replica.FetchPartition{{
			ID: id, Epoch: st.Epoch, Fetch: at, LastEpoch: last, Ack: at, MaxBytes: maxBytes, HighWatermark: r.HighWatermark(),
		}},
	}
}

// newManualFollowerCluster returns a cluster of two in which the test sends the follower's fetches.
func newManualFollowerCluster(t *testing.T) (c *testCluster, id partition.ID, n *Node, follower partition.BrokerID) {
	c, id, n = newBlockedFollowerCluster(t)
	follower = 3 - n.self
	time.Sleep(2 * time.Second) // lets the follower's delayed fetches expire
	return c, id, n, follower
}

func TestFetchWaitsForRecordsRoleChangeOrTimeout(t *testing.T) {
	const far = 1 << 40 // above the real follower's sequence numbers
	type result struct {
		resp replica.FetchResponse
		data [][]byte
		took time.Duration
	}
	for _, tt := range []struct {
		name string
		wake func(c *testCluster, id partition.ID, n *Node, follower partition.BrokerID)
		want func(t *testing.T, r result)
	}{
		{"until there are records", func(_ *testCluster, id partition.ID, n *Node, _ partition.BrokerID) {
			go n.Produce(context.Background(), partition.ProduceRequest{ID: id, Epoch: log.NoEpoch, TimeoutMs: 1000}, newBatch(1, 10))
		}, func(t *testing.T, r result) {
			require.Len(t, r.data[0], len(newBatch(1, 10)))
			require.Equal(t, time.Second, r.took)
		}},
		{"until the role changes", func(c *testCluster, _ partition.ID, n *Node, _ partition.BrokerID) {
			b, _ := n.Broker(n.self)
			c.quorum.propose(partition.EncodeRecords([]partition.Record{partition.ChangeBroker{ID: n.self, Epoch: b.Epoch, Fenced: true}}))
		}, func(t *testing.T, r result) {
			require.Equal(t, partition.NotLeader, r.resp.Partitions[0].Code)
			require.Equal(t, time.Second, r.took)
		}},
		{"until its timeout", func(*testCluster, partition.ID, *Node, partition.BrokerID) {}, func(t *testing.T, r result) {
			require.Equal(t, partition.OK, r.resp.Partitions[0].Code)
			require.Empty(t, r.data[0])
			require.Equal(t, 2*time.Second, r.took)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, id, n, follower := newManualFollowerCluster(t)
				done := make(chan result, 1)
				begun := time.Now()
				go func() {
					req := fetchRequest(n, follower, id, far, 0, 1<<20)
					req.MaxWaitMs = 2000
					resp, data := n.handleDecodedFetch(t.Context(), req)
					done <- result{resp, data, time.Since(begun)}
				}()
				time.Sleep(time.Second)
				require.Empty(t, done)
				require.Equal(t, 1, n.Stats().Parked)
				tt.wake(c, id, n, follower)
				tt.want(t, <-done)
				require.Zero(t, n.Stats().Parked)
			})
		})
	}
}

// A new high watermark also wakes a delayed fetch, but only after a short delay, in case a record
// arrives first. An ack-only request never waits.
func TestHighWatermarkAdvanceWakesDelayedFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, id, n, follower := newManualFollowerCluster(t)
		produced := make(chan partition.Code, 1)
		go func() { produced <- n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code }()
		time.Sleep(time.Millisecond)
		req := fetchRequest(n, follower, id, 1<<40, 1, 1<<20)
		req.Partitions[0].Ack = 0 // the follower has the record, but has not flushed it
		done := make(chan replica.FetchResponse, 1)
		go func() {
			resp, _ := n.handleDecodedFetch(t.Context(), req)
			done <- resp
		}()
		time.Sleep(time.Second)
		require.Empty(t, produced)
		require.Empty(t, done)
		begun := time.Now()
		ack, _ := n.handleDecodedFetch(t.Context(), fetchRequest(n, follower, id, 1<<40+1, 1, 0))
		require.Equal(t, partition.OK, ack.Partitions[0].Code)
		require.Equal(t, partition.OK, <-produced)
		require.Zero(t, time.Since(begun))
		require.Equal(t, log.Offset(1), (<-done).Partitions[0].HighWatermark)
		require.Equal(t, remoteHighWatermarkDelay, time.Since(begun))
	})
}

// The same short delay applies to a fetch that arrives with a stale high watermark.
func TestFetchWithStaleHighWatermarkReturnsAfterShortDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, id, n, follower := newManualFollowerCluster(t)
		go n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10))
		synctest.Wait()
		n.handleDecodedFetch(t.Context(), fetchRequest(n, follower, id, 1<<40, 1, 0))
		req := fetchRequest(n, follower, id, 1<<40+1, 1, 1<<20)
		require.Equal(t, log.Offset(1), req.Partitions[0].HighWatermark)
		req.Partitions[0].HighWatermark = 0
		begun := time.Now()
		resp, data := n.handleDecodedFetch(t.Context(), req)
		require.Equal(t, log.Offset(1), resp.Partitions[0].HighWatermark)
		require.Empty(t, data[0])
		require.Equal(t, remoteHighWatermarkDelay, time.Since(begun))
	})
}

func TestHighWatermarkWaitsForRecordsOnlyIfASuccessorCouldAdvanceIt(t *testing.T) {
	for name, tt := range map[string]struct {
		minISR        int
		behind        bool
		newTopicAfter time.Duration
		want          time.Duration
	}{
		"spare replica":                  {1, false, 0, 500 * time.Millisecond},
		"metadata changes":               {1, false, 100 * time.Millisecond, 100 * time.Millisecond},
		"no spare replica":               {2, false, 0, remoteHighWatermarkDelay},
		"follower awaits a confirmation": {1, true, 0, remoteHighWatermarkDelay},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2)
			id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: tt.minISR})
			c.waitForISRSize(id, 2)
			n := c.leaderNode(id)
			require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
			req := fetchRequest(n, 3-n.self, id, 1<<40, 1, 1<<20)
			req.MaxWaitMs = 500
			req.Partitions[0].HighWatermark = 0
			req.Partitions[0].Behind = tt.behind
			if tt.newTopicAfter > 0 {
				var creating sync.WaitGroup
				defer creating.Wait()
				creating.Go(func() {
					time.Sleep(tt.newTopicAfter)
					c.createTopic(partition.TopicConfig{Name: "other"})
				})
			}
			synctest.Wait()
			begun := time.Now()
			resp, _ := n.handleDecodedFetch(t.Context(), req)
			require.Equal(t, log.Offset(1), resp.Partitions[0].HighWatermark, name)
			require.Equal(t, tt.want, time.Since(begun), name)
		})
	}
}

// Records that arrive during the delay end it, and carry the high watermark with them.
func TestNewRecordsCompleteDelayedFetchImmediately(t *testing.T) {
	for _, separateAck := range []int64{0, 1} { // 0: the fetch itself acknowledges the record; 1: a separate ack does
		synctest.Test(t, func(t *testing.T) {
			_, id, n, follower := newManualFollowerCluster(t)
			produce := func() { n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)) }
			go produce()
			synctest.Wait()
			req := fetchRequest(n, follower, id, 1<<40+separateAck, 1, 1<<20)
			req.Partitions[0].Ack = log.Offset(1 - separateAck)
			done := make(chan replica.FetchResponse, 1)
			go func() {
				resp, data := n.handleDecodedFetch(t.Context(), req)
				assert.NotEmpty(t, data[0])
				done <- resp
			}()
			synctest.Wait()
			if separateAck == 1 {
				n.handleDecodedFetch(t.Context(), fetchRequest(n, follower, id, 1<<40+2, 1, 0))
			}
			begun := time.Now()
			time.Sleep(remoteHighWatermarkDelay / 2)
			require.Empty(t, done)
			go produce()
			require.Equal(t, log.Offset(1), (<-done).Partitions[0].HighWatermark)
			require.Equal(t, remoteHighWatermarkDelay/2, time.Since(begun))
		})
	}
}

func TestInvalidFetchDoesNotAdvanceHighWatermark(t *testing.T) {
	for _, tt := range []struct {
		name string
		edit func(*replica.FetchRequest)
		want func(t *testing.T, resp replica.FetchResponse)
	}{
		{"of an earlier incarnation", func(r *replica.FetchRequest) { r.BrokerEpoch-- }, func(t *testing.T, resp replica.FetchResponse) {
			require.Equal(t, partition.StaleBroker, resp.Code)
		}},
		{"of another epoch", func(r *replica.FetchRequest) { r.Partitions[0].Epoch++ }, func(t *testing.T, resp replica.FetchResponse) {
			require.Equal(t, partition.UnknownEpoch, resp.Partitions[0].Code)
		}},
		{"of a partition that is not here", func(r *replica.FetchRequest) { r.Partitions[0].ID.Partition = 9 }, func(t *testing.T, resp replica.FetchResponse) {
			require.Equal(t, partition.UnknownPartition, resp.Partitions[0].Code)
		}},
		{"of an older sequence number", func(r *replica.FetchRequest) { r.Sequence = 0 }, func(t *testing.T, resp replica.FetchResponse) {
			require.Equal(t, partition.OK, resp.Partitions[0].Code)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, id, n, follower := newManualFollowerCluster(t)
				go n.Produce(t.Context(), partition.ProduceRequest{ID: id, Epoch: log.NoEpoch, TimeoutMs: 1000}, newBatch(1, 10))
				time.Sleep(time.Millisecond)
				req := fetchRequest(n, follower, id, 1<<40, 1, 1<<20)
				n.handleDecodedFetch(t.Context(), fetchRequest(n, follower, id, 1<<39, 0, 0))
				tt.edit(&req)
				begun := time.Now()
				resp, _ := n.handleDecodedFetch(t.Context(), req)
				tt.want(t, resp)
				require.LessOrEqual(t, time.Since(begun), metadataWaitTimeout)
				require.Zero(t, n.replica(id).HighWatermark())
			})
		})
	}
}

// A copy of the cluster registers the follower in an epoch of its own. It may run an earlier release, and
// send no stamp.
func TestFetchInUnregisteredEpochChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, id, n, follower := newManualFollowerCluster(t)
		go n.Produce(t.Context(), partition.ProduceRequest{ID: id, Epoch: log.NoEpoch, TimeoutMs: 1000}, newBatch(1, 10))
		time.Sleep(time.Millisecond)
		applied, _ := n.Changed()
		for epoch, wait := range map[log.Offset]time.Duration{applied: 0, applied + 1: identity.RegistrationWait} {
			req := fetchRequest(n, follower, id, 1<<41, 1, 0)
			req.BrokerEpoch = partition.BrokerEpoch(epoch)
			begun := time.Now()
			resp, _ := n.handleDecodedFetch(t.Context(), req)
			require.Equal(t, partition.StaleBroker, resp.Code)
			require.Equal(t, wait, time.Since(begun))
			require.Zero(t, n.replica(id).HighWatermark())
		}
		n.handleDecodedFetch(t.Context(), fetchRequest(n, follower, id, 1<<40, 1, 0))
		require.Equal(t, log.Offset(1), n.replica(id).HighWatermark(), "the registered follower still counts")
	})
}

func TestFetchOfRestartedFollowerIsServedWhenItsRegistrationArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, id, n, follower := newManualFollowerCluster(t)
		applied, _ := n.Changed()
		req := fetchRequest(n, follower, id, 1, 0, 0)
		req.BrokerEpoch = partition.BrokerEpoch(applied + 1)
		const lateness = identity.RegistrationWait / 2
		time.AfterFunc(lateness, func() {
			restarted, _ := n.Broker(follower)
			restarted.Incarnation = partition.UUID{0xff}
			n.Apply(applied+1, partition.EncodeRecords([]partition.Record{partition.RegisterBroker{Broker: restarted}}))
		})
		begun := time.Now()
		resp, _ := n.handleDecodedFetch(t.Context(), req)
		require.Equal(t, partition.OK, resp.Code)
		require.Equal(t, lateness, time.Since(begun))
	})
}

// A fetch with a higher sequence number never acknowledges less than one with a lower number.
func TestLaterFetchNeverAcknowledgesLowerOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 2})
		c.waitForISRSize(id, 2)
		n := c.leaderNode(id)
		var newest int64
		var ack log.Offset
		seen := make(map[int64]log.Offset)
		c.net.Lose(func(_, _ transport.Addr, f transport.Frame) bool {
			var req replica.FetchRequest
			if f.Kind == transport.Kind(KindFetch) && req.Decode(f.Head) == nil && len(req.Partitions) == 1 {
				n.mu.Lock() // borrowed to guard seen; no caller holds it here
				seen[req.Sequence] = req.Partitions[0].Ack
				n.mu.Unlock()
			}
			return false
		})
		for _, m := range c.brokers {
			m.disk.Delay(maxFlushWait + 50*time.Microsecond) // so that acks get requests of their own
		}
		for range 300 {
			require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		require.Greater(t, len(seen), 300)
		for newest = range int64(len(seen)) {
			if a, ok := seen[newest]; ok {
				require.GreaterOrEqual(t, a, ack, "request %d", newest)
				ack = a
			}
		}
	})
}

// A follower in another process needs only one fetch per record, even if records arrive singly with
// short pauses.
func TestRemoteFollowerFetchesOncePerRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newInProcessReplicationCluster(t, partition.TopicConfig{})
		for other := range c.brokers {
			if other != n.self {
				c.net.Delay(transport.Addr(brokerAddr(n.self)), transport.Addr(brokerAddr(other)), time.Millisecond) // the delay disables in-process replication
			}
		}
		const records = 100
		send := func() {
			for range records {
				require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
				time.Sleep(4 * time.Millisecond)
			}
		}
		send()
		before := c.brokers[n.self].fetchCount()
		send()
		require.InDelta(t, 2*records, c.brokers[n.self].fetchCount()-before, 10)
		time.Sleep(n.cfg.FetchWait)
		for _, m := range c.brokers {
			require.Equal(t, n.replica(id).HighWatermark(), m.node.replica(id).HighWatermark(), "broker %d", m.id)
		}
	})
}
