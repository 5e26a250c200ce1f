package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/replica/internal/roles"
	"github.com/samsalog/samsa/transport"
)

// A broker takes no role until it has applied its own registration, because its metadata may be
// older than its log.
func TestBrokerTakesNoRoleBeforeApplyingRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1})
		c.waitForISRSize(id, 2)
		c.killBroker(2)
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
		n, err := Open(context.Background(), c.brokerConfig(2))
		require.NoError(t, err)
		c.quorum.addNode(2, n)
		c.quorum.pauseDelivery(2)
		c.runNode(2, n)
		c.waitFor("answer", func() bool { return n.Epoch() != 0 })
		time.Sleep(5 * time.Second)
		r := n.replica(id)
		require.True(t, r == nil || r.Follower == nil && r.Leader == nil)
		require.Empty(t, fetched)
		b, _ := c.node(1).Broker(2)
		require.True(t, b.Fenced, "it has not applied its registration")
		c.quorum.resumeDelivery(2)
		c.waitUnfenced(2)
		c.waitForISRSize(id, 2)
	})
}

// A replica may skip intermediate partition states, and never returns to an older one.
func TestReplicaIgnoresOlderPartitionState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1})
		c.waitForISRSize(id, 2)
		n := c.leaderNode(id)
		st, _ := n.State(id)
		r := n.replica(id)
		other := 3 - n.self
		assign := func(edit func(*partition.State)) *local.Role {
			s := st
			edit(&s)
			r.runExclusively(func(now time.Time) {
				r.applyAssignment(now, &replica.Assignment{State: &s, MinISR: 1, Self: n.Epoch(), Registered: true})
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
		c.waitForISRSize(id, 2)
		n := c.node(3 - c.leaderNode(id).self)
		c.waitFor("follower", func() bool { r := n.replica(id); return r != nil && r.Role().Leader != partition.NoBroker })
		r := n.replica(id)
		stray := append(log.Batch(nil), newBatch(1, 10)...)
		stray.Place(7, 0)
		done := make(chan struct{})
		r.submitOp(nonBlockingOp(func() {
			r.Apply(time.Now(), replica.Output{Append: stray})
			close(done)
		}))
		<-done
		require.NoError(t, n.ctx.Err())
		require.Zero(t, r.Log.End())
		require.Equal(t, partition.OK, c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
	})
}

// A sole replica whose disk was lost comes back with an empty log. Electing it would silently lose
// all acknowledged records. That still holds after another restart, when the directory is no longer
// new.
func TestWipedSoleReplicaIsNotElected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 1, Partitions: 3})
		for c.leaderNode(id).self == 1 { // broker 1 runs the controller
			id.Partition++
			c.waitFor("leader", func() bool { return c.leaderNode(id) != nil })
		}
		n := c.leaderNode(id)
		require.Equal(t, partition.OK, n.Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		c.killBroker(n.self)
		time.Sleep(time.Second)
		c.brokers[n.self].disk = logtest.NewDisk(log.NewMemFS())
		cfg := c.brokerConfig(n.self)
		cfg.Fresh = partition.UUID{0xEE}
		again, err := Open(context.Background(), cfg)
		require.NoError(t, err)
		c.runNode(n.self, again)
		for range 2 {
			c.waitUnfenced(n.self)
			time.Sleep(10 * time.Second)
			st, _ := c.node(1).State(id)
			require.Equal(t, partition.NoBroker, st.Leader)
			require.Equal(t, []partition.BrokerID{n.self}, st.LastKnownELR)
			c.killBroker(n.self)
			c.startBroker(n.self)
		}
		// A replica of a new topic is not affected.
		c.waitUnfenced(n.self)
		fresh := c.createTopic(partition.TopicConfig{Name: "orders", Replicas: 3, MinISR: 2})
		c.waitForISRSize(fresh, 3)
	})
}

// Once a rebuilt replica has caught up, it counts as complete, even after a restart.
func TestRebuiltReplicaIsCompleteAfterCatchingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2})
		c.waitForISRSize(id, 3)
		require.Equal(t, partition.OK, c.leaderNode(id).Produce(t.Context(), acksAllRequest(id), newBatch(1, 10)).Code)
		wiped := c.leaderNode(id).self%3 + 1
		for wiped == 1 || wiped == c.leaderNode(id).self {
			wiped = wiped%3 + 1
		}
		c.killBroker(wiped)
		time.Sleep(time.Second)
		c.brokers[wiped].disk = logtest.NewDisk(log.NewMemFS())
		cfg := c.brokerConfig(wiped)
		cfg.Fresh = partition.UUID{0xEE}
		again, err := Open(context.Background(), cfg)
		require.NoError(t, err)
		c.runNode(wiped, again)
		c.waitForISRSize(id, 3)
		c.waitFor("the label", func() bool { return !c.node(wiped).replica(id).Behind.Load() })
		c.killBroker(wiped)
		c.startBroker(wiped)
		c.waitForISRSize(id, 3)
		end, ok := c.node(wiped).logEnd(id)
		require.True(t, ok)
		require.False(t, end.Damaged)
	})
}

// A topic that is deleted while its replica is being created leaves no directory behind.
func TestTopicDeletedDuringCreationLeavesNoDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		disk := c.brokers[1].disk
		end := disk.Inject(logtest.Fault{Op: logtest.Create, Name: "partition*", Hold: true})
		id := partition.ID{Topic: partition.UUID{0x55}}
		resp := c.node(1).HandleCreateTopic(t.Context(), partition.CreateTopicRequest{Config: partition.TopicConfig{Name: "late", Partitions: 1}}, id.Topic)
		require.Equal(t, partition.OK, resp.Code, resp.Text)
		time.Sleep(time.Second)
		got := c.node(1).HandleChange(t.Context(), partition.DeleteTopicRequest{Name: "late", Topic: id.Topic})
		require.Equal(t, partition.OK, got.Code)
		time.Sleep(time.Second)
		end()
		time.Sleep(20 * time.Second)
		names, err := disk.ReadDir("data")
		require.NoError(t, err)
		t.Log(names)
		made := names
		c.killBroker(1)
		c.startBroker(1)
		c.waitUnfenced(1)
		time.Sleep(20 * time.Second)
		names, err = disk.ReadDir("data")
		require.NoError(t, err)
		t.Log("after a restart", names)
		require.NotContains(t, made, "late-0")
	})
}

func TestReplicaIsOrphanedOnlyIfTopicIsMissingWithoutDeletion(t *testing.T) {
	id := partition.ID{Topic: partition.UUID{7}}
	for name, tt := range map[string]struct {
		change func(*roles.DirtySet)
		epoch  partition.BrokerEpoch
		want   bool
	}{
		"never mentioned":          {func(*roles.DirtySet) {}, 1, true},
		"not registered":           {func(*roles.DirtySet) {}, 0, false},
		"registration not applied": {func(*roles.DirtySet) {}, 5, false},
		"deleted by an entry":      {func(g *roles.DirtySet) { g.Applied(partition.Changes{Partitions: []partition.ID{id}}) }, 1, false},
		"absent from a snapshot":   {func(g *roles.DirtySet) { g.Restored([]partition.ID{id}) }, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			table := newMetadataCache().table
			broker := partition.Broker{ID: 1, Directory: partition.UUID{1}, Incarnation: partition.UUID{2}}
			table.Apply(log.Offset(1), []partition.Record{partition.RegisterBroker{Broker: broker}})
			dirty := roles.NewDirtySet(1, table, func(partition.ID) bool { return true })
			tt.change(&dirty)
			require.Equal(t, tt.want, isOrphanedReplica(table, &dirty, id, 1, tt.epoch))
		})
	}
}
