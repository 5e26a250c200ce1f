package scenario

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
	"github.com/samsalog/samsa/transport"
)

const day = 24 * time.Hour

// An idleCluster has the topic "orders", with four partitions, and counts its dialled clients' requests.
type idleCluster struct {
	*samsatest.Cluster
	t        *testing.T
	requests atomic.Int64
}

// withIdleCluster runs a test for each cluster size. A warning fails it unless warningsExpected is set.
func withIdleCluster(t *testing.T, sizes []int, warningsExpected bool, run func(*idleCluster)) {
	for _, brokers := range sizes {
		t.Run(fmt.Sprint(brokers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, warnings := &idleCluster{t: t}, new(lockedBuffer)
				c.Cluster = samsatest.SetupConfig(t, samsatest.Config{
					Brokers: brokers, Topics: []samsa.TopicConfig{{Name: ordersTopic, Partitions: 4, Retention: 60 * day}},
					Broker: samsa.Config{Authorize: func(samsa.Request) error { c.requests.Add(1); return nil }},
					Logger: slog.New(slog.NewTextHandler(warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
				})
				run(c)
				if !warningsExpected {
					require.Empty(t, warnings.String())
				}
			})
		})
	}
}

// fallAsleep waits until no client sends requests any more, and then for an hour.
func (c *idleCluster) fallAsleep() {
	c.t.Helper()
	time.Sleep(time.Minute)
	before := c.requests.Load()
	time.Sleep(time.Hour + 123*time.Millisecond)
	require.Equal(c.t, before, c.requests.Load(), "requests of idle clients")
}

func (c *idleCluster) send(recs ...samsa.Record) {
	c.t.Helper()
	producer := ordersProducer(c.t, c.Client(), samsa.ProducerConfig{})
	for _, rec := range recs {
		_, err := producer.Send(c.t.Context(), rec)
		require.NoError(c.t, err)
	}
}

func (c *idleCluster) handle(fn handle.Func) {
	c.Go(c.t, func(ctx context.Context) error {
		return handle.Run(ctx, c.Client(), handle.Config{Group: "mail", Topics: []string{ordersTopic}}, fn)
	})
}

// An idleMember is a consumer of the group "readers" that is waiting for records.
type idleMember struct{ partitions, lost, records atomic.Int64 }

func (c *idleCluster) join(client *samsa.Client) *idleMember {
	m := new(idleMember)
	remove := func(list []samsa.TopicPartition) { m.partitions.Add(-int64(len(list))) }
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{
		Group: "readers", Topics: []string{ordersTopic}, OnRevoked: remove,
		OnAssigned: func(list []samsa.TopicPartition) { m.partitions.Add(int64(len(list))) },
		OnLost:     func(list []samsa.TopicPartition) { remove(list); m.lost.Add(1) },
	})
	require.NoError(c.t, err)
	c.Go(c.t, func(ctx context.Context) error {
		defer consumer.Close()
		for _, err := range consumer.Records(ctx) {
			if err != nil {
				return err
			}
			m.records.Add(1)
		}
		return nil
	})
	return m
}

// timeUntil returns how long it takes until cond holds.
func (c *idleCluster) timeUntil(cond func() bool) time.Duration {
	c.t.Helper()
	began := time.Now()
	for synctest.Wait(); !cond(); time.Sleep(10 * time.Millisecond) {
		require.Less(c.t, time.Since(began), 2*time.Minute)
	}
	return time.Since(began)
}

func (c *idleCluster) lag(group string) (lag int64) {
	info, err := c.Client().Group(group).Info(c.t.Context())
	require.NoError(c.t, err)
	for _, p := range info.Partitions {
		lag += int64(p.Lag)
	}
	return lag
}

func (c *idleCluster) openTable(name string) *samsa.Table[string] {
	require.NoError(c.t, c.Client().CreateTopic(c.t.Context(), samsa.TopicConfig{Name: name, Compact: true}))
	table, err := samsa.JSON[string](name).OpenTable(c.t.Context(), c.Client())
	require.NoError(c.t, err)
	c.t.Cleanup(func() { require.NoError(c.t, table.Close()) })
	return table
}

func TestIdleClusterDoesNoWorkUntilAReminderIsDue(t *testing.T) {
	withIdleCluster(t, []int{1, 3}, false, func(c *idleCluster) {
		handledAt, due := make(chan time.Time, 2), time.Now().Add(30*day)
		c.handle(func(context.Context, samsa.Record) error { handledAt <- time.Now(); return nil })
		c.join(c.Client())
		c.join(c.Broker(1).Client())
		c.openTable("prices")
		c.send(samsa.Record{Topic: ordersTopic, Value: []byte("tea"), Headers: []samsa.Header{samsa.NotBefore(due)}})
		time.Sleep(10*day + time.Hour) // producers have expired, compaction has run, and the next scrub is far
		c.fallAsleep()

		// Every round of a background loop allocates. The rarest would have 720 rounds.
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		time.Sleep(12 * time.Hour)
		runtime.ReadMemStats(&after)
		require.Less(c.t, after.Mallocs-before.Mallocs, uint64(500))

		require.True(c.t, due.Equal(<-handledAt))
		time.Sleep(day)
		require.Empty(c.t, handledAt)
	})
}

func TestIdleGroupReceivesAndCommitsWithoutRebalance(t *testing.T) {
	withIdleCluster(t, []int{1, 3}, false, func(c *idleCluster) {
		var handled atomic.Int64
		c.handle(func(context.Context, samsa.Record) error { handled.Add(1); return nil })
		member := c.join(c.Client())
		for round := int64(1); round <= 2; round++ {
			c.fallAsleep()
			c.send(samsa.Record{Topic: ordersTopic, Value: []byte("tea")})
			require.Less(c.t, c.timeUntil(func() bool { return member.records.Load() == round && handled.Load() == round }), 50*time.Millisecond)
			require.LessOrEqual(c.t, c.timeUntil(func() bool { return c.lag("readers") == 0 && c.lag("mail") == 0 }), 5*time.Second)
		}
		require.Zero(c.t, member.lost.Load())
	})
}

func TestIdleGroupCommitsPastAbortedRecords(t *testing.T) {
	withIdleCluster(t, []int{1}, false, func(c *idleCluster) {
		c.handle(func(context.Context, samsa.Record) error { return nil })
		c.join(c.Client())
		c.fallAsleep()
		transactor, err := c.Client().NewTransactor(samsa.TransactorConfig{ID: "writer"})
		require.NoError(c.t, err)
		defer transactor.Close()
		errAbort := errors.New("abort")
		require.ErrorIs(c.t, transactor.Do(c.t.Context(), func(tx *samsa.Tx) error {
			err := tx.Send(samsa.Record{Topic: ordersTopic, Value: []byte("tea")})
			time.Sleep(100 * time.Millisecond) // the record reaches the log
			return errors.Join(err, errAbort)
		}), errAbort)
		time.Sleep(6 * time.Second)
		for _, group := range []string{"readers", "mail"} {
			info, err := c.Client().Group(group).Info(c.t.Context())
			require.NoError(c.t, err)
			committed := samsa.Offset(0)
			for _, p := range info.Partitions {
				committed += max(p.Committed, 0)
			}
			require.EqualValues(c.t, 2, committed, "the record and its marker, in group %s", group)
		}
	})
}

func TestIdleGroupRebalancesAtOnce(t *testing.T) {
	withIdleCluster(t, []int{1, 3}, false, func(c *idleCluster) {
		first := c.join(c.Client())
		c.fallAsleep()
		second := c.join(c.Client())
		require.Less(c.t, c.timeUntil(func() bool { return second.partitions.Load() == 2 }), 100*time.Millisecond)
		c.fallAsleep()
		require.NoError(c.t, c.Client().AddPartitions(c.t.Context(), ordersTopic, 6))
		require.Less(c.t, c.timeUntil(func() bool { return first.partitions.Load()+second.partitions.Load() == 6 }), 100*time.Millisecond)
		require.Zero(c.t, first.lost.Load()+second.lost.Load())
	})
}

func TestIdleMemberThatIsCutOffLosesItsPartitionsBeforeTheyMove(t *testing.T) {
	withIdleCluster(t, []int{1, 3}, true, func(c *idleCluster) {
		dialled, embedded := c.join(c.Client()), c.join(c.Broker(1).Client())
		c.fallAsleep()
		c.Pause(0)
		defer c.Resume(0)
		took := c.timeUntil(func() bool { return embedded.partitions.Load() > 2 })
		require.InDelta(c.t, 30*time.Second, took, float64(100*time.Millisecond))
		synctest.Wait()
		require.Zero(c.t, dialled.partitions.Load())
		require.Zero(c.t, embedded.lost.Load())
	})
}

func TestIdleStaticMemberKeepsItsInstanceID(t *testing.T) {
	withIdleCluster(t, []int{1}, true, func(c *idleCluster) {
		poll := func(ctx context.Context) error {
			consumer, err := c.Client().NewConsumer(samsa.ConsumerConfig{Group: "readers", Topics: []string{ordersTopic}, InstanceID: "a"})
			require.NoError(c.t, err)
			defer consumer.Close()
			_, err = consumer.Poll(ctx, 1)
			return err
		}
		c.Go(c.t, poll)
		c.fallAsleep()
		require.ErrorContains(c.t, poll(testContext(c.t)), "belongs to another consumer")
	})
}

func TestIdleClusterFailsOverInTheUsualTime(t *testing.T) {
	for name, fault := range map[string]struct {
		inject     func(*idleCluster, samsa.BrokerID)
		controller bool
		limit      time.Duration
	}{
		"kill":                   {func(c *idleCluster, id samsa.BrokerID) { require.NoError(c.t, c.Kill(id)) }, false, 100 * time.Millisecond},
		"kill the controller":    {func(c *idleCluster, id samsa.BrokerID) { require.NoError(c.t, c.Kill(id)) }, true, 500 * time.Millisecond},
		"isolate":                {(*idleCluster).Isolate, false, 3500 * time.Millisecond},
		"pause":                  {(*idleCluster).Pause, false, 3500 * time.Millisecond},
		"isolate the controller": {(*idleCluster).Isolate, true, 15 * time.Second}, // a split vote takes another election
	} {
		t.Run(name, func(t *testing.T) {
			withIdleCluster(t, []int{3}, true, func(c *idleCluster) {
				c.join(c.Client())
				c.fallAsleep()
				info := c.Client().Cluster()
				victim := info.Controller
				if !fault.controller {
					victim = victim%3 + 1
				}
				observer := c.Broker(info.Controller).Client()
				if fault.controller {
					observer = c.Broker(victim%3 + 1).Client()
				}
				fault.inject(c, victim)
				defer c.Heal()
				defer c.Resume(victim)
				took := c.timeUntil(func() bool { b, _ := routerView(observer).Broker(victim); return b.Fenced })
				require.Less(c.t, took, fault.limit, "without any request")
				sendToEachPartition(c.t, testContext(c.t), c.Client(), ordersTopic, 4)
			})
		})
	}
}

func TestBriefFaultChangesNothingInAnIdleCluster(t *testing.T) {
	withIdleCluster(t, []int{3}, false, func(c *idleCluster) {
		member := c.join(c.Client())
		c.fallAsleep()
		before := c.Client().Cluster()
		c.Delay(1, 2, time.Millisecond)
		time.Sleep(time.Minute)
		c.Heal()
		c.fallAsleep()
		require.Equal(c.t, before, c.Client().Cluster())
		require.Zero(c.t, member.lost.Load())
	})
}

func TestIdleBrokerThatIsCutOffLosesItsLease(t *testing.T) {
	withIdleCluster(t, []int{3}, true, func(c *idleCluster) {
		c.fallAsleep()
		info := c.Client().Cluster()
		victim := info.Controller%3 + 1
		view := routerView(c.Broker(victim).Client())
		require.True(c.t, view.InTouch())
		c.Isolate(victim)
		defer c.Heal()
		require.Equal(c.t, 3*time.Second, c.timeUntil(func() bool { return !view.InTouch() }))
	})
}

func TestIdleTableSeesDeletedRecords(t *testing.T) {
	withIdleCluster(t, []int{1, 3}, false, func(c *idleCluster) {
		table := c.openTable("prices")
		c.send(samsa.Record{Topic: "prices", Key: []byte("tea"), Value: []byte(`"3"`)})
		c.fallAsleep()
		has := func() bool { _, ok, err := table.Get("tea"); return ok && err == nil }
		require.True(c.t, has())
		_, err := c.Client().Topic("prices").Partition(0).DeleteBefore(c.t.Context(), 1)
		require.NoError(c.t, err)
		require.Less(c.t, c.timeUntil(func() bool { return !has() }), time.Second)
	})
}

func TestHealthSeesSlowAndFailedCallsOnAnIdleBroker(t *testing.T) {
	withIdleCluster(t, []int{1}, true, func(c *idleCluster) {
		c.handle(func(ctx context.Context, _ samsa.Record) error {
			sleep.For(ctx, 70*time.Second)
			return errors.New("no tea")
		})
		c.fallAsleep()
		c.send(samsa.Record{Topic: ordersTopic, Value: []byte("tea")})
		problems := func() (kinds []health.Kind) {
			for _, p := range health.Check(c.t.Context(), health.Config{Client: c.Client()}).Problems {
				kinds = append(kinds, p.Kind)
			}
			return kinds
		}
		time.Sleep(63500 * time.Millisecond)
		require.Contains(c.t, problems(), health.SlowHandler)
		time.Sleep(10 * time.Second)
		require.Contains(c.t, problems(), health.FailingHandler)
	})
}

// A wrappedNetwork hides that its nodes are in one process, as a transport with faults of its own does.
// It counts the calls from and to them.
type wrappedNetwork struct {
	*transport.Network
	calls atomic.Int64
}

type wrappedNode struct {
	transport.Node
	calls *atomic.Int64
}

func (n *wrappedNetwork) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	if inner := handler; inner != nil {
		handler = func(ctx context.Context, from transport.Addr, f transport.Frame) (transport.Frame, error) {
			n.calls.Add(1)
			return inner(ctx, from, f)
		}
	}
	node, err := n.Network.Join(addr, handler)
	return wrappedNode{node, &n.calls}, err
}

func (n wrappedNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	n.calls.Add(1)
	return n.Node.Call(ctx, to, f)
}

func TestPollsContinueThroughAWrappedTransport(t *testing.T) {
	for _, wrapped := range []string{"broker", "client"} {
		synctest.Test(t, func(t *testing.T) {
			wrapper := &wrappedNetwork{Network: transport.NewNetwork()}
			transports := map[string]transport.Transport{"broker": wrapper.Network, "client": wrapper.Network}
			transports[wrapped] = wrapper
			broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "a", Transport: transports["broker"]})
			require.NoError(t, err)
			defer broker.Close()
			client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: transports["client"]})
			require.NoError(t, err)
			defer client.Close()
			time.Sleep(time.Minute)
			before := wrapper.calls.Load()
			time.Sleep(time.Minute)
			require.Greater(t, wrapper.calls.Load(), before, "%s wrapped", wrapped)
		})
	}
}
