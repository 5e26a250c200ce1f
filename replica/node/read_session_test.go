package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// sessionClient is a consumer with a fetch session, driven by the test.
type sessionClient struct {
	t       *testing.T
	n       *Node
	session int64
	epoch   int32
}

type sessionResult struct {
	resp partition.SessionResponse
	data [][]byte
	took time.Duration
}

// send sends the session's next request in the background.
func (r *sessionClient) send(ctx context.Context, maxBytes int32, parts ...partition.ReadPartition) <-chan sessionResult {
	req := partition.SessionRequest{
		Session: r.session, Epoch: r.epoch, MaxWaitMs: 60_000, MaxBytes: maxBytes, Partitions: parts,
	}
	r.epoch++
	done := make(chan sessionResult, 1)
	begun := time.Now()
	go func() {
		resp, data := r.n.HandleReadSession(ctx, req)
		done <- sessionResult{resp, data, time.Since(begun)}
	}()
	return done
}

// openSession opens a session for the topic's first partitions, from offset 0. It completes the
// first request by producing to partition 0.
func openSession(t *testing.T, n *Node, topic partition.ID, partitions int) *sessionClient {
	r := &sessionClient{t: t, n: n}
	parts := make([]partition.ReadPartition, partitions)
	for i := range parts {
		parts[i] = readPartitionAt(topic, i, 0)
	}
	first := r.send(t.Context(), 1<<20, parts...)
	synctest.Wait()
	require.Empty(t, first)
	produceToPartitions(t, n, topic, 0)
	res := <-first
	require.NotZero(t, res.resp.Session)
	require.Equal(t, []int{0}, partitionsInResponse(res))
	require.EqualValues(t, len(res.data[0]), n.workers.counters.snapshot().Topics[0].Read, "it shows in the metrics")
	r.session = res.resp.Session
	return r
}

func readPartitionAt(topic partition.ID, n int, at log.Offset) partition.ReadPartition {
	return partition.ReadPartition{ID: nthPartition(topic, n), Epoch: log.NoEpoch, From: at, MaxBytes: 1 << 20}
}

func nthPartition(topic partition.ID, n int) partition.ID {
	return partition.ID{Topic: topic.Topic, Partition: partition.PartitionID(n)}
}

func produceToPartitions(t *testing.T, n *Node, topic partition.ID, to ...int) {
	t.Helper()
	for _, p := range to {
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(nthPartition(topic, p)), newBatch(1, 100)).Code)
		synctest.Wait() // a session is notified just after the producer
	}
}

// partitionsInResponse returns the partition numbers in a response.
func partitionsInResponse(res sessionResult) []int {
	var all []int
	for _, p := range res.resp.Partitions {
		all = append(all, int(p.ID.Partition))
	}
	return all
}

func newReadSessionCluster(t *testing.T) (*testCluster, partition.ID, *Node) {
	c := newCluster(t, 1)
	topic := c.createTopic(partition.TopicConfig{Name: "rides", Partitions: 20})
	for i := range 20 {
		c.waitFor("leader", func() bool { return c.leaderNode(nthPartition(topic, i)) != nil })
	}
	return c, topic, c.node(1)
}

func TestReadSessionReturnsEachPartitionOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, topic, n := newReadSessionCluster(t)
		r := openSession(t, n, topic, 20)
		got := r.send(t.Context(), 1<<20)
		synctest.Wait()
		produceToPartitions(t, n, topic, 0) // partition 0 was returned, and has not been requested again
		synctest.Wait()
		require.Empty(t, got)
		produceToPartitions(t, n, topic, 7)
		res := <-got
		require.Equal(t, []int{7}, partitionsInResponse(res))
		require.Len(t, res.data[0], len(newBatch(1, 100)))
		require.EqualValues(t, 1, res.resp.Partitions[0].HighWatermark)

		res = <-r.send(t.Context(), 1<<20, readPartitionAt(topic, 0, 1), readPartitionAt(topic, 7, 1))
		require.Equal(t, []int{0}, partitionsInResponse(res), "available records are returned at once")
		require.Zero(t, res.took)
		res = <-r.send(t.Context(), 1<<20, readPartitionAt(topic, 7, 0))
		require.Equal(t, []int{7}, partitionsInResponse(res), "a partition may be requested again before it is returned")
		res = <-r.send(t.Context(), 1<<20)
		require.Empty(t, partitionsInResponse(res))
		require.Equal(t, time.Minute, res.took)
	})
}

func TestReadSessionDefersPartitionsBeyondMaxBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, topic, n := newReadSessionCluster(t)
		r := openSession(t, n, topic, 20)
		produceToPartitions(t, n, topic, 5, 3, 9, 1)
		most := int32(len(newBatch(1, 100)) + 1)
		require.Equal(t, []int{5, 3}, partitionsInResponse(<-r.send(t.Context(), most)))
		produceToPartitions(t, n, topic, 2)
		require.Equal(t, []int{9, 1}, partitionsInResponse(<-r.send(t.Context(), most, readPartitionAt(topic, 5, 0))))
		require.Equal(t, []int{2, 5}, partitionsInResponse(<-r.send(t.Context(), most)))
	})
}

// A consumer can add partitions while its request is waiting, without canceling that request.
func TestReadSessionNextRequestEndsCurrentWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, topic, n := newReadSessionCluster(t)
		r := openSession(t, n, topic, 20)
		one := r.send(t.Context(), 1<<20)
		time.Sleep(time.Second)
		two := r.send(t.Context(), 1<<20, readPartitionAt(topic, 0, 1))
		res := <-one
		require.Equal(t, time.Second, res.took)
		require.False(t, res.resp.Lost)
		require.Empty(t, partitionsInResponse(res))
		synctest.Wait()
		require.Empty(t, two)
		produceToPartitions(t, n, topic, 0)
		require.Equal(t, []int{0}, partitionsInResponse(<-two))
	})
}

func TestReadSessionReportsLostSession(t *testing.T) {
	for name, lose := range map[string]func(r *sessionClient, topic partition.ID){
		"a request is missing":      func(r *sessionClient, _ partition.ID) { r.epoch++ },
		"the session ID is unknown": func(r *sessionClient, _ partition.ID) { r.session++ },
		"a request is repeated": func(r *sessionClient, topic partition.ID) {
			produceToPartitions(r.t, r.n, topic, 1)
			require.Equal(r.t, []int{1}, partitionsInResponse(<-r.send(r.t.Context(), 1<<20)))
			r.epoch--
		},
		"a response may not have arrived": func(r *sessionClient, _ partition.ID) {
			ctx, cancel := context.WithCancel(r.t.Context())
			got := r.send(ctx, 1<<20)
			synctest.Wait()
			cancel()
			require.True(r.t, (<-got).resp.Lost)
		},
		"a new session has replaced it": func(r *sessionClient, topic partition.ID) {
			next := sessionClient{t: r.t, n: r.n, session: r.session}
			produceToPartitions(r.t, r.n, topic, 1)
			require.NotZero(r.t, (<-next.send(r.t.Context(), 1<<20, readPartitionAt(topic, 1, 0))).resp.Session)
		},
		"it is idle for two minutes": func(*sessionClient, partition.ID) { time.Sleep(sessionIdleTimeout + 2*time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, topic, n := newReadSessionCluster(t)
				r := openSession(t, n, topic, 20)
				lose(r, topic)
				res := <-r.send(t.Context(), 1<<20)
				require.True(t, res.resp.Lost)
				require.Zero(t, res.took)
				time.Sleep(sessionIdleTimeout + 2*time.Second)
				require.Zero(t, n.Stats().Parked, "no wait-list entries remain")
				require.Empty(t, n.consumerSessions.sessions)
			})
		})
	}
}

func TestReadSessionCountIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, topic, n := newReadSessionCluster(t)
		produceToPartitions(t, n, topic, 0)
		read := func() partition.SessionResponse {
			r := sessionClient{t: t, n: n}
			res := <-r.send(t.Context(), 1<<20, readPartitionAt(topic, 0, 0), readPartitionAt(topic, 1, 0))
			require.Equal(t, []int{0}, partitionsInResponse(res))
			return res.resp
		}
		for range maxConsumerSessions {
			require.NotZero(t, read().Session)
		}
		parked := n.Stats().Parked
		require.Zero(t, read().Session, "the request is served without a session")
		require.Equal(t, parked, n.Stats().Parked)
		time.Sleep(sessionIdleTimeout + 2*time.Second)
		require.NotZero(t, read().Session)
	})
}

// Once a leadership has ended, the log may hold another leader's records, so the session must not
// read from it.
func TestReadSessionReportsLostLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, topic, n := newReadSessionCluster(t)
		r := openSession(t, n, topic, 20)
		got := r.send(t.Context(), 1<<20)
		synctest.Wait()
		copied := n.replica(nthPartition(topic, 4))
		copied.Retire()
		copied.WakeDelayedFetches()
		res := <-got
		require.Equal(t, []int{4}, partitionsInResponse(res))
		require.Equal(t, partition.NotLeader, res.resp.Partitions[0].Code)
		require.Empty(t, res.data[0])

		res = <-r.send(t.Context(), 1<<20, readPartitionAt(topic, 0, 9))
		require.Equal(t, partition.OutOfRange, res.resp.Partitions[0].Code, "an error is answered at once")
	})
}
