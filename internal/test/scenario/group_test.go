package scenario

import (
	"context"
	"encoding/binary"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// deliveryTracker tracks the records delivered to the members of a group.
type deliveryTracker struct {
	mu                    sync.Mutex
	deliveryCounts        map[uint64]int
	nextOffset            map[samsa.PartitionID]samsa.Offset // one past the highest delivered offset
	recordsAfterOffsetGap []samsa.Record
}

func newDeliveryTracker() *deliveryTracker {
	return &deliveryTracker{deliveryCounts: make(map[uint64]int), nextOffset: make(map[samsa.PartitionID]samsa.Offset)}
}

func (d *deliveryTracker) recordDelivery(rec samsa.Record) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.deliveryCounts[binary.BigEndian.Uint64(rec.Value)]++
	if next := d.nextOffset[rec.Partition]; rec.Offset > next {
		d.recordsAfterOffsetGap = append(d.recordsAfterOffsetGap, rec) // no member received the records before this one
	}
	d.nextOffset[rec.Partition] = max(d.nextOffset[rec.Partition], rec.Offset+1)
}

func (d *deliveryTracker) deliveredAll(acked map[uint64]samsa.Record) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for number := range acked {
		if d.deliveryCounts[number] == 0 {
			return false
		}
	}
	return true
}

// Three members share a topic. One member dies without leaving the group, and then the coordinator
// dies too. No record is skipped.
func TestGroupSurvivesLossOfMemberAndCoordinator(t *testing.T) {
	sample.SkipInPlainRun(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrdersTopic(ctx, t, cluster)
		tracker := newDeliveryTracker()
		var members sync.WaitGroup
		var clients []*samsa.Client
		readCtx, stop := context.WithCancel(ctx)
		for range 3 {
			client, err := cluster.Dial(ctx)
			require.NoError(t, err)
			clients = append(clients, client)
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{ordersTopic}})
			require.NoError(t, err)
			members.Go(func() {
				for rec, err := range consumer.Records(readCtx) {
					if err != nil {
						return // the member whose client was closed
					}
					tracker.recordDelivery(rec)
				}
			})
		}
		require.NoError(t, cluster.WaitAssigned(ctx, "g", 3))
		info, err := cluster.Client().Group("g").Info(ctx)
		require.NoError(t, err)
		for _, m := range info.Members {
			require.Len(t, m.Assigned, 2, "six partitions over three members")
		}

		l := startProducerLoad(ctx, t, cluster.Client(), 4)
		l.waitAcked(1000)
		require.NoError(t, clients[1].Close())
		l.waitAcked(2000)
		l.stopSenders()
		before := time.Now()
		require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
		t.Logf("two members after %v", time.Since(before))
		l.startSenders(ctx, 4)
		for _, id := range cluster.Brokers() { // one of them is the coordinator
			require.NoError(t, cluster.Kill(id))
			l.waitAcked(l.ackedCount.Load() + 500)
			require.NoError(t, cluster.Restart(ctx, id))
			require.NoError(t, cluster.WaitISR(ctx, ordersTopic, 3))
		}
		acked := l.stopSenders()
		for !tracker.deliveredAll(acked) && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		require.NoError(t, cluster.WaitLagZero(ctx, "g"))
		stop()
		members.Wait()
		require.True(t, tracker.deliveredAll(acked), "some records were not delivered to any member")
		require.Empty(t, tracker.recordsAfterOffsetGap)
	})
}

// Given two topics with the same partition count, the range assignor gives each member the same
// partition numbers of both, as members join and leave. Applications rely on this to join
// co-partitioned topics.
func TestRangeAssignorKeepsTopicsCopartitioned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c := samsatest.Start(t, 3)
		client := c.Client()
		topics := []string{"orders", "payments"}
		for _, name := range topics {
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: name, Partitions: 5}))
		}
		var readers []*groupReader
		check := func() {
			t.Helper()
			require.NoError(t, c.WaitAssigned(ctx, "g", len(readers)))
			synctest.Wait()
			total := 0
			for _, r := range readers {
				of := make(map[string]map[samsa.PartitionID]bool)
				for _, name := range topics {
					of[name] = make(map[samsa.PartitionID]bool)
				}
				for _, p := range r.Assigned() {
					of[p.Topic][p.Partition] = true
					total++
				}
				require.Equal(t, of["orders"], of["payments"])
			}
			require.Equal(t, 10, total)
		}
		for range 3 {
			readers = append(readers, startGroupReader(ctx, t, client, samsa.ConsumerConfig{Topics: topics, Assignor: "range"}))
			check()
		}
		require.NoError(t, readers[0].Close())
		readers = readers[1:]
		check()
		info, err := client.Group("g").Info(ctx)
		require.NoError(t, err)
		require.Equal(t, "range", info.Assignor)
	})
}

// assignAllToLastInstance assigns every partition to the member whose instance ID sorts last.
func assignAllToLastInstance(members []samsa.GroupMember, topics []samsa.GroupTopic) [][]int {
	best := 0
	for i, m := range members {
		if m.Instance > members[best].Instance {
			best = i
		}
	}
	owners := make([][]int, len(topics))
	for t, topic := range topics {
		for range topic.Partitions {
			owners[t] = append(owners[t], best)
		}
	}
	return owners
}

func TestGroupUsesCustomAssignor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		disk := log.NewMemFS()
		cfg := samsa.Config{FS: disk, Assignors: map[string]samsa.Assignor{"last": assignAllToLastInstance}}
		broker, err := samsa.Open(ctx, cfg)
		require.NoError(t, err)
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 4}))
		a := startGroupReader(ctx, t, client, samsa.ConsumerConfig{Assignor: "last", InstanceID: "a"})
		time.Sleep(time.Second)
		require.Len(t, a.Assigned(), 4)
		b := startGroupReader(ctx, t, client, samsa.ConsumerConfig{Assignor: "last", InstanceID: "b"})
		time.Sleep(time.Second)
		require.Empty(t, a.Assigned())
		require.Len(t, b.Assigned(), 4)

		misconfigured := startGroupReader(ctx, t, client, samsa.ConsumerConfig{Assignor: "lest"})
		err = <-misconfigured.loopErr
		require.ErrorIs(t, err, samsa.ErrUnsupported)
		require.ErrorContains(t, err, `no assignor "lest"`)
		require.NoError(t, broker.Close())
	})
}

func TestOpenRejectsInvalidAssignors(t *testing.T) {
	for name, f := range map[string]samsa.Assignor{"": assignAllToLastInstance, "range": assignAllToLastInstance, "mine": nil} {
		_, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Assignors: map[string]samsa.Assignor{name: f}})
		require.ErrorContains(t, err, "Assignors")
	}
}

// A program with an embedded broker and a consumer is killed and restarted. Its old member cannot
// be alive, so the new member gets the partitions without waiting for the old session to expire.
func TestEmbeddedConsumerResumesImmediatelyAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 1)
		for range 3 {
			client := cluster.Broker(1).Client()
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
			sendToEachPartition(t, ctx, client, "t", 1)
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
			require.NoError(t, err)
			began := time.Now()
			_, err = consumer.Poll(ctx, 1)
			require.NoError(t, err)
			require.Less(t, time.Since(began), time.Second)
			require.NoError(t, cluster.Kill(1))
			require.NoError(t, cluster.Restart(ctx, 1))
		}
	})
}

// Two of three brokers each host a group member. While a broker is only isolated, its member may
// still be processing records, so it keeps its partitions. When the broker is killed and restarts
// without a consumer, the other member takes over as soon as the broker has registered.
func TestMemberOnIsolatedBrokerKeepsItsPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 2}))
		got := make(map[samsa.BrokerID]chan samsa.Record)
		for _, id := range []samsa.BrokerID{1, 2} {
			got[id] = make(chan samsa.Record, 100)
			consumer, err := cluster.Broker(id).Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
			require.NoError(t, err)
			go func() {
				for rec, err := range consumer.Records(ctx) {
					if err != nil {
						return // the consumer's broker was killed
					}
					got[id] <- rec
				}
			}()
		}
		require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
		time.Sleep(5 * time.Second)

		cluster.Isolate(1)
		time.Sleep(10 * time.Second) // the broker is fenced, but its member's lease is still valid
		sendToEachPartition(t, ctx, cluster.Broker(2).Client(), "t", 2)
		time.Sleep(5 * time.Second)
		require.Len(t, got[2], 1, "the isolated member keeps its partition")
		cluster.Heal()
		time.Sleep(5 * time.Second)
		require.Len(t, got[1], 1)

		require.NoError(t, cluster.Kill(1))
		require.NoError(t, cluster.Restart(ctx, 1))
		sendToEachPartition(t, ctx, cluster.Broker(2).Client(), "t", 2)
		time.Sleep(time.Second)
		require.Len(t, got[2], 3)
	})
}

// producerConsumerPair is a producer and a group consumer on the "jobs" topic.
type producerConsumerPair struct {
	producer *samsa.Producer
	consumer *samsa.Consumer
}

func newProducerConsumerPair(t *testing.T, client *samsa.Client) producerConsumerPair {
	t.Helper()
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
	require.NoError(t, err)
	return producerConsumerPair{producer, consumer}
}

// mustRoundTrip retries roundTrip until it succeeds, as a service would, and fails the test if ctx
// ends first.
func (w producerConsumerPair) mustRoundTrip(ctx context.Context, t *testing.T, when string) {
	t.Helper()
	for {
		err := w.roundTrip(ctx)
		if err == nil {
			return
		}
		require.NoError(t, ctx.Err(), "%s: %v", when, err)
	}
}

// roundTrip sends a record, reads one, and commits it.
func (w producerConsumerPair) roundTrip(ctx context.Context) error {
	if _, err := w.producer.Send(ctx, samsa.Record{Topic: "jobs"}); err != nil {
		return err
	}
	records, err := w.consumer.Poll(ctx, 1)
	if err != nil {
		return err
	}
	return w.consumer.Commit(ctx, records...)
}

// The group is first used while one of three brokers is down. Then each other broker is down in
// turn, so that all three never run at the same time. The group must work with any two.
func TestGroupWorksWithOneBrokerAlwaysDown(t *testing.T) {
	for away := samsa.BrokerID(1); away <= 3; away++ {
		t.Run(fmt.Sprint("first without broker ", away), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				cluster := samsatest.Start(t, 3)
				client := cluster.Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs"}))
				w := newProducerConsumerPair(t, client)
				require.NoError(t, cluster.Kill(away))
				w.mustRoundTrip(ctx, t, "at first")
				for range 3 {
					next := away%3 + 1
					require.NoError(t, cluster.Kill(next))
					require.NoError(t, cluster.Restart(ctx, away))
					away = next
					w.mustRoundTrip(ctx, t, fmt.Sprintf("without broker %d", away))
				}
			})
		})
	}
}

// Two brokers hold replicas, and the third only votes. Groups keep working when one of the two is
// lost.
func TestGroupWorksWithTwoBrokersAndVoterOnlyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		network := transport.NewNetwork()
		voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
		brokers := make(chan *samsa.Broker, len(voters))
		for _, v := range voters {
			go func() {
				b, err := samsa.Open(ctx, samsa.Config{InMemory: true, ID: v.ID, Addr: v.Addr, Transport: network, Voters: voters, VoterOnly: v.ID == 3})
				if err != nil {
					t.Error(err)
				}
				brokers <- b
			}()
		}
		byID := make(map[samsa.BrokerID]*samsa.Broker)
		for range voters {
			b := <-brokers
			require.NotNil(t, b)
			defer b.Close()
			byID[b.ID()] = b
		}
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a", "b", "c"}, Transport: network})
		require.NoError(t, err)
		defer client.Close()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs", MinISR: 1}))
		w := newProducerConsumerPair(t, client)
		w.mustRoundTrip(ctx, t, "with both brokers")
		require.NoError(t, byID[1].Close())
		w.mustRoundTrip(ctx, t, "with one of them")
	})
}
