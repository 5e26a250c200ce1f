package scenario

import (
	"context"
	"encoding/binary"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// deliveryTracker tracks the records delivered to the members of a group.
type deliveryTracker struct {
	mu         sync.Mutex
	deliveries map[uint64]int
	nextOffset map[samsa.PartitionID]samsa.Offset // one past the highest delivered offset
	skipped    []samsa.Record
}

func newDeliveryTracker() *deliveryTracker {
	return &deliveryTracker{deliveries: make(map[uint64]int), nextOffset: make(map[samsa.PartitionID]samsa.Offset)}
}

func (d *deliveryTracker) record(rec samsa.Record) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.deliveries[binary.BigEndian.Uint64(rec.Value)]++
	if next := d.nextOffset[rec.Partition]; rec.Offset > next {
		d.skipped = append(d.skipped, rec) // no member received the records before this one
	}
	d.nextOffset[rec.Partition] = max(d.nextOffset[rec.Partition], rec.Offset+1)
}

func (d *deliveryTracker) deliveredAll(acked map[uint64]samsa.Record) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for number := range acked {
		if d.deliveries[number] == 0 {
			return false
		}
	}
	return true
}

// Three members share a topic. One member dies without leaving the group, and then the coordinator
// dies too. No record is skipped.
func TestGroupSurvivesLossOfMemberAndCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrders(ctx, t, cluster)
		tracker := newDeliveryTracker()
		var members sync.WaitGroup
		var clients []*samsa.Client
		readCtx, stop := context.WithCancel(ctx)
		for range 3 {
			client, err := cluster.Dial(ctx)
			require.NoError(t, err)
			clients = append(clients, client)
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{orders}})
			require.NoError(t, err)
			members.Go(func() {
				for rec, err := range consumer.Records(readCtx) {
					if err != nil {
						return // the member whose client was closed
					}
					tracker.record(rec)
				}
			})
		}
		require.NoError(t, cluster.WaitAssigned(ctx, "g", 3))
		info, err := cluster.Client().Group("g").Info(ctx)
		require.NoError(t, err)
		for _, m := range info.Members {
			require.Len(t, m.Assigned, 2, "six partitions over three members")
		}

		l := startLoad(ctx, t, cluster.Client(), 4)
		l.waitAcked(1000)
		require.NoError(t, clients[1].Close())
		l.waitAcked(2000)
		l.finish()
		before := time.Now()
		require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))
		t.Logf("two members after %v", time.Since(before))
		l.start(ctx, 4)
		for _, id := range cluster.Brokers() { // one of them is the coordinator
			require.NoError(t, cluster.Kill(id))
			l.waitAcked(l.acked.Load() + 500)
			require.NoError(t, cluster.Restart(ctx, id))
			require.NoError(t, cluster.WaitISR(ctx, orders, 3))
		}
		acked := l.finish()
		for !tracker.deliveredAll(acked) && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		require.NoError(t, cluster.WaitLagZero(ctx, "g"))
		stop()
		members.Wait()
		require.True(t, tracker.deliveredAll(acked), "some records were not delivered to any member")
		require.Empty(t, tracker.skipped)
	})
}

// Client.Groups lists the groups of all coordinators.
func TestGroupsListsGroupsOfAllCoordinators(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		names, err := client.Groups(ctx)
		require.NoError(t, err)
		require.Empty(t, names, "no group exists yet")
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: orders}))
		want := []string{"a", "b", "c", "d", "e", "f"}
		for _, name := range want {
			member, err := client.NewConsumer(samsa.ConsumerConfig{Group: name, Topics: []string{orders}})
			require.NoError(t, err)
			defer func() { require.NoError(t, member.Close()) }()
			short, cancel := context.WithTimeout(ctx, time.Second)
			_, err = member.Poll(short, 1) // joins the group
			require.ErrorIs(t, err, context.DeadlineExceeded)
			cancel()
		}
		names, err = client.Groups(ctx)
		require.NoError(t, err)
		require.Equal(t, want, names)
		leader, err := c.Leader(ctx, "__consumer_offsets", 0)
		require.NoError(t, err)
		require.NoError(t, c.Kill(leader))
		names, err = client.Groups(ctx)
		require.NoError(t, err)
		require.Equal(t, want, names, "the remaining brokers coordinate the groups")
	})
}

// The way a Records loop exits determines whether its last record is redelivered.
func TestRecordsLoopExitDeterminesRedelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		cluster := samsatest.Start(t, 1)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for i := range 10 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "t", Value: []byte{byte(i)}})
			require.NoError(t, err)
		}
		// loop reads n records with a new consumer, and calls leave and breaks at the last one.
		loop := func(n int, leave func(c *samsa.Consumer, rec samsa.Record)) (got []byte) {
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
			require.NoError(t, err)
			defer func() { require.NoError(t, consumer.Close()) }()
			defer func() { _ = recover() }()
			for rec, err := range consumer.Records(ctx) {
				require.NoError(t, err)
				if got = append(got, rec.Value[0]); len(got) == n {
					leave(consumer, rec)
					break
				}
			}
			return got
		}
		nothing := func(*samsa.Consumer, samsa.Record) {}
		require.Equal(t, []byte{0, 1, 2}, loop(3, nothing))
		require.Equal(t, []byte{2, 3}, loop(2, nothing), "break: the last one was not processed")
		loop(2, func(*samsa.Consumer, samsa.Record) { panic("at record 4") })
		require.Equal(t, []byte{4, 5}, loop(2, func(c *samsa.Consumer, rec samsa.Record) {
			require.NoError(t, c.Commit(ctx, rec))
		}), "panic: the last record was not processed")
		require.Equal(t, []byte{6}, loop(1, nothing), "an explicit Commit marks the last record as processed")

		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
		require.NoError(t, err)
		defer consumer.Close()
		ended, cancel := context.WithCancel(ctx)
		defer cancel()
		n := 0
		for _, err := range consumer.Records(ended) {
			require.NoError(t, err)
			if n++; n == 2 {
				cancel() // the body runs to completion, so this record is processed
			}
		}
		require.Equal(t, 2, n)
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, []byte{8}, recs[0].Value)
	})
}
