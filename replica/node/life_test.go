package node

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/local"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/wire"
)

func TestCloseInEveryState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.createTopic(partition.TopicConfig{Name: "rides"})
		require.NoError(t, c.stop(1))

		n, err := Open(c.config(1)) // never run
		require.NoError(t, err)
		require.NoError(t, n.Close())
		require.NoError(t, n.Close())

		n, err = Open(c.config(1)) // failed before Run
		require.NoError(t, err)
		n.Attach(testPeers{}, fakeVoter{c.quorum, 1})
		n.Apply(1, []byte("no record at all"))
		require.ErrorContains(t, n.Run(t.Context()), "broker 1: metadata entry 1: ")
		require.NoError(t, n.Close())

		n, err = Open(c.config(1)) // canceled before Run
		require.NoError(t, err)
		n.Attach(testPeers{}, fakeVoter{c.quorum, 1})
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, n.Run(ctx))
		require.NoError(t, n.Close())
	})
}

// A dead leader is replaced at once, because the controller sees the heartbeat's connection break,
// and its probe finds no broker.
func TestDeadLeaderIsReplacedPromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
		c.waitISR(id, 3)
		for round := range 3 {
			require.Equal(t, partition.OK, c.leader(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
			dead := c.leader(id).self
			begun := time.Now()
			c.kill(dead)
			if c.quorum.leader == dead {
				c.quorum.setLeader(dead%3 + 1)
			}
			c.waitFor("another leader", func() bool { return c.leader(id) != nil })
			require.Equal(t, partition.OK, c.leader(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
			require.Less(t, time.Since(begun), time.Second)
			require.Equal(t, log.Offset(2*round+2), c.leader(id).replica(id).HighWatermark())
			c.start(dead)
			c.waitISR(id, 3)
		}
	})
}

// A broker takes no role until it has applied its own registration, because its metadata may be
// older than its log.
func TestBrokerTakesNoRoleBeforeApplyingRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1})
		c.waitISR(id, 2)
		c.kill(2)
		fetched := make(chan struct{}, 1)
		c.net.Lose(func(from, _ transport.Addr, f transport.Frame) bool {
			if from == "broker-2" && f.Kind == transport.Kind(KindFetch) {
				select {
				case fetched <- struct{}{}:
				default:
				}
			}
			return false
		})
		n, err := Open(c.config(2))
		require.NoError(t, err)
		c.quorum.join(2, n)
		c.quorum.pauseDelivery(2)
		c.run(2, n)
		c.waitFor("answer", func() bool { return n.Epoch() != 0 })
		time.Sleep(5 * time.Second)
		r := n.replica(id)
		require.True(t, r == nil || r.Follower == nil && r.Leader == nil)
		require.Empty(t, fetched)
		b, _ := c.node(1).Broker(2)
		require.True(t, b.Fenced, "it has not applied its registration")
		c.quorum.resumeDelivery(2)
		c.waitUnfenced(2)
		c.waitISR(id, 2)
	})
}

// A broker stops when another process registers with the same ID and directory.
func TestSupersededBrokerStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.node(1)
		req := control.RegisterRequest{Broker: partition.Broker{
			ID: 1, Addr: brokerAddr(1), Directory: n.Directory(), Incarnation: partition.UUID{9, 9},
		}}
		w := wire.NewWriter(nil)
		req.Encode(w)
		_, err := n.Handle(t.Context(), Message{Kind: KindRegister, Head: w.Bytes()})
		require.NoError(t, err)
		err = <-c.brokers[1].runErr
		require.ErrorIs(t, err, ErrSuperseded)
		require.NotContains(t, err.Error(), "storage")
		c.brokers[1].runErr <- nil
		require.NoError(t, c.stop(1))
		require.Empty(t, fileHex(t, c.brokers[1].disk, "data/clean"))
	})
}

func TestHandOverMovesLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
		c.waitISR(id, 3)
		n := c.leader(id)
		begun := time.Now()
		require.NoError(t, n.HandOver(t.Context()))
		require.Less(t, time.Since(begun), 100*time.Millisecond, "it does not wait for the next heartbeat")
		c.waitFor("another leader", func() bool { l := c.leader(id); return l != nil && l != n })
		require.NoError(t, c.stop(n.self))

		last := c.leader(id)
		c.quorum.setLeader(partition.NoBroker)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, last.HandOver(ctx), context.DeadlineExceeded)
	})
	synctest.Test(t, func(t *testing.T) {
		require.NoError(t, newCluster(t, 1).node(1).HandOver(t.Context()), "there is no other broker")
	})
}

// A replica may skip intermediate partition states, and never returns to an older one.
func TestAssignIgnoresOlderPartitionState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1})
		c.waitISR(id, 2)
		n := c.leader(id)
		st, _ := n.State(id)
		r := n.replica(id)
		other := 3 - n.self
		assign := func(edit func(*partition.State)) *local.Role {
			s := st
			edit(&s)
			r.runAsOwner(func(now time.Time) {
				r.assign(now, &replica.Assignment{State: &s, MinISR: 1, Self: n.Epoch(), Registered: true})
			})
			return r.Role()
		}
		before := r.Role()
		require.Same(t, before, assign(func(s *partition.State) { s.PartitionEpoch--; s.Epoch--; s.Leader = other }), "an older state")
		require.Same(t, before, assign(func(s *partition.State) { s.PartitionEpoch += 2; s.ISR = []partition.BrokerID{n.self} }), "the same epoch")
		// Two elections at once: the replica is the leader before and after, and never sees the
		// state between them.
		again := assign(func(s *partition.State) { s.PartitionEpoch += 4; s.Epoch += 2 })
		require.Equal(t, &local.Role{Epoch: st.Epoch + 2, Leader: n.self, Leads: true}, again)
		require.Equal(t, &local.Role{Epoch: st.Epoch + 3}, assign(func(s *partition.State) { s.PartitionEpoch += 5; s.Epoch += 3; s.Leader = partition.NoBroker }))
		require.Equal(t, &local.Role{Epoch: st.Epoch + 4, Leader: other}, assign(func(s *partition.State) { s.PartitionEpoch += 6; s.Epoch += 4; s.Leader = other }))
	})
}

// Fetched records that do not fit the log are the leader's fault, and must not count as a disk
// failure.
func TestOutOfOrderFetchedBatchDoesNotFailNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 2})
		c.waitISR(id, 2)
		n := c.node(3 - c.leader(id).self)
		c.waitFor("follower", func() bool { r := n.replica(id); return r != nil && r.Role().Leader != partition.NoBroker })
		r := n.replica(id)
		stray := append(log.Batch(nil), newBatch(1, 10)...)
		stray.Place(7, 0)
		done := make(chan struct{})
		r.submit(nonBlockingOp(func() {
			r.Carry(time.Now(), replica.Output{Append: stray})
			close(done)
		}))
		<-done
		require.NoError(t, n.ctx.Err())
		require.Zero(t, r.Log.End())
		require.Equal(t, partition.OK, c.leader(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
	})
}

// createTopicGated starts creating a topic whose proposal waits for the quorum's gate. It returns
// the number of entries before that, and a channel for the result.
func (c *testCluster) createTopicGated(n *Node) (entries int, result <-chan partition.Code) {
	c.quorum.mu.Lock()
	c.quorum.gate = make(chan struct{})
	entries = len(c.quorum.entries)
	c.quorum.mu.Unlock()
	created := make(chan partition.Code, 1)
	go func() {
		req := partition.CreateTopicRequest{Config: partition.TopicConfig{Name: "rides", Partitions: 1}}
		created <- n.HandleCreateTopic(c.t.Context(), req, partition.UUID{1}).Code
	}()
	synctest.Wait()
	return entries, created
}

// If a proposal from an earlier term fails late, the current term's proposal is unaffected.
func TestControllerIgnoresDroppedProposalOfEarlierTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.node(1)
		n.mu.RLock()
		old := n.control.Term()
		n.mu.RUnlock()
		c.quorum.setLeader(partition.NoBroker)
		synctest.Wait()
		c.quorum.setLeader(1)
		synctest.Wait()
		n.mu.RLock()
		require.Greater(t, n.control.Term(), old)
		n.mu.RUnlock()
		before, created := c.createTopicGated(n)
		n.submit(control.Dropped{Term: old})
		time.Sleep(time.Second)
		close(c.quorum.gate)
		require.Equal(t, partition.OK, <-created)
		synctest.Wait()
		require.Len(t, c.quorum.entries, before+1, "it was proposed once")
	})
}

// A proposal that is delayed until its broker leads a later term must be dropped, because the state
// that it was based on may have changed.
func TestProposalFromEarlierTermIsNotCommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		n := c.node(1)
		synctest.Wait()
		before, created := c.createTopicGated(n)
		c.quorum.setLeader(partition.NoBroker)
		synctest.Wait()
		require.Equal(t, partition.NotController, <-created)
		c.quorum.setLeader(1)
		synctest.Wait()
		close(c.quorum.gate)
		synctest.Wait()
		c.quorum.mu.Lock()
		defer c.quorum.mu.Unlock()
		for _, data := range c.quorum.entries[before:] {
			records, err := partition.DecodeRecords(data)
			require.NoError(t, err)
			for _, r := range records {
				_, creates := r.(partition.CreateTopic)
				require.False(t, creates, "%+v", r)
			}
		}
	})
}

func TestLogErrorsMapToResponseCodes(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want partition.Code
	}{
		{errors.Join(log.ErrFailed, errKilled), partition.StorageFailed},
		{errors.Join(log.ErrFailed, syscall.ENOSPC), partition.StorageFailed},
		{syscall.ENOSPC, partition.DiskFull},
		{log.ErrTooLarge, partition.BatchTooLarge},
		{log.ErrUnsupported, partition.Unsupported},
		{log.ErrShort, partition.CorruptBatch},
		{log.ErrOutOfOrder, partition.CorruptBatch},
		{&log.CorruptError{}, partition.CorruptBatch},
		{errKilled, partition.StorageFailed},
	} {
		require.Equal(t, tt.want, replica.WriteCode(tt.err), "%v", tt.err)
		require.Equal(t, tt.want == partition.DiskFull, log.NoRoom(tt.err), "%v", tt.err)
	}
	require.Equal(t, partition.OutOfRange, replica.ReadCode(&log.RangeError{}))
	require.Equal(t, partition.CorruptBatch, replica.ReadCode(&log.CorruptError{}))
	require.Equal(t, partition.NotLeader, replica.ReadCode(log.ErrClosed))
	require.Equal(t, partition.StorageFailed, replica.ReadCode(errKilled))
}

// A sole replica whose disk was lost comes back with an empty log. Electing it would silently lose
// all acknowledged records. That still holds after another restart, when the directory is no longer
// new.
func TestWipedSoleReplicaIsNotElected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 1, Partitions: 3})
		for c.leader(id).self == 1 { // broker 1 runs the controller
			id.Partition++
			c.waitFor("leader", func() bool { return c.leader(id) != nil })
		}
		n := c.leader(id)
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		c.kill(n.self)
		time.Sleep(time.Second)
		c.brokers[n.self].disk = logtest.NewDisk(log.NewMemFS())
		cfg := c.config(n.self)
		cfg.Fresh = partition.UUID{0xEE}
		again, err := Open(cfg)
		require.NoError(t, err)
		c.run(n.self, again)
		for range 2 {
			c.waitUnfenced(n.self)
			time.Sleep(10 * time.Second)
			st, _ := c.node(1).State(id)
			require.Equal(t, partition.NoBroker, st.Leader)
			require.Equal(t, []partition.BrokerID{n.self}, st.LastKnownELR)
			c.kill(n.self)
			c.start(n.self)
		}
		// A replica of a new topic is not affected.
		c.waitUnfenced(n.self)
		fresh := c.createTopic(partition.TopicConfig{Name: "orders", Replicas: 3, MinISR: 2})
		c.waitISR(fresh, 3)
	})
}

// Once a rebuilt replica has caught up, it counts as complete, even after a restart.
func TestRebuiltReplicaIsCompleteAfterCatchingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
		c.waitISR(id, 3)
		require.Equal(t, partition.OK, c.leader(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		wiped := c.leader(id).self%3 + 1
		for wiped == 1 || wiped == c.leader(id).self {
			wiped = wiped%3 + 1
		}
		c.kill(wiped)
		time.Sleep(time.Second)
		c.brokers[wiped].disk = logtest.NewDisk(log.NewMemFS())
		cfg := c.config(wiped)
		cfg.Fresh = partition.UUID{0xEE}
		again, err := Open(cfg)
		require.NoError(t, err)
		c.run(wiped, again)
		c.waitISR(id, 3)
		c.waitFor("the label", func() bool { return !c.node(wiped).replica(id).Behind.Load() })
		c.kill(wiped)
		c.start(wiped)
		c.waitISR(id, 3)
		end, ok := c.node(wiped).logEnd(id)
		require.True(t, ok)
		require.False(t, end.Damaged)
	})
}
