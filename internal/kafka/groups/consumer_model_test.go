package groups

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
)

// An ownershipLedger records which client is consuming each partition, and fails the test if a
// second one starts to.
type ownershipLedger struct {
	t      *testing.T
	mu     sync.Mutex
	owners map[partition.ID]string
}

func (l *ownershipLedger) replace(client string, before, after []partition.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range before {
		delete(l.owners, id)
	}
	for _, id := range after {
		assert.Empty(l.t, l.owners[id], "%s takes partition %v, which has an owner", client, id)
		l.owners[id] = client
	}
}

// A modelConsumer follows the consumer protocol as librdkafka does. It sends only changed fields,
// keeps sending heartbeats while it applies an assignment, and acknowledges that assignment even if a
// newer one has arrived. It does not acknowledge an assignment that it already has.
type modelConsumer struct {
	*testClient
	ledger *ownershipLedger
	rng    *rand.Rand

	topics      []string
	resubscribe bool           // topics has not been sent yet
	owned       []partition.ID // the partitions being consumed
	applying    []partition.ID // replaces owned at applyAt
	applyAt     time.Time      // zero if no assignment is being applied
	latest      []partition.ID // the latest assignment received
	heartbeatAt time.Time
}

func (c *modelConsumer) subscribe(topics ...string) {
	c.topics, c.resubscribe, c.heartbeatAt = topics, true, time.Now()
}

func (c *modelConsumer) runFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(min(time.Until(end), time.Until(c.heartbeatAt), c.untilApplied()))
		applied := c.untilApplied() <= 0
		if applied {
			c.ledger.replace(c.id, c.owned, c.applying)
			c.owned, c.applyAt = c.applying, time.Time{}
		}
		if applied || !time.Now().Before(c.heartbeatAt) {
			c.sendHeartbeat(applied)
		}
		if c.applyAt.IsZero() && !samePartitions(c.latest, c.owned) {
			c.applying, c.applyAt = c.latest, time.Now().Add(randomDelay(c.rng))
		}
	}
}

func (c *modelConsumer) untilApplied() time.Duration {
	if c.applyAt.IsZero() {
		return time.Hour
	}
	return time.Until(c.applyAt)
}

func (c *modelConsumer) sendHeartbeat(acknowledge bool) {
	req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: c.id, MemberEpoch: c.generation, RebalanceTimeoutMillis: -1}
	if c.generation == 0 {
		req.RebalanceTimeoutMillis = 300_000
	}
	if c.resubscribe || c.generation == 0 {
		req.SubscribedTopicNames, c.resubscribe = c.topics, false
	}
	if acknowledge {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range c.mgr.groupByTopic(c.owned) {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.id, Partitions: t.partitions})
		}
	}
	resp := c.mgr.ConsumerGroupHeartbeat(c.t.Context(), c, req)
	assert.Zero(c.t, resp.ErrorCode, c.id)
	c.generation, c.heartbeatAt = resp.MemberEpoch, time.Now().Add(max(time.Duration(resp.HeartbeatIntervalMillis), 1)*time.Millisecond)
	if resp.Assignment != nil {
		c.latest = assignedPartitionIDs(resp)
	}
}

func (c *modelConsumer) leave() {
	c.ledger.replace(c.id, c.owned, nil)
	start := time.Now()
	resp := c.mgr.ConsumerGroupHeartbeat(c.t.Context(), c, &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: c.id, MemberEpoch: -1})
	assert.Zero(c.t, resp.ErrorCode, c.id)
	assert.Less(c.t, time.Since(start), leaveTimeout, "the coordinator must confirm that %s has left", c.id)
	c.generation, c.owned, c.latest, c.applyAt = 0, nil, nil, time.Time{}
}

func assignedPartitionIDs(resp *kmsg.ConsumerGroupHeartbeatResponse) (ids []partition.ID) {
	for _, t := range resp.Assignment.Topics {
		for _, p := range t.Partitions {
			ids = append(ids, partition.ID{Topic: t.TopicID, Partition: partition.PartitionID(p)})
		}
	}
	return ids
}

// randomDelay returns a delay that is far below, near or above the heartbeat intervals.
func randomDelay(rng *rand.Rand) time.Duration {
	limits := []time.Duration{10 * time.Millisecond, 300 * time.Millisecond, 1500 * time.Millisecond}
	return 1 + time.Duration(rng.Int64N(int64(limits[rng.IntN(len(limits))])))
}

func TestConsumerProtocolKeepsOneOwnerWhileSubscriptionsChange(t *testing.T) {
	const clients, partitions, changes = 5, 6, 15
	subscriptions := [][]string{{"x"}, {"y"}, {"x", "y"}}
	for seed := range uint64(sample.Of(60)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withBroker(t, func(t *testing.T, b *testBroker) {
				for _, name := range []string{"x", "y"} {
					require.NoError(t, b.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: name, Partitions: partitions}))
				}
				mgr, _ := b.newManager()
				ledger := &ownershipLedger{t: t, owners: map[partition.ID]string{}}
				var consumers []*modelConsumer
				for i := range clients {
					client := &testClient{t: t, mgr: mgr, id: fmt.Sprint("m", i)}
					consumers = append(consumers, &modelConsumer{testClient: client, ledger: ledger, rng: rand.New(rand.NewPCG(seed, uint64(i)))})
				}
				runAll := func(f func(i int, c *modelConsumer)) {
					var wg sync.WaitGroup
					for i, c := range consumers {
						wg.Go(func() { f(i, c) })
					}
					wg.Wait()
				}

				settled := time.Now().Add(45 * time.Second)
				runAll(func(i int, c *modelConsumer) {
					for range changes {
						if c.generation > 0 && c.rng.IntN(6) == 0 {
							c.leave()
						}
						c.subscribe(subscriptions[c.rng.IntN(len(subscriptions))]...)
						c.runFor(randomDelay(c.rng))
					}
					c.subscribe(subscriptions[i%len(subscriptions)]...)
					c.runFor(time.Until(settled))
				})
				require.Len(t, ledger.owners, 2*partitions, "every partition must have an owner")
				for _, c := range consumers {
					require.NotEmpty(t, c.owned, c.id)
					for _, id := range c.owned {
						topic, _ := mgr.router.View.TopicByID(id.Topic)
						require.True(t, slices.Contains(c.topics, topic.Config.Name), "%s still owns %v", c.id, id)
					}
				}
				runAll(func(_ int, c *modelConsumer) { c.leave() })
				require.Empty(t, b.info().Members)
			})
		})
	}
}
