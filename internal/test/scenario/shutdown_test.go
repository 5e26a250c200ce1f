package scenario

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// Shutdown transfers all leaderships before the broker stops, so producers and consumers see no
// error and nothing waits for a heartbeat interval.
func TestShutdownUnderLoadCausesNoClientErrors(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 6}))
		l := startProducerLoad(ctx, t, client, 4)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{ordersTopic}})
		require.NoError(t, err)
		reading, stop := context.WithCancel(ctx)
		var read sync.WaitGroup
		read.Go(func() {
			for _, err := range consumer.Records(reading) {
				if err != nil {
					t.Errorf("consumer: %v", err)
				}
			}
		})
		for _, id := range c.Brokers() {
			l.waitAcked(l.ackedCount.Load() + 50)
			b := c.Broker(id)
			begun := time.Now()
			require.NoError(t, b.Shutdown(ctx))
			took := time.Since(begun)
			t.Logf("broker %d, controller %d: shut down in %v", id, client.Cluster().Controller, took)
			require.LessOrEqual(t, took, 100*time.Millisecond, "broker %d", id)
			for _, p := range mustInfo(ctx, t, client, ordersTopic).Partitions {
				require.NotEqual(t, id, p.Leader)
			}
			l.waitAcked(l.ackedCount.Load() + 50)
			require.NoError(t, c.Kill(id)) // Restart requires Kill, even after Shutdown
			require.NoError(t, c.Restart(ctx, id))
			require.NoError(t, c.WaitISR(ctx, ordersTopic, 3))
		}
		acked := l.stopSenders()
		stop()
		read.Wait()
		require.NoError(t, consumer.Close())
		requireAckedReadable(ctx, t, client, "after", acked)
	})
}

// The current controller is shut down and restarted under load, three times in a row. Producers and
// consumers see no error, and neither they nor admin requests have to wait for an election timeout.
func TestRollingRestartDoesNotStallClients(t *testing.T) {
	sample.SkipInPlainRun(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrdersTopic(ctx, t, cluster)
		reader, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "live", Topics: []string{ordersTopic}})
		require.NoError(t, err)
		read := make(map[samsa.PartitionID]samsa.Offset)
		var reading sync.WaitGroup
		readCtx, stopReading := context.WithCancel(ctx)
		reading.Go(func() {
			for rec, err := range reader.Records(readCtx) {
				if err != nil {
					t.Errorf("live reader: %v", err)
					return
				}
				if rec.Offset > read[rec.Partition] {
					t.Errorf("live reader: partition %d goes from %d to %d", rec.Partition, read[rec.Partition], rec.Offset)
				}
				read[rec.Partition] = max(read[rec.Partition], rec.Offset+1)
			}
		})
		l := &producerLoad{t: t, client: cluster.Client(), ackedRecords: make(map[uint64]samsa.Record), sendInterval: 20 * time.Millisecond}
		l.startSenders(ctx, 6)
		l.waitAcked(100)
		admin := startAdminLoad(readCtx, t, cluster.Client())
		controllers := 0
		for range cluster.Brokers() {
			id := cluster.Client().Cluster().Controller
			if cluster.Broker(id).Quorum().Leading {
				controllers++
			}
			led := cluster.Broker(id).Stats().Leading
			l.takeLongestAckGap()
			admin.takeLongestAckGap()
			begun := time.Now()
			require.NoError(t, cluster.Broker(id).Shutdown(ctx))
			took := time.Since(begun)
			l.waitAcked(l.ackedCount.Load() + 100)
			time.Sleep(3 * time.Second) // long enough for any election to finish
			producerGap, metadata := l.takeLongestAckGap(), admin.takeLongestAckGap()
			t.Logf("controller %d, leader of %d partitions, was shut down in %v; producers waited for %v, admin requests for %v", id, led, took, producerGap, metadata)
			require.Less(t, took, 200*time.Millisecond)
			require.Less(t, producerGap, 200*time.Millisecond)
			require.Less(t, metadata, 200*time.Millisecond)
			require.NoError(t, cluster.Kill(id)) // Restart requires Kill, even after Shutdown
			require.NoError(t, cluster.Restart(ctx, id))
			require.NoError(t, cluster.Broker(id).Ready(ctx))
			require.NoError(t, cluster.WaitISR(ctx, ordersTopic, 3))
			l.waitAcked(l.ackedCount.Load() + 100)
		}
		require.Equal(t, 3, controllers)
		admin.stopSenders()
		acked := l.stopSenders()
		require.NoError(t, cluster.WaitLagZero(ctx, "live"))
		stopReading()
		reading.Wait()
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}

// Brokers that are shut down cleanly and restarted log no warnings.
func TestCleanRestartLogsNoWarnings(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			var warnings lockedBuffer
			cluster, err := samsatest.New(ctx, samsatest.Config{
				Brokers: brokers, Logger: slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn})),
			})
			require.NoError(t, err)
			defer func() { require.NoError(t, cluster.Close()) }()
			const topic = "orders"
			require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: topic, Partitions: 20}))
			stop := func(id samsa.BrokerID) {
				limited, cancel := context.WithTimeout(ctx, 15*time.Second)
				defer cancel()
				require.NoError(t, cluster.Broker(id).Shutdown(limited))
				require.NoError(t, cluster.Kill(id)) // Restart requires Kill, even after Shutdown
			}
			for _, id := range cluster.Brokers() {
				stop(id)
				time.Sleep(time.Second)
				require.NoError(t, cluster.Restart(ctx, id))
				require.NoError(t, cluster.WaitISR(ctx, topic, brokers))
			}
			for _, id := range cluster.Brokers() {
				stop(id)
			}
			for _, id := range cluster.Brokers() {
				require.NoError(t, cluster.Restart(ctx, id))
			}
			require.NoError(t, cluster.WaitISR(ctx, topic, brokers))
			time.Sleep(time.Minute)
			require.Empty(t, warnings.String())
		})
	}
}

// A program polls twice, which marks the records of the first Poll as processed, and then closes
// its client or broker. Its next run immediately resumes with the records of the second Poll.
func TestConsumerResumesImmediatelyAfterCleanStop(t *testing.T) {
	for how, end := range map[string]func(context.Context, *samsa.Broker) error{
		"Client.Close":    func(_ context.Context, b *samsa.Broker) error { return b.Client().Close() },
		"Broker.Close":    func(_ context.Context, b *samsa.Broker) error { return b.Close() },
		"Broker.Shutdown": func(ctx context.Context, b *samsa.Broker) error { return b.Shutdown(ctx) },
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				disk := log.NewMemFS()
				run := func(send, polls int) (last samsa.Offset, took time.Duration) {
					began := time.Now()
					broker, err := samsa.Open(ctx, samsa.Config{FS: disk})
					require.NoError(t, err)
					client := broker.Client()
					require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs"}))
					producer, err := client.NewProducer(samsa.ProducerConfig{})
					require.NoError(t, err)
					for range send {
						_, err = producer.Send(ctx, samsa.Record{Topic: "jobs"})
						require.NoError(t, err)
					}
					consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
					require.NoError(t, err)
					for range polls {
						recs, err := consumer.Poll(ctx, 5)
						require.NoError(t, err)
						last = recs[0].Offset
					}
					took = time.Since(began)
					require.NoError(t, end(ctx, broker))
					require.NoError(t, broker.Close())
					return last, took
				}
				last, _ := run(10, 2)
				require.EqualValues(t, 5, last)
				last, took := run(0, 1)
				require.EqualValues(t, 5, last)
				require.Less(t, took, time.Second)
			})
		})
	}
}

// Three programs, each with a broker and a group member, are shut down one at a time. The remaining
// members take over immediately, and no shutdown waits for a program that has already stopped.
func TestGroupMembersTakeOverPartitionsAsBrokersShutDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		client := cluster.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs", Partitions: 6}))
		got := make(chan samsa.Record, 100)
		for _, id := range cluster.Brokers() {
			consumer, err := cluster.Broker(id).Client().NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
			require.NoError(t, err)
			go func() {
				for rec, err := range consumer.Records(ctx) {
					if err == nil {
						got <- rec
					}
				}
			}()
		}
		require.NoError(t, cluster.WaitAssigned(ctx, "workers", 3))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		for _, id := range cluster.Brokers() {
			began := time.Now()
			require.NoError(t, cluster.Broker(id).Shutdown(ctx))
			require.Less(t, time.Since(began), 10*time.Second)
			if id > 1 {
				continue // acks=all needs two brokers
			}
			began = time.Now()
			for range 20 {
				_, err := producer.Send(ctx, samsa.Record{Topic: "jobs"})
				require.NoError(t, err)
			}
			for range 20 {
				<-got
			}
			require.Less(t, time.Since(began), time.Second)
		}
	})
}

// The consumers of a killed broker cannot leave their groups, and must not delay Kill by trying for
// long.
func TestKillDoesNotWaitForConsumersToLeave(t *testing.T) {
	for _, idle := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			cluster := samsatest.Start(t, 3)
			require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "jobs", Partitions: 6}))
			for _, id := range cluster.Brokers() {
				consumer, err := cluster.Broker(id).Client().NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
				require.NoError(t, err)
				go func() {
					for range consumer.Records(ctx) {
					}
				}()
			}
			require.NoError(t, cluster.WaitAssigned(ctx, "workers", 3))
			time.Sleep(idle)
			for _, id := range cluster.Brokers() {
				began := time.Now()
				require.NoError(t, cluster.Kill(id))
				require.Less(t, time.Since(began), 2*time.Second) // a hanging call may take one second
			}
		})
	}
}

// Two of three brokers are down, so the consumers of the third cannot leave their group. Shutdown
// waits for its consumers only once. A consumer that is opened during that wait must not cause a
// second one.
func TestShutdownWaitsOnlyOnceForConsumersToLeaveGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = time.Second
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		broker := cluster.Broker(3)
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "jobs", Partitions: 6}))
		read := func() error {
			consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "workers", Topics: []string{"jobs"}})
			if err != nil {
				return err
			}
			for _, err := range consumer.Records(ctx) {
				if !errors.Is(err, samsa.ErrClosed) {
					t.Error(err)
				}
			}
			return nil
		}
		first := make(chan error, 1)
		go func() { first <- read() }()
		require.NoError(t, cluster.WaitAssigned(ctx, "workers", 1))
		require.NoError(t, cluster.Kill(1))
		require.NoError(t, cluster.Kill(2))

		began := time.Now()
		last, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		second := make(chan error, 1)
		time.AfterFunc(timeout/2, func() { second <- read() })
		require.ErrorIs(t, broker.Shutdown(last), context.DeadlineExceeded)
		require.Less(t, time.Since(began), timeout+time.Second)
		require.NoError(t, <-first)
		require.ErrorIs(t, <-second, samsa.ErrClosed)
	})
}

// startWithConsumer starts three brokers with topic "t" and a consumer that has read one record.
// The consumer's client is a dialed one, or else the embedded client of broker 3.
func startWithConsumer(t *testing.T, dialed bool) (*samsatest.Cluster, *samsa.Client, *samsa.Consumer) {
	t.Helper()
	cluster := samsatest.Start(t, 3)
	client := cluster.Broker(3).Client()
	if dialed {
		var err error
		client, err = cluster.Dial(t.Context())
		require.NoError(t, err)
	}
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "t"}))
	sendToEachPartition(t, t.Context(), client, "t", 1)
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
	require.NoError(t, err)
	_, err = consumer.Poll(t.Context(), 1)
	require.NoError(t, err)
	return cluster, client, consumer
}

// If too few brokers remain to accept the final commit, Close gives up after 1 s.
func TestClientCloseIsQuickWithoutQuorum(t *testing.T) {
	for _, tt := range []struct {
		name   string
		dialed bool
		killed []samsa.BrokerID
	}{
		{"all killed", true, []samsa.BrokerID{1, 2, 3}},
		{"two of three killed", true, []samsa.BrokerID{1, 2}},
		{"two of three killed, client of the third", false, []samsa.BrokerID{1, 2}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, client, _ := startWithConsumer(t, tt.dialed)
				for _, id := range tt.killed {
					require.NoError(t, cluster.Kill(id))
				}
				time.Sleep(time.Second)
				began := time.Now()
				require.NoError(t, client.Close())
				require.LessOrEqual(t, time.Since(began), 1100*time.Millisecond)
			})
		})
	}
}

// The pings of an isolated broker get no response, and take a second.
func TestClosingConsumerOfIsolatedBrokerKeepsItsDeadline(t *testing.T) {
	for name, tt := range map[string]struct {
		close func(context.Context, *samsa.Broker, *samsa.Consumer) error
		limit time.Duration
	}{
		"Shutdown": {func(ctx context.Context, b *samsa.Broker, _ *samsa.Consumer) error { return b.Shutdown(ctx) }, 200 * time.Millisecond},
		"Close":    {func(_ context.Context, _ *samsa.Broker, c *samsa.Consumer) error { return c.Close() }, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, _, consumer := startWithConsumer(t, false)
				cluster.Isolate(3)
				defer cluster.Heal()
				time.Sleep(8 * time.Second)
				ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
				defer cancel()
				began := time.Now()
				require.ErrorIs(t, tt.close(ctx, cluster.Broker(3), consumer), context.DeadlineExceeded)
				require.LessOrEqual(t, time.Since(began), tt.limit)
			})
		})
	}
}

// While the two remaining brokers elect a controller and a coordinator, Close gives the consumer
// its full timeout to leave the group.
func TestConsumerCloseWaitsForElectionToLeaveGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster, _, consumer := startWithConsumer(t, true)
		cluster.Pause(1)
		defer cluster.Resume(1)
		time.Sleep(time.Second)
		began := time.Now()
		require.NoError(t, consumer.Close())
		require.Greater(t, time.Since(began), 2*time.Second, "the election has taken no time; the test proves nothing")
	})
}

// Close must not block on a mutex here: that would stop virtual time, and the loop body would never
// wake up.
func TestKillAndCloseDuringConsumeLoopDoNotDeadlockUnderSynctest(t *testing.T) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Broker(1).Client()
		_, err := ordersProducer(t, client, samsa.ProducerConfig{}).Send(ctx, samsa.Record{Topic: ordersTopic})
		require.NoError(t, err)
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{ordersTopic}})
		require.NoError(t, err)
		var closing sync.WaitGroup
		var killed error
		for _, err := range consumer.Records(ctx) {
			require.NoError(t, err)
			closing.Go(func() { _ = client.Close() })
			closing.Go(func() { killed = c.Kill(1) })
			time.Sleep(time.Second)
			break
		}
		closing.Wait()
		require.NoError(t, killed)
	})
}

// Below MinISR, a new leader cannot advance the high watermark, so it must have learned it as a follower.
func TestShutdownBelowMinISRKeepsAcknowledgedRecordsReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := testContext(t)
		c := samsatest.Start(t, 3)
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 1, MinISR: 3}))
		leader, err := c.Leader(ctx, ordersTopic, 0)
		require.NoError(t, err)
		sendToPartition(ctx, t, client, ordersTopic, 0, "last")

		require.NoError(t, c.Broker(leader).Shutdown(ctx))
		info := mustInfo(ctx, t, client, ordersTopic).Partitions[0]
		require.Len(t, info.ISR, 2)
		require.EqualValues(t, 1, info.HighWatermark)
		require.Equal(t, "last", string(c.Collect(t, ordersTopic, 1)[0].Value))
	})
}

func TestShutdownBelowMinISRUnderLoadKeepsAcknowledgedRecordsReadable(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 1, MinISR: 3}))
		l := startProducerLoad(ctx, t, client, 4)
		l.waitAcked(50)
		leader, err := c.Leader(ctx, ordersTopic, 0)
		require.NoError(t, err)

		require.NoError(t, c.Broker(leader).Shutdown(ctx))
		time.Sleep(time.Second) // for the responses in flight
		require.EqualValues(t, l.ackedCount.Load(), mustInfo(ctx, t, client, ordersTopic).Partitions[0].HighWatermark)

		require.NoError(t, c.Kill(leader)) // Restart requires Kill, even after Shutdown
		require.NoError(t, c.Restart(ctx, leader))
		requireAckedReadable(ctx, t, client, "after", l.stopSenders())
	})
}

// A record that the leader accepted during the handover would hide the committed end from its successor.
func TestShutdownBelowMinISRKeepsTheEndKnownBesideWeakerAcks(t *testing.T) {
	for _, acks := range []samsa.Acks{samsa.AcksLeader, samsa.AcksNone} {
		withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
			client := c.Client()
			require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 1, MinISR: 3}))
			leader, err := c.Leader(ctx, ordersTopic, 0)
			require.NoError(t, err)
			for _, id := range c.Brokers() {
				if id != leader {
					c.Delay(leader, id, 5*time.Millisecond)
				}
			}
			producer, err := client.NewProducer(samsa.ProducerConfig{Acks: acks})
			require.NoError(t, err)
			var load sync.WaitGroup
			load.Go(func() {
				for range 1000 {
					producer.SendAsync(ctx, samsa.Record{Topic: ordersTopic}, nil)
					time.Sleep(2 * time.Millisecond)
				}
			})
			time.Sleep(time.Second)

			require.NoError(t, c.Broker(leader).Shutdown(ctx))
			load.Wait()
			require.NoError(t, producer.Close(), "the successor takes the rejected records")
			_, end, err := client.Topic(ordersTopic).Partition(0).Bounds(ctx)
			require.NoError(t, err)
			require.GreaterOrEqual(t, end.Offset, samsa.Offset(500))
		})
	}
}
