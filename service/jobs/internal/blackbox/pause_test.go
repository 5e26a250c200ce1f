package blackbox

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
	"github.com/samsalog/samsa/transport"
)

const day = 24 * time.Hour

func (f *fixture) pause() {
	f.Helper()
	require.NoError(f, jobs.Pause(f.Context(), f.client, "mail"))
}

func (f *fixture) resume() {
	f.Helper()
	require.NoError(f, jobs.Resume(f.Context(), f.client, "mail"))
}

func (f *fixture) pauseWithin(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(f.Context(), timeout)
	defer cancel()
	return jobs.Pause(ctx, f.client, "mail")
}

func (f *fixture) dial() *samsa.Client {
	client, err := f.cluster.Dial(f.Context())
	require.NoError(f, err)
	return client
}

func TestPauseHoldsRecordsOfEveryKindOfHandlerInOrder(t *testing.T) {
	sample.Heavy(t)
	for name, run := range map[string]func(context.Context, *fixture) error{
		"Run": func(ctx context.Context, f *fixture) error { return handle.Run(ctx, f.client, f.config, f.handle) },
		"RunBatch": func(ctx context.Context, f *fixture) error {
			return handle.RunBatch(ctx, f.client, f.config, func(ctx context.Context, recs []samsa.Record) error { return f.handle(ctx, recs[0]) })
		},
		"RunState": func(ctx context.Context, f *fixture) error {
			return handle.RunState(ctx, f.client, f.config, samsa.JSON[int]("orders"), samsa.JSON[int]("totals"), func(ctx context.Context, n int, _ *int) error {
				return f.handle(ctx, samsa.Record{Value: fmt.Append(nil, n)})
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "totals", Compact: true}))
				f.config.Stats = new(handle.Stats)
				start := func() func() { return f.cluster.Go(f, func(ctx context.Context) error { return run(ctx, f) }) }
				stop := start()
				f.send("a 0")
				f.cluster.WaitIdle(f)
				f.pause()
				f.pause()
				var specs, want []string
				for i := range 3000 { // more than a member reads ahead
					specs, want = append(specs, fmt.Sprint("a ", i+1)), append(want, fmt.Sprint(i+1))
				}
				f.send(specs...)
				f.cluster.WaitIdle(f)
				stop()
				start()
				f.cluster.Advance(f, 2*day)
				require.Equal(f, []string{"0"}, f.takeCalls())
				require.NotContains(f, unexported.KnownTopics(f.client), topics.WaitTopic("mail", "orders"), "the backlog stays in its topic")
				for _, topic := range f.config.Stats.Topics() {
					require.Empty(f, topic.Paused, "that would mean failing records")
				}

				f.resume()
				f.cluster.WaitIdle(f)
				require.Equal(f, want, f.takeCalls())
			})
		})
	}
}

func TestPauseHoldsRetriesAndLetsJobsBeCanceled(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.config.Attempts = 2
		f.send("a fail", "a behind", "b later 1h", "c failToo")
		f.start()
		f.pause()
		f.takeCalls()
		f.cluster.WaitIdle(f)
		time.Sleep(3 * time.Hour)
		require.True(f, f.cancel(f.job("fail").Ref))
		f.cluster.WaitIdle(f)
		require.Empty(f, f.takeCalls())
		require.Equal(f, 1, f.job("failToo").Attempts)
		f.resume()
		f.cluster.WaitIdle(f)
		require.ElementsMatch(f, []string{"behind", "later", "failToo"}, f.takeCalls())
	})
}

func TestPauseWaitsForRunningCalls(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a slow", "a next")
		var running atomic.Int32
		f.startWith(func(ctx context.Context, rec samsa.Record) error {
			running.Add(1)
			defer running.Add(-1)
			time.Sleep(3 * time.Minute)
			return f.handle(ctx, rec)
		})
		err := jobs.Pause(f.Context(), f.client, "mail")
		require.ErrorIs(f, err, jobs.ErrPauseUnconfirmed)
		require.ErrorContains(f, err, "starts no more calls, but is still in one")
		f.pause()
		require.Zero(f, running.Load())
		time.Sleep(time.Hour)
		require.Equal(f, []string{"slow"}, f.takeCalls())
	})
}

func TestHandlersCanPauseTheirOwnGroup(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a first", "a next")
		result := make(chan error, 2)
		f.startWith(func(ctx context.Context, _ samsa.Record) error {
			result <- jobs.Pause(ctx, f.client, "mail")
			return nil
		})
		require.Len(f, result, 1)
		require.NoError(f, <-result)
	})
}

func TestNoCallStartsAfterPauseWhileMembersComeAndGo(t *testing.T) {
	sample.Heavy(t)
	withFixture(t, func(f *fixture) {
		f.cluster = samsatest.Start(f.T, 3)
		f.client = f.dial()
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "orders", Partitions: 6}))
		var paused atomic.Bool
		var calls, late atomic.Int32
		start := func(client *samsa.Client) func() {
			return f.cluster.Go(f, func(ctx context.Context) error {
				return handle.Run(ctx, client, f.config, func(context.Context, samsa.Record) error {
					time.Sleep(20 * time.Millisecond)
					if calls.Add(1); paused.Load() {
						late.Add(1)
					}
					return handle.Later(10*time.Millisecond, errors.New("again"))
				})
			})
		}
		f.send("a 1", "b 1", "c 1", "d 1", "e 1", "f 1", "g 1", "h 1")
		stop := start(f.cluster.Broker(1).Client())
		settle()
		for round := range 12 {
			id := samsa.BrokerID(round%3 + 1)
			for _, other := range f.cluster.Brokers() { // the new member joins slowly
				f.cluster.Delay(other, id, 40*time.Millisecond)
			}
			next := start(f.cluster.Broker(id).Client())
			time.Sleep(time.Duration(round) * 50 * time.Millisecond)
			f.pause()
			paused.Store(true)
			stop()
			stop = next
			settle()
			f.cluster.Heal()
			require.Zero(f, late.Load())
			paused.Store(false)
			before := calls.Load()
			f.resume()
			time.Sleep(time.Second)
			require.Greater(f, calls.Load(), before)
		}
	})
}

func TestPauseWaitsUntilSilentMemberHasLeft(t *testing.T) {
	withFixture(t, func(f *fixture) {
		stop := f.start()
		f.denied.Store(string(samsa.OpRead)+" "+topics.ControlTopic("mail"), true)
		err := f.pauseWithin(5 * time.Second)
		require.ErrorIs(f, err, jobs.ErrPauseUnconfirmed)
		f.denied.Clear()
		err = f.pauseWithin(5 * time.Second) // the member waits a minute after a denial
		require.ErrorIs(f, err, context.DeadlineExceeded)
		require.ErrorContains(f, err, "is busy, has crashed, or may not use topic")
		go func() {
			time.Sleep(3 * time.Second)
			stop()
		}()
		require.NoError(f, f.pauseWithin(5*time.Second))
	})
}

func TestPauseFailsIfResumedMeanwhile(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a hang")
		f.start()
		result := make(chan error)
		go func() { result <- jobs.Pause(f.Context(), f.client, "mail") }()
		settle()
		f.resume()
		err := <-result
		require.ErrorContains(f, err, "another client has resumed it")
		require.NotErrorIs(f, err, jobs.ErrPauseUnconfirmed)
	})
}

func TestPauseIsRefusedIfItWouldBeIgnored(t *testing.T) {
	withFixture(t, func(f *fixture) {
		requireRefusal := func(group string, want error, text string) {
			f.Helper()
			began := time.Now()
			err := jobs.Pause(f.Context(), f.client, group)
			require.ErrorIs(f, err, want)
			require.ErrorContains(f, err, text)
			require.Less(f, time.Since(began), time.Second)
			require.NotContains(f, unexported.KnownTopics(f.client), topics.ControlTopic(group))
		}
		requireRefusal("mail", samsa.ErrUnknownGroup, `"mail"`)
		require.ErrorIs(f, jobs.Resume(f.Context(), f.client, "mail"), samsa.ErrUnknownGroup)
		f.send("a 1")
		require.NoError(f, f.client.Group("plain").Reset(f.Context(), samsa.StartEarliest, "orders"))
		requireRefusal("plain", samsa.ErrUnsupported, "only handlers can be paused")
		f.scheduler()("id", time.Hour)
		settle()
		requireRefusal(topics.SchedulerGroup("orders"), samsa.ErrUnsupported, `scheduler of topic "orders"`)

		f.start()()
		f.resume()
		f.send("a 2")
		old, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders"}, Manual: true})
		require.NoError(f, err)
		defer old.Close()
		_, err = old.Poll(f.Context(), 1)
		require.NoError(f, err)
		requireRefusal("mail", samsa.ErrUnsupported, "would ignore a pause")
	})
}

func TestPauseSurvivesCrashesWithoutUsingAttempts(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.config.Attempts = 1
		f.start()()
		f.pause()
		f.send("a 1", "a 2")
		for range 6 {
			ended := make(chan error)
			go func(client *samsa.Client) { ended <- handle.Run(f.Context(), client, f.config, f.handle) }(f.cluster.Broker(1).Client())
			time.Sleep(time.Minute)
			require.NoError(f, f.cluster.PowerFail(1))
			require.Error(f, <-ended)
			require.NoError(f, f.cluster.Restart(f.Context(), 1))
		}
		f.start()
		time.Sleep(time.Minute)
		require.Empty(f, f.takeCalls())
		f.resume()
		f.cluster.WaitIdle(f)
		require.Equal(f, []string{"1", "2"}, f.takeCalls())
	})
}

func TestPauseSurvivesRestore(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a 1")
		stop := f.start()
		f.pause()
		f.resume()
		f.send("a 2")
		settle()
		stop()
		f.send("a 3")
		store := storetest.Memory()
		stopBackup := f.cluster.Go(f, func(ctx context.Context) error { return backup.Run(ctx, f.client, store, backup.Config{}) })
		time.Sleep(time.Minute)
		f.pause() // changes only a setting
		time.Sleep(time.Minute)
		stopBackup()

		f.cluster = samsatest.Start(f.T, 1)
		f.client = f.cluster.Client()
		_, err := backup.Restore(f.Context(), f.client, store, backup.RestoreConfig{})
		require.NoError(f, err)
		f.start()
		require.Equal(f, []string{"1", "2"}, f.takeCalls())
		f.resume()
		f.cluster.WaitIdle(f)
		require.Equal(f, []string{"3"}, f.takeCalls())
	})
}

func TestPausedGroupExpiresOnlyAfterResume(t *testing.T) {
	for _, commitRetention := range []time.Duration{0, day} {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{T: t, config: handle.Config{Group: "mail", Topics: []string{"orders"}, Consumer: samsa.ConsumerConfig{CommitRetention: commitRetention}}}
			f.cluster = samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Broker: samsa.Config{GroupExpiry: day}})
			f.client = f.cluster.Client()
			require.NoError(t, f.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
			existsAfter := func(d time.Duration) bool {
				time.Sleep(d)
				require.NoError(t, f.cluster.Kill(1))
				require.NoError(t, f.cluster.Restart(t.Context(), 1))
				_, err := f.client.Group("mail").Info(t.Context())
				require.True(t, err == nil || errors.Is(err, samsa.ErrUnknownGroup), err)
				return err == nil
			}
			f.send("a 1")
			f.start()()
			time.Sleep(20 * time.Hour)
			f.pause()
			require.True(t, existsAfter(30*day))
			f.resume()
			require.True(t, existsAfter(20*time.Hour))
			require.False(t, existsAfter(8*time.Hour))
		})
	}
}

func TestPauseOutlivesDeletionOfItsGroup(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a 1")
		f.start()()
		f.pause()
		require.NoError(f, f.client.Group("mail").Delete(f.Context()))
		time.Sleep(3 * day)
		f.start()()
		require.Equal(f, []string{"1"}, f.takeCalls())
		require.NoError(f, f.client.Group("mail").Delete(f.Context()))
		f.resume()
		time.Sleep(3 * day)
		require.NotContains(f, unexported.KnownTopics(f.client), topics.ControlTopic("mail"))
	})
}

func TestDeletionOfControlTopicEndsPause(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.start()
		f.pause()
		f.send("a 1")
		require.NoError(f, f.client.DeleteTopic(f.Context(), topics.ControlTopic("mail")))
		f.cluster.WaitIdle(f)
		require.Equal(f, []string{"1"}, f.takeCalls())
	})
}

func TestRenameWaitsForResumeOfFormerGroup(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("a 1")
		f.start()()
		f.pause()
		f.send("a 2")
		f.config.Group, f.config.FormerGroup = "letters", "mail"
		f.start()
		time.Sleep(time.Minute)
		require.Equal(f, []string{"1"}, f.takeCalls())
		f.resume()
		time.Sleep(time.Minute)
		require.Equal(f, []string{"2"}, f.takeCalls())
	})
}

// The value is stored in topics and backups.
func TestPauseKeepsItsStoredForm(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.start()
		f.pause()
		require.Equal(f, 3_600_001*time.Millisecond, f.storedSettings(topics.ControlTopic("mail")).Retention)
		f.resume()
		require.Equal(f, time.Hour, f.storedSettings(topics.ControlTopic("mail")).Retention)
	})
}

func TestPausedBacklogCostsNoMoreRequestsThanIdleGroup(t *testing.T) {
	withFixture(t, func(f *fixture) {
		var requests atomic.Int64
		f.cluster = samsatest.SetupConfig(f.T, samsatest.Config{Brokers: 1, Broker: samsa.Config{Authorize: func(samsa.Request) error {
			requests.Add(1)
			return nil
		}}})
		f.client = f.cluster.Client()
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "orders"}))
		requestsPerDay := func() int64 {
			time.Sleep(time.Hour)
			requests.Store(0)
			time.Sleep(day)
			return requests.Load()
		}
		f.send("a 1")
		f.start()
		idle := requestsPerDay()
		f.pause()
		f.send("a 2", "b 3")
		paused := requestsPerDay()
		f.Log("requests per day:", idle, "idle,", paused, "paused")
		require.LessOrEqual(f, paused, idle+10)
	})
}

// A staleAtJoin is a transport that calls a function before its client joins a group, and from then on holds back
// the client's metadata until release is closed.
type staleAtJoin struct {
	transport.Transport
	transport.Node
	do      func()
	release chan struct{}
	joining atomic.Bool
}

func (s *staleAtJoin) Join(addr transport.Addr, h transport.Handler) (_ transport.Node, err error) {
	s.Node, err = s.Transport.Join(addr, h)
	return s, err
}

func (s *staleAtJoin) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if req.Kind == protocol.GroupHeartbeat.Kind && !s.joining.Swap(true) {
		s.do()
	}
	resp, err := s.Node.Call(ctx, to, req)
	if req.Kind == protocol.Metadata.Kind && s.joining.Load() {
		<-s.release
	}
	return resp, err
}

func TestPauseCoversMemberThatJoinsWithStaleMetadata(t *testing.T) {
	withFixture(t, func(f *fixture) {
		network := transport.NewNetwork()
		broker, err := samsa.Open(f.Context(), samsa.Config{InMemory: true, Addr: "broker", Transport: network})
		require.NoError(f, err)
		f.Cleanup(func() { require.NoError(f, broker.Close()) })
		f.client = broker.Client()
		require.NoError(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "orders"}))
		f.send("a 1")
		f.start()()
		f.send("a 2")

		paused := make(chan error, 1)
		stale := &staleAtJoin{Transport: network, release: make(chan struct{}), do: func() { paused <- jobs.Pause(f.Context(), f.client, "mail") }}
		member, err := samsa.Dial(f.Context(), samsa.DialConfig{Addrs: []string{"broker"}, Transport: stale})
		require.NoError(f, err)
		defer member.Close()
		defer f.cluster.Go(f, func(ctx context.Context) error { return handle.Run(ctx, member, f.config, f.handle) })()
		err = <-paused
		settle()
		close(stale.release)
		settle()
		require.NoError(f, err)
		require.Equal(f, []string{"1"}, f.takeCalls())
		f.resume()
		settle()
		require.Equal(f, []string{"2"}, f.takeCalls())
	})
}
