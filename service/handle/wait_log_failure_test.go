package handle_test

import (
	"bytes"
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

func TestExpiredRecordsSurviveRefusalOfWaitTopic(t *testing.T) {
	withFixture(t, func(f *fixture) {
		recs := numbered(10, sameKey)
		f.produce(recs...)
		f.runHandlersBriefly(mailGroupConfig("orders"), func(context.Context, samsa.Record) error { return handle.Later(time.Minute, nil) })
		f.expireOrders()
		f.deniedOperations.Store("write "+f.waitTopic(), true)
		var got successLog
		f.startHandlers(mailGroupConfig("orders"), got.handle)
		time.Sleep(time.Minute)
		f.deniedOperations.Clear()
		time.Sleep(15 * time.Minute)
		got.requireEachOnceInOrder(f, recs)
	})
}

func TestCrashingRecordInWaitTopicBecomesDeadLetter(t *testing.T) {
	sample.SkipInPlainRun(t)
	for name, delay := range map[string]time.Duration{"crash at once": 100 * time.Millisecond, "crash after 5 s": 5 * time.Second} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				recs := []samsa.Record{scheduled("p", "poison", time.Minute)}
				for i := range 20 {
					recs = append(recs, scheduled(strconv.Itoa(i), "healthy", time.Minute))
				}
				f.produce(recs...)
				crashes := 0
				for crashed := true; crashed; {
					require.Less(f, crashes, 12)
					f.send("orders", "traffic")
					crash, dead := make(chan struct{}), make(chan struct{})
					stop := f.startHandlers(handle.Config{Group: "mail", Topics: []string{"orders"}, Attempts: 2}, func(_ context.Context, rec samsa.Record) error {
						if string(rec.Value) == "poison" {
							time.Sleep(delay)
							close(crash)
							<-dead
						}
						time.Sleep(200 * time.Millisecond)
						return nil
					})
					select {
					case <-crash:
						crashes++
						require.NoError(f, f.cluster.Kill(1))
						close(dead)
						_ = stop()
						require.NoError(f, f.cluster.Restart(f.Context(), 1))
					case <-time.After(5 * time.Minute):
						crashed = false
					}
				}
				f.requireLogged(1, "became a dead letter")
			})
		})
	}
}

func TestWaitTopicHasReplicasOfItsSource(t *testing.T) {
	withBrokers(t, 5, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "orders", Replicas: 5, MinISR: 3})
		f.produce(scheduled("k", "a", time.Minute))
		f.runHandlersBriefly(mailGroupConfig("orders"), noopHandler)
		info, err := f.client.Topic(f.waitTopic()).Info(f.Context())
		require.NoError(f, err)
		require.Equal(f, 5, info.Config.Replicas)
	})
}

func TestIsolatedMembersLoseNoWaitingRecord(t *testing.T) {
	sample.SkipInPlainRun(t)
	withBrokers(t, 3, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "orders"})
		recs := numbered(600, func(i int) string { return strconv.Itoa(i % 20) })
		for i := 0; i < len(recs); i += 3 {
			recs[i] = scheduled("s"+strconv.Itoa(i), strconv.Itoa(i), time.Duration(i)*time.Second/2)
		}
		f.produce(recs...)
		begun := time.Now()
		var got successLog
		for _, id := range []samsa.BrokerID{1, 2} {
			f.client = f.cluster.Broker(id).Client()
			f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
				time.Sleep(time.Second)
				if rec.Key[0] != 's' && time.Since(begun) < time.Duration(rec.Offset)*time.Second/3 {
					return handle.Later(35*time.Second, nil)
				}
				return got.handle(ctx, rec)
			})
		}
		for i := range 4 {
			time.Sleep(17 * time.Second)
			f.cluster.Isolate(samsa.BrokerID(1 + i%2))
			time.Sleep(55 * time.Second)
			f.cluster.Heal()
		}
		time.Sleep(3 * time.Minute)
		got.mu.Lock()
		defer got.mu.Unlock()
		seen := make(map[string]bool)
		for _, values := range got.byKey {
			last := -1
			for _, v := range values {
				if n, _ := strconv.Atoi(v); !seen[v] {
					require.Greater(f, n, last)
					seen[v], last = true, n
				}
			}
		}
		require.Len(f, seen, 600)
	})
}

func TestUnwritableWaitTopicPausesOnlyItsPartition(t *testing.T) {
	sample.SkipInPlainRun(t)
	withBrokers(t, 3, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "orders"}, samsa.TopicConfig{Name: "refunds"})
		f.produce(scheduled("k", "job", time.Minute))
		cfg := mailGroupConfig("orders", "refunds")
		var refunds successLog
		handler := func(ctx context.Context, rec samsa.Record) error {
			if rec.Topic == "refunds" {
				return refunds.handle(ctx, rec)
			}
			return f.recordingHandler("")(ctx, rec)
		}
		stop := f.startHandlers(cfg, handler)
		time.Sleep(5 * time.Second)
		require.NoError(f, f.client.AlterTopic(f.Context(), samsa.TopicConfig{Name: f.waitTopic(), MinISR: 3}))
		require.NoError(f, f.cluster.Kill(3))
		time.Sleep(2 * time.Minute)
		f.send("refunds", "a")
		time.Sleep(100 * time.Millisecond)
		f.produce(keyed("k", "paused"))
		time.Sleep(100 * time.Millisecond)
		require.NoError(f, stop())
		f.requireHandled("job")
		f.requireLogged(1, "wait topic not writable")
		f.startHandlers(cfg, handler)
		time.Sleep(time.Minute)
		require.Equal(f, 1, refunds.count())
	})
}

// replaceWaitTopic has a record wait for a minute, and then replaces the wait topic with an empty one.
func (f *fixture) replaceWaitTopic(cfg samsa.TopicConfig) {
	f.send("orders", "first")
	f.runHandlersBriefly(mailGroupConfig("orders"), func(context.Context, samsa.Record) error { return handle.Later(time.Minute, nil) })
	cfg.Name = f.waitTopic()
	require.NoError(f, f.client.DeleteTopic(f.Context(), cfg.Name))
	f.createTopics(cfg)
}

func TestWaitTopicOfOperatorIsUsedOnlyIfCompacted(t *testing.T) {
	for warnings, cfg := range []samsa.TopicConfig{{Compact: true}, {CompactAndDelete: true}} {
		withFixture(t, func(f *fixture) {
			f.replaceWaitTopic(cfg)
			f.startHandlers(mailGroupConfig("orders"), f.recordingHandler(""))
			time.Sleep(time.Minute)
			f.requireHandled("first")
			f.requireLogged(warnings, "must be compacted")
		})
	}
}

func TestWaitTopicLimitIsRaisedForLargeRecord(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.replaceWaitTopic(samsa.TopicConfig{Compact: true, MaxBatchBytes: 1024})
		large := scheduled("k", string(bytes.Repeat([]byte("x"), 2000)), time.Minute)
		f.produce(large)
		f.runHandlersBriefly(mailGroupConfig("orders"), noopHandler)
		f.expireOrders()
		f.startHandlers(mailGroupConfig("orders"), f.recordingHandler(""))
		time.Sleep(time.Minute)
		f.requireHandled("first", string(large.Value))
	})
}

func TestRefusedTombstoneMakesMemberRejoin(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(scheduled("k", "a", 10*time.Second))
		f.startHandlers(mailGroupConfig("orders"), f.recordingHandler(""))
		time.Sleep(5 * time.Second)
		f.deniedOperations.Store("write "+f.waitTopic(), true)
		time.Sleep(time.Minute)
		f.send("orders", "b")
		time.Sleep(time.Second)
		f.requireHandled("a", "b")
		f.requireLogged(1, "wait topic failed; rejoining")
	})
}

func TestStopDuringReplayKeepsCommit(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(keyed("k", "a"))
		f.runHandlersBriefly(mailGroupConfig("orders"), postponingHandler)
		before, err := f.client.Group("mail").Info(f.Context())
		require.NoError(f, err)
		cfg := mailGroupConfig("orders")
		cfg.Backoff = func(int) time.Duration { time.Sleep(6 * time.Second); return 0 } // Run calls it before the replay
		f.runHandlersBriefly(cfg, noopHandler)
		after, err := f.client.Group("mail").Info(f.Context())
		require.NoError(f, err)
		require.ElementsMatch(f, before.Partitions, after.Partitions)
	})
}

func TestMemoryIsAccountedThroughWaitTopic(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(append(numbered(300, func(i int) string { return strconv.Itoa(i % 5) }), scheduled("k", "a", time.Minute))...)
		cfg, begun := mailGroupConfig("orders"), time.Now()
		cfg.Stats = new(handle.Stats)
		f.startHandlers(cfg, func(context.Context, samsa.Record) error {
			time.Sleep(time.Millisecond)
			if time.Since(begun) < 90*time.Second {
				return handle.Later(time.Minute, nil)
			}
			return nil
		})
		requireUsage := func(jobs int) {
			time.Sleep(65 * time.Second)
			gotBytes, gotJobs := cfg.Stats.MemoryUsage()
			require.Equal(f, []int{0, jobs}, []int{gotBytes, gotJobs})
		}
		requireUsage(301)
		requireUsage(0)
		f.produce(scheduled("k", "b", time.Hour))
		requireUsage(1)
		require.NoError(f, f.client.DeleteTopic(f.Context(), "orders"))
		requireUsage(0)
	})
}
