package kafka_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// With every balancer, two Kafka consumers and a Samsa consumer share a group, and each record is
// read exactly once as members join and leave.
func TestKafkaAndSamsaConsumersShareGroup(t *testing.T) {
	for name, protocol := range map[string]kgo.Opt{
		"cooperative": kgo.Balancers(kgo.CooperativeStickyBalancer()), "eager": kgo.Balancers(kgo.RangeBalancer()), "KIP-848": kgo.ServerSideBalancer(),
	} {
		t.Run(name, func(t *testing.T) {
			cluster := kafkatest.Start(t, 3)
			ctx, all := contextWithTimeout(t, 30*time.Second), newReadCounter()
			var readers sync.WaitGroup
			defer readers.Wait()
			ctx, stop := context.WithCancel(ctx)
			defer stop()

			one := newGroupConsumer(t, cluster, "a", protocol)
			createReplicatedTopic(t, one, "a", 6)
			produceNumberedRecords(t, one, "a", 0, 1000)
			readers.Go(func() { consumeAndCount(ctx, one, "one", all) })
			require.Eventually(t, func() bool { return all.distinctKeys() == 1000 }, 10*time.Second, 5*time.Millisecond)

			start := time.Now()
			two := newGroupConsumer(t, cluster, "a", protocol)
			readers.Go(func() { consumeAndCount(ctx, two, "two", all) })
			own, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"a"}, CommitInterval: 50 * time.Millisecond})
			require.NoError(t, err)
			readers.Go(func() {
				for rec, err := range own.Records(ctx) {
					if err != nil {
						if !errors.Is(err, samsa.ErrClosed) {
							t.Error(err)
						}
						return
					}
					all.recordRead("samsa", string(rec.Key))
				}
			})
			require.NoError(t, cluster.WaitAssigned(ctx, "g", 3))
			t.Log("three members after", time.Since(start))
			produceNumberedRecords(t, one, "a", 1000, 4000)
			require.Eventually(t, func() bool { return all.distinctKeys() == 4000 }, 10*time.Second, 5*time.Millisecond)
			all.mu.Lock()
			for _, who := range []string{"one", "two", "samsa"} {
				require.Greater(t, all.readsByConsumer[who], 500, "%s of %v", who, all.readsByConsumer)
			}
			all.mu.Unlock()

			require.NoError(t, own.Close())
			two.CloseAllowingRebalance()
			require.NoError(t, cluster.WaitAssigned(ctx, "g", 1))
			produceNumberedRecords(t, one, "a", 4000, 5000)
			require.Eventually(t, func() bool { return all.distinctKeys() == 5000 }, 10*time.Second, 5*time.Millisecond)
			all.mu.Lock()
			defer all.mu.Unlock()
			for i := range 5000 {
				require.Equal(t, 1, all.readsByKey[strconv.Itoa(i)], "record %d", i)
			}
		})
	}
}

// With the consumer protocol the listener evaluates the pattern, also for topics that are created
// later.
func TestPatternSubscriptionMatchesNewTopics(t *testing.T) {
	cluster := kafkatest.Start(t, 3)
	ctx := contextWithTimeout(t, 20*time.Second)
	cl := newGroupConsumer(t, cluster, "orders-.*", kgo.ConsumeRegex(), kgo.ServerSideBalancer(), kgo.MetadataMinAge(100*time.Millisecond))
	for _, topic := range []string{"orders-a", "other", "orders-b"} {
		createReplicatedTopic(t, cl, topic, 1)
		produceNumberedRecords(t, cl, topic, 0, 1)
		if topic == "other" {
			continue
		}
		for read := false; !read; {
			fs := cl.PollFetches(ctx)
			require.NoError(t, fs.Err0())
			fs.EachRecord(func(r *kgo.Record) {
				require.Equal(t, topic, r.Topic)
				read = true
			})
			cl.AllowRebalance()
		}
	}
}

// A member is assigned a partition and loses it again between two heartbeats. Its client never
// learns of the partition and so never reports releasing it, yet the next member must get it.
func TestPartitionRevokedBeforeClientLearnsOfItIsReassigned(t *testing.T) {
	cluster := kafkatest.Start(t, 1)
	ctx, cl := contextWithTimeout(t, 20*time.Second), newKafkaClient(t, cluster.Addr())
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "a", Partitions: 2}))
	heartbeat := func(change func(*kmsg.ConsumerGroupHeartbeatRequest)) *kmsg.ConsumerGroupHeartbeatResponse {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Group, req.MemberID, req.RebalanceTimeoutMillis = "g", "client", 60_000
		change(req)
		resp, err := req.RequestWith(ctx, cl)
		require.NoError(t, err)
		require.Zero(t, resp.ErrorCode)
		return resp
	}
	assigned := func(resp *kmsg.ConsumerGroupHeartbeatResponse) (n int) {
		if resp.Assignment == nil {
			return -1
		}
		for _, at := range resp.Assignment.Topics {
			n += len(at.Partitions)
		}
		return n
	}
	join := func() *samsa.Consumer {
		c, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"a"}})
		require.NoError(t, err)
		go func() {
			for range c.Records(ctx) {
			}
		}()
		return c
	}
	holds := func(n int) {
		require.Eventually(t, func() bool {
			in, err := cluster.Client().Group("g").Info(ctx)
			if err != nil {
				return false
			}
			for _, m := range in.Members {
				if m.ID == "client" {
					return len(m.Assigned) == n
				}
			}
			return false
		}, 10*time.Second, 5*time.Millisecond)
	}

	none := []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	first := heartbeat(func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicNames, r.Topics = []string{"a"}, none })
	require.Equal(t, 2, assigned(first))
	second := join()
	holds(1)
	epoch := first.MemberEpoch
	for n := -1; n < 0; { // until the client learns that it has one partition left
		resp := heartbeat(func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = epoch })
		epoch, n = resp.MemberEpoch, assigned(resp)
		first = resp
	}
	require.Equal(t, 1, assigned(first))
	one := kmsg.NewConsumerGroupHeartbeatRequestTopic()
	one.TopicID, one.Partitions = first.Assignment.Topics[0].TopicID, first.Assignment.Topics[0].Partitions
	heartbeat(func(r *kmsg.ConsumerGroupHeartbeatRequest) {
		r.MemberEpoch, r.Topics = epoch, []kmsg.ConsumerGroupHeartbeatRequestTopic{one}
	})
	require.NoError(t, cluster.WaitAssigned(ctx, "g", 2))

	require.NoError(t, second.Close())
	holds(2)
	third := join()
	holds(1)
	require.Eventually(t, func() bool {
		heartbeat(func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = epoch })
		return len(third.Assigned()) == 1
	}, 10*time.Second, 10*time.Millisecond)
}
