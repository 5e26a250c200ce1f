package node

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/rand"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/window"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

func TestProduceRejectsInvalidRequests(t *testing.T) {
	flipped := append(log.Batch(nil), newBatch(1, 10)...)
	flipped[len(flipped)-1] ^= 1
	for _, tt := range []struct {
		name  string
		edit  func(*partition.ProduceRequest)
		batch log.Batch
		want  partition.Code
	}{
		{"no batch", nil, nil, partition.CorruptBatch},
		{"half a batch", nil, newBatch(1, 100)[:80], partition.CorruptBatch},
		{"two batches", nil, append(newBatch(1, 10), newBatch(1, 10)...), partition.CorruptBatch},
		{"a flipped bit", nil, flipped, partition.CorruptBatch},
		{"a batch above the topic's limit", nil, newBatch(1, 5000), partition.BatchTooLarge},
		{"records too large when decompressed", nil, compressedBatch(log.Gzip, 70_000), partition.BatchTooLarge},
		{"invalid compressed data", nil, falselyCompressedBatch(log.Zstd), partition.CorruptBatch},
		{"compression by codec 5", nil, falselyCompressedBatch(5), partition.Unsupported},
		{"a locally built batch above the topic's limit", markLocallyBuilt(5100), newBatch(1, 5000), partition.BatchTooLarge},
		{"locally built records too large when decompressed", markLocallyBuilt(70_100), compressedBatch(log.Gzip, 70_000), partition.BatchTooLarge},
		{"invalid acks", func(r *partition.ProduceRequest) { r.Acks = 9 }, newBatch(1, 10), partition.Malformed},
		{"an unknown partition", func(r *partition.ProduceRequest) { r.ID.Partition = 7 }, newBatch(1, 10), partition.UnknownPartition},
		{"a past epoch", func(r *partition.ProduceRequest) { r.Epoch = 0 }, newBatch(1, 10), partition.FencedEpoch},
		{"a future epoch", func(r *partition.ProduceRequest) { r.Epoch = 99 }, newBatch(1, 10), partition.UnknownEpoch},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1)
				id := c.createTopic(partition.TopicConfig{Name: "rides", MaxBatchBytes: 4096})
				require.NoError(t, c.stopBroker(1)) // the restart ends an epoch
				c.startBroker(1)
				c.waitFor("leader", func() bool { return c.leaderNode(id) != nil })
				req := acksAllRequest(id)
				if tt.edit != nil {
					tt.edit(&req)
				}
				got := c.node(1).Produce(t.Context(), req, tt.batch)
				require.Equal(t, tt.want, got.Code)
				require.False(t, got.Code.OutcomeUnknown())
				if r := c.node(1).replica(id); r != nil {
					require.Zero(t, r.Log.End())
				}
			})
		})
	}
}

// markLocallyBuilt marks a request's batch as built by this process, with the given uncompressed
// size.
func markLocallyBuilt(size int) func(*partition.ProduceRequest) {
	return func(r *partition.ProduceRequest) { r.Built = size }
}

// compressedBatch returns a compressed batch of one large record.
func compressedBatch(codec log.Compression, size int) log.Batch {
	var b log.Builder
	b.Append(1_000, nil, make([]byte, size), nil)
	return b.Compress(codec)
}

// falselyCompressedBatch returns an uncompressed batch whose header names a codec.
func falselyCompressedBatch(codec log.Compression) log.Batch {
	b := newBatch(1, 10)
	b[22] = byte(codec)
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}

// The size limit applies to the compressed batch, and every replica stores its records unchanged.
func TestCompressedBatchesAreStoredUnchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 2, MaxBatchBytes: 4096, Retention: -1})
		c.waitForISRSize(id, 2)
		var want [][]byte
		for _, codec := range []log.Compression{log.Gzip, log.Snappy, log.LZ4, log.Zstd} {
			b := compressedBatch(codec, 60_000)
			require.Equal(t, codec, b.Compression())
			require.Equal(t, partition.OK, c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), b).Code)
			want = append(want, b[log.BatchOverhead:])
		}
		for n := range 2 {
			r := c.node(partition.BrokerID(n + 1)).replica(id)
			data, err := r.Log.Read(0, r.Log.End(), 1<<20)
			require.NoError(t, err)
			for _, section := range want {
				var b log.Batch
				b, data, err = log.SplitBatch(data)
				require.NoError(t, err)
				require.Equal(t, section, []byte(b[log.BatchOverhead:]))
				for rec, err := range b.Records() {
					require.NoError(t, err)
					require.Len(t, rec.Value, 60_000)
				}
			}
			require.Empty(t, data)
		}
	})
}

func TestProduceToFollowerReturnsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1})
		leader := c.leaderNode(id)
		other := c.node(3 - leader.self)
		c.waitFor("the other's metadata", func() bool { _, ok := other.State(id); return ok })
		got := other.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10))
		require.Equal(t, partition.NotLeader, got.Code)
		require.Equal(t, leader.self, got.Leader)
	})
}

func TestProduceHonorsRaisedMaxBatchBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "films", MaxBatchBytes: 4 << 20})
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(1, 3<<20)).Code)
		require.NoError(t, c.stopBroker(1))
		c.startBroker(1)
		c.waitFor("leader", func() bool { return c.leaderNode(id) != nil })
		require.Equal(t, partition.OK, c.node(1).Produce(t.Context(), acksAllRequest(id), newBatch(1, 3<<20)).Code)
	})
}

// TestProduceWaitsAccordingToAcks checks when each combination of durability and acks responds, and what is durable by
// then. Each sync takes 10 ms.
func TestProduceWaitsAccordingToAcks(t *testing.T) {
	const sync = 10 * time.Millisecond
	for _, tt := range []struct {
		name       string
		durability partition.Durability
		acks       partition.Acks
		flushed    bool // on the leader, at the time of the response
		committed  bool
	}{
		{"synced, all", partition.Synced, partition.AcksAll, true, true},
		{"synced, leader", partition.Synced, partition.AcksLeader, true, false},
		{"synced, none", partition.Synced, partition.AcksNone, false, false},
		{"unsynced, all", partition.Unsynced, partition.AcksAll, false, true},
		{"unsynced, leader", partition.Unsynced, partition.AcksLeader, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2)
				id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 2, Durability: tt.durability})
				c.waitForISRSize(id, 2)
				n := c.leaderNode(id)
				require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
				time.Sleep(time.Second)
				for _, m := range c.brokers {
					m.disk.Delay(sync)
				}
				// Disconnect the follower, so that nothing is committed.
				r, follower := n.replica(id), 3-n.self
				c.net.Cut(transport.Addr(brokerAddr(follower)), transport.Addr(brokerAddr(n.self)))
				answered := make(chan time.Duration, 1)
				begun := time.Now()
				go func() {
					req := acksAllRequest(id)
					req.Acks = tt.acks
					if n.Produce(t.Context(), req, newBatch(1, 10)).Code == partition.OK {
						answered <- time.Since(begun)
					}
				}()
				time.Sleep(100 * time.Millisecond)
				if !tt.committed {
					took := <-answered
					require.Equal(t, tt.flushed, took >= sync, "answered after %v", took)
					require.Equal(t, log.Offset(1), r.HighWatermark())
					return
				}
				require.Empty(t, answered)
				require.Equal(t, log.Offset(1), r.HighWatermark())
				c.net.Heal()
				<-answered
				require.Equal(t, log.Offset(2), r.HighWatermark())
				require.Equal(t, log.Offset(2), c.node(follower).replica(id).Log.End())
				if tt.flushed {
					require.Equal(t, log.Offset(2), c.node(follower).replica(id).Log.Flushed())
				} else {
					require.Less(t, c.node(follower).replica(id).Log.Flushed(), log.Offset(2), "no sync was required")
				}
			})
		})
	}
}

// newBlockedFollowerCluster returns a cluster of two in which the follower is alive, but its
// fetches are dropped.
func newBlockedFollowerCluster(t *testing.T) (*testCluster, partition.ID, *Node) {
	c := newCluster(t, 2)
	id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 2})
	c.waitForISRSize(id, 2)
	n := c.leaderNode(id)
	c.net.Lose(func(_, to transport.Addr, f transport.Frame) bool {
		return string(to) == brokerAddr(n.self) && f.Kind == transport.Kind(KindFetch)
	})
	return c, id, n
}

func TestTimedOutProduceRequestIsRemovedFromWaitList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, n := newBlockedFollowerCluster(t)
		req := acksAllRequest(id)
		req.TimeoutMs = 50
		begun := time.Now()
		require.Equal(t, partition.TimedOut, n.Produce(t.Context(), req, newBatch(1, 10)).Code)
		require.Equal(t, 50*time.Millisecond, time.Since(begun))
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		require.Equal(t, partition.TimedOut, n.Produce(ctx, acksAllRequest(id), newBatch(1, 10)).Code)
		r := n.replica(id)
		r.runExclusively(func(time.Time) { require.False(t, r.HasProducers()) })
		c.net.Heal()
		c.waitFor("high watermark", func() bool { return r.HighWatermark() == 2 })
	})
}

// An uncommitted batch at the end of an idle log would keep its whole segment from being compacted.
func TestBatchIsCommittedIfCallerGivesUpDuringAppend(t *testing.T) {
	for name, giveUp := range map[string]func(*testing.T, *Node, partition.ID){
		"producer": func(t *testing.T, n *Node, id partition.ID) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			require.Equal(t, partition.TimedOut, n.Produce(ctx, acksAllRequest(id), newBatch(1, 10)).Code)
		},
		"coordinator": func(t *testing.T, n *Node, id partition.ID) {
			r := n.replica(id)
			time.AfterFunc(time.Millisecond, func() { n.diskStalled.set(true) })
			_, err := (&LeaderLog{replica: r, epoch: r.Role().Epoch}).Append([]log.Record{newRecord("a")})
			require.ErrorIs(t, err, partition.TimedOut)
			n.diskStalled.set(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1)
				id := c.createTopic(partition.TopicConfig{Name: "rides"})
				n := c.leaderNode(id)
				release := c.brokers[1].disk.Hold(syncOps, "") // the first append of an epoch waits for a sync
				giveUp(t, n, id)
				release()
				synctest.Wait()
				require.Equal(t, log.Offset(1), n.replica(id).Log.End())
				require.Equal(t, log.Offset(1), n.replica(id).HighWatermark())
			})
		})
	}
}

func TestWaitingProducersFailWhenLeadershipEnds(t *testing.T) {
	for _, tt := range []struct {
		name string
		end  func(c *testCluster, n *Node)
		want partition.Code
	}{
		{"by a stop", func(c *testCluster, n *Node) { _ = c.stopBroker(n.self) }, partition.Resigned},
		{"by a failing disk", func(c *testCluster, n *Node) {
			r := c.leaderNode(c.firstPartition()).replica(c.firstPartition())
			r.submitOp(nonBlockingOp(func() { r.Fail(errors.New("bad disk")) }))
		}, partition.StorageFailed},
		{"by fencing, though the metadata still names it", func(c *testCluster, n *Node) {
			c.quorum.setLeader(partition.NoBroker) // prevents a new election
			b, _ := n.Broker(n.self)
			c.quorum.propose(partition.EncodeRecords([]partition.Record{partition.ChangeBroker{ID: n.self, Epoch: b.Epoch, Fenced: true}}))
		}, partition.Resigned},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, id, n := newBlockedFollowerCluster(t)
				codes := make(chan partition.Code, 3)
				for range 3 {
					go func() { codes <- n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code }()
				}
				time.Sleep(100 * time.Millisecond)
				require.Empty(t, codes)
				tt.end(c, n)
				for range 3 {
					code := <-codes
					require.Equal(t, tt.want, code)
					require.True(t, code.OutcomeUnknown())
				}
			})
		})
	}
}

// firstPartition returns the first partition of the only topic.
func (c *testCluster) firstPartition() partition.ID {
	for _, m := range c.brokers {
		if m.node != nil {
			for _, t := range m.node.Topics() {
				return partition.ID{Topic: t.ID}
			}
		}
	}
	return partition.ID{}
}

// A request to a stopped broker fails at once, instead of waiting for role changes that will never
// be applied.
func TestStoppedNodeRejectsRequestsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		n := c.node(1)
		n.Fail(errors.New("no more"))
		<-n.ctx.Done()
		n.mu.Lock()
		n.notifyChanged()
		n.mu.Unlock()
		err := <-c.brokers[1].runErr
		require.ErrorContains(t, err, "no more")
		c.brokers[1].runErr <- nil
		begun := time.Now()
		require.Equal(t, partition.NotLeader, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		got, _ := n.HandleRead(t.Context(), partition.ReadRequest{MaxWaitMs: 60_000, Partitions: []partition.ReadPartition{{ID: id, Epoch: log.NoEpoch}}})
		require.Equal(t, partition.NotLeader, got.Partitions[0].Code)
		require.Zero(t, time.Since(begun))
	})
}

// A full disk rejects writes, but the broker keeps running and resumes when there is free space.
func TestFullDiskRejectsWritesWithoutStoppingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		n, disk := c.node(1), c.brokers[1].disk
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		disk.FailNth(logtest.Write, 1, syscall.ENOSPC)
		code := n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code
		require.Equal(t, partition.DiskFull, code)
		require.False(t, code.OutcomeUnknown())
		resp := n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10))
		require.Equal(t, partition.OK, resp.Code)
		require.Equal(t, log.Offset(1), resp.First)

		disk.FailNth(logtest.Create, 1, syscall.ENOSPC) // creating the new partition is retried
		other := c.createTopic(partition.TopicConfig{Name: "other"})
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(other), newBatch(1, 10)).Code)
		require.NoError(t, c.stopBroker(1))
	})
}

func TestDiskFailureStopsNode(t *testing.T) {
	bad := errors.New("bad disk")
	for _, tt := range []struct {
		name string
		op   logtest.Op
		err  error
		want partition.Code
	}{
		{"a sync", logtest.Sync, bad, partition.StorageFailed},
		{"a sync on a full disk", logtest.Sync, syscall.ENOSPC, partition.StorageFailed},
		{"a write", logtest.Write, bad, partition.StorageFailed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1)
				id := c.createTopic(partition.TopicConfig{Name: "rides"})
				m := c.brokers[1]
				require.Equal(t, partition.OK, m.node.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
				m.disk.FailNth(tt.op, 1, tt.err)
				require.Equal(t, tt.want, m.node.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
				err := <-m.runErr
				require.ErrorIs(t, err, tt.err)
				require.ErrorContains(t, err, "broker 1: storage: ")
				require.Equal(t, partition.NotLeader, m.node.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code, "nothing is written any more")
				m.runErr <- nil
				_ = c.stopBroker(1)
				require.Empty(t, fileHex(t, m.disk, "data/clean"))
			})
		})
	}
}

// With many concurrent producers, each record is stored once, at the offset in its response, and in
// its sender's order. Run this test with the race detector.
func TestConcurrentProducersKeepTheirOrder(t *testing.T) {
	for _, durability := range []partition.Durability{partition.Synced, partition.Unsynced} {
		t.Run(durability.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 2)
				id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 2, Durability: durability})
				c.waitForISRSize(id, 2)
				n := c.leaderNode(id)
				for _, m := range c.brokers {
					m.disk.Delay(100 * time.Microsecond)
				}
				const senders, each = 16, 60
				offsetsBySender := make([][]log.Offset, senders)
				var sending sync.WaitGroup
				for s := range senders {
					sending.Go(func() {
						acks := rand.New(rand.NewSource(int64(s)))
						for range each {
							req := acksAllRequest(id)
							req.Acks = partition.Acks(acks.Intn(3))
							resp := n.Produce(t.Context(), req, newBatch(1, s))
							if resp.Code != partition.OK {
								t.Errorf("sender %d: %v", s, resp.Code)
								return
							}
							offsetsBySender[s] = append(offsetsBySender[s], resp.First)
						}
					})
				}
				sending.Wait()
				r := n.replica(id)
				c.waitFor("all committed", func() bool { return r.HighWatermark() == senders*each })
				sizes := make(map[log.Offset]int)
				for _, m := range c.brokers {
					at := log.Offset(0)
					for at < senders*each {
						data, err := m.node.replica(id).Log.Read(at, senders*each, 1<<20)
						require.NoError(t, err)
						for len(data) > 0 {
							var b log.Batch
							b, data, err = log.SplitBatch(data)
							require.NoError(t, err)
							for rec, err := range b.Records() {
								require.NoError(t, err)
								sizes[rec.Offset] = len(rec.Value)
							}
							at = b.Next()
						}
					}
				}
				for s, offsets := range offsetsBySender {
					require.IsIncreasing(t, offsets)
					for _, off := range offsets {
						require.Equal(t, s, sizes[off], "offset %d", off)
					}
				}
			})
		})
	}
}

// A flush does not cover the records that are appended while it runs.
func TestFlushDoesNotAcknowledgeLaterAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides"})
		n := c.node(1)
		r := n.replica(id)
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		c.brokers[1].disk.Delay(10 * time.Millisecond)
		first := make(chan partition.Code, 1)
		go func() { first <- n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code }()
		time.Sleep(5 * time.Millisecond)
		second := make(chan partition.Code, 1)
		go func() { second <- n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code }()
		time.Sleep(6 * time.Millisecond)
		require.Equal(t, partition.OK, <-first)
		require.Empty(t, second)
		require.Equal(t, log.Offset(3), r.Log.End())
		require.Equal(t, log.Offset(2), r.HighWatermark())
		require.Equal(t, partition.OK, <-second)
	})
}

// idempotentBatch returns a batch of two records with a producer ID, epoch and first sequence
// number.
func idempotentBatch(producer int64, epoch int16, first int32) log.Batch {
	var b log.Builder
	b.Append(1_000, nil, []byte("a"), nil)
	b.Append(1_000, nil, []byte("b"), nil)
	b.Identify(producer, epoch, first)
	return b.Build()
}

func TestProduceDeduplicatesRetriedBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2, Retention: -1})
		c.waitForISRSize(id, 3)
		send := func(b log.Batch) partition.ProduceResponse {
			c.waitFor("leader", func() bool { return c.leaderNode(id) != nil })
			return c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), b)
		}
		for n := range int32(7) {
			require.Equal(t, partition.OK, send(idempotentBatch(5, 0, 2*n)).Code)
		}
		require.EqualValues(t, 8, send(idempotentBatch(5, 0, 8)).First)
		first := c.leaderNode(id)
		c.quorum.setLeader(1 + first.self%3) // keeps the controller on another broker
		require.NoError(t, c.stopBroker(first.self))
		c.waitFor("another leader", func() bool { return c.leaderNode(id) != nil && c.leaderNode(id) != first })
		for _, n := range []int32{8, 12, 4} {
			got := send(idempotentBatch(5, 0, n))
			require.Equal(t, partition.OK, got.Code)
			require.EqualValues(t, n, got.First)
			require.Equal(t, c.leaderNode(id).self, got.Leader)
		}
		require.Equal(t, partition.OutOfSequence, send(idempotentBatch(5, 0, 2)).Code, "too old to be known")
		require.Equal(t, partition.OutOfSequence, send(idempotentBatch(5, 0, 16)).Code, "the one before it is missing")
		require.Equal(t, partition.OK, send(idempotentBatch(5, 1, 0)).Code)
		require.Equal(t, partition.StaleProducer, send(idempotentBatch(5, 0, 14)).Code)
		require.EqualValues(t, 16, c.leaderNode(id).replica(id).Log.End())
	})
}

// Batches may be reordered in transit. The leader restores their order.
func TestOutOfOrderBatchWaitsForPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 2, Retention: -1})
		c.waitForISRSize(id, 2)
		leader := c.leaderNode(id)
		began := time.Now()
		var sending sync.WaitGroup
		for _, n := range []int32{3, 1, 4, 2, 0} {
			sending.Go(func() {
				got := leader.Produce(t.Context(), acksAllRequest(id), idempotentBatch(5, 0, 2*n))
				if got.Code != partition.OK || got.First != log.Offset(2*n) {
					t.Errorf("batch %d: %+v", n, got)
				}
			})
			synctest.Wait()
		}
		sending.Wait()
		require.Less(t, time.Since(began), replica.ReorderTimeout)
	})
}

func TestOutOfOrderBatchWaitIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Retention: -1})
		leader := c.leaderNode(id)
		var mu sync.Mutex
		waits := make(map[time.Duration]int)
		began := time.Now()
		var sending sync.WaitGroup
		for n := range int32(window.DeepLimit) {
			sending.Go(func() {
				got := leader.Produce(t.Context(), acksAllRequest(id), idempotentBatch(5, 0, 2*n+2))
				mu.Lock()
				defer mu.Unlock()
				waits[time.Since(began)]++
				if got.Code != partition.OutOfSequence {
					t.Errorf("batch %d: %+v", n, got)
				}
			})
			synctest.Wait()
		}
		sending.Wait()
		require.Equal(t, map[time.Duration]int{0: 1, replica.ReorderTimeout: window.DeepLimit - 1}, waits, "the reorder buffer holds one window per producer")

		var code partition.Code
		sending.Go(func() { code = leader.Produce(t.Context(), acksAllRequest(id), idempotentBatch(5, 0, 2)).Code })
		synctest.Wait()
		require.NoError(t, c.stopBroker(1))
		sending.Wait()
		require.False(t, code == partition.OK || code.OutcomeUnknown(), "%v", code)
	})
}

func TestIdleProducerStateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The test spans two days, so infrequent heartbeats make it faster.
		c := newCluster(t, 1, func(cfg *Config) { cfg.HeartbeatInterval, cfg.SessionTimeout = time.Minute, 10*time.Minute })
		id := c.createTopic(partition.TopicConfig{Name: "rides", Retention: -1})
		send := func(first int32) partition.Code {
			return c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), idempotentBatch(5, 0, first)).Code
		}
		require.Equal(t, partition.OK, send(0))
		time.Sleep(idleProducerExpiry - time.Hour)
		require.Equal(t, partition.OK, send(2))
		time.Sleep(idleProducerExpiry + time.Hour)
		require.Equal(t, partition.UnknownProducer, send(4))
		require.Equal(t, partition.OK, send(0), "sequence 0 is accepted")
	})
}

func TestReorderBufferReleasesBatchesInSequence(t *testing.T) {
	var e replica.ReorderBuffer[int]
	for n := range 4 {
		require.True(t, e.Wait(idempotentBatch(5, 0, int32(2*n+2)), n))
	}
	require.True(t, e.Wait(idempotentBatch(6, 0, 10), 5), "another producer")
	_, ok := e.Next(idempotentBatch(7, 0, 0))
	require.False(t, ok)
	got, ok := e.Next(idempotentBatch(5, 0, 0))
	require.True(t, ok)
	require.Zero(t, got)
	require.True(t, e.Leave(2))
	require.False(t, e.Leave(2))
	rest := e.All()
	slices.Sort(rest)
	require.Equal(t, []int{1, 3, 5}, rest)
	require.Empty(t, e.All())
}
