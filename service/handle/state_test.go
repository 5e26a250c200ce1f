package handle_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

func TestStateWritesOnlyTheLastValueAndOnlyChanges(t *testing.T) {
	withStateFixtures(t, func(f *fixture) {
		end := func() samsa.Offset {
			_, end, err := f.client.Topic("totals").Partition(0).Bounds(f.Context())
			require.NoError(f, err)
			return end.Offset
		}
		f.startTotals()
		time.Sleep(time.Second)
		f.deniedOperations.Store("write totals", true)
		f.produce(keyed("a", "1"), keyed("a", "0"))
		time.Sleep(5 * time.Second)
		info, err := f.client.Group("mail").Info(f.Context())
		require.NoError(f, err)
		for _, p := range info.Partitions {
			require.LessOrEqual(f, p.Committed, samsa.Offset(0), "a record that has read an uncommitted value waits for it")
		}
		f.deniedOperations.Clear()
		time.Sleep(time.Minute)

		f.cluster.Disk(f.cluster.Brokers()[0]).Delay(10 * time.Millisecond)
		before := end()
		f.produce(slices.Repeat([]samsa.Record{keyed("a", "1")}, 1000)...)
		f.requireState(map[string]int{"a": 1001})
		require.LessOrEqual(f, end()-before, samsa.Offset(10))

		before = end()
		f.produce(keyed("a", "0"), keyed("b", "0"))
		f.requireState(map[string]int{"a": 1001})
		require.Equal(f, before, end())
	})
}

func TestHotKeyDelaysTransactionsButNotShutdown(t *testing.T) {
	withStateFixtures(t, func(f *fixture) {
		f.produce(slices.Repeat([]samsa.Record{keyed("a", "1")}, 3000)...)
		disk, done := f.cluster.Disk(f.cluster.Brokers()[0]), make(chan struct{})
		disk.Delay(100 * time.Microsecond)
		stop := startState(f, handle.Config{}, totalsState, func(_ context.Context, n int, total *int) error {
			time.Sleep(50 * time.Microsecond)
			if *total += n; *total == 3000 {
				close(done)
			}
			return nil
		})
		<-done
		disk.Delay(0)
		began := time.Now()
		stop()
		require.Less(f, time.Since(began), 10*time.Millisecond)
		f.requireState(map[string]int{"a": 3000})
		_, end, err := f.client.Topic("totals").Partition(0).Bounds(f.Context())
		require.NoError(f, err)
		require.Less(f, end.Offset, samsa.Offset(30))
	})
}

func TestStateOfFailedAttemptLeavesNoTrace(t *testing.T) {
	fail := func(ctx context.Context) error {
		switch _, attempt := handle.Current(ctx); attempt {
		case 1:
			return errors.Join(handle.DeleteState(ctx), errors.New("failed"))
		case 2:
			panic("failed")
		case 3:
			<-ctx.Done()
		case 4:
			runtime.Goexit()
		}
		return ctx.Err()
	}
	cfg := handle.Config{Timeout: time.Second}
	t.Run("map", func(t *testing.T) {
		withStateFixtures(t, func(f *fixture) {
			state := samsa.JSON[map[string][]int]("totals")
			f.produce(keyed("a", "1"), keyed("a", "2"))
			startState(f, cfg, state, func(ctx context.Context, n int, seen *map[string][]int) error {
				if *seen == nil {
					*seen = make(map[string][]int)
				}
				(*seen)["all"] = append((*seen)["all"], n)
				return fail(ctx)
			})
			time.Sleep(time.Minute)
			require.Equal(f, map[string]map[string][]int{"a": {"all": {1, 2}}}, readState(f, state))
		})
	})
	t.Run("codec that does not copy", func(t *testing.T) {
		withStateFixtures(t, func(f *fixture) {
			same := func(b []byte) ([]byte, error) { return b, nil }
			state := samsa.TypedTopic[[]byte]{Name: "totals", Encode: same, Decode: same}
			f.produce(keyed("a", "1"), keyed("a", "1"), keyed("a", "1"))
			startState(f, cfg, state, func(ctx context.Context, _ int, count *[]byte) error {
				if *count == nil {
					*count = []byte{0}
				}
				(*count)[0]++
				return fail(ctx)
			})
			time.Sleep(time.Minute)
			require.Equal(f, map[string][]byte{"a": {3}}, readState(f, state))
		})
	})
}

func TestDeleteStateRemovesTheKey(t *testing.T) {
	withStateFixtures(t, func(f *fixture) {
		require.ErrorContains(f, handle.DeleteState(f.Context()), "needs the context of a handler with state")
		contexts := make(chan context.Context, 2)
		stop := startState(f, handle.Config{}, totalsState, func(ctx context.Context, n int, total *int) error {
			assert.ErrorIs(f, handle.Send(ctx, samsa.Record{Topic: "totals", Key: []byte("a")}), samsa.ErrInvalidTopic)
			if *total += n; n >= 0 {
				return nil
			}
			contexts <- ctx
			return handle.DeleteState(ctx)
		})
		f.produce(keyed("a", "5"), keyed("b", "5"))
		f.requireState(map[string]int{"a": 5, "b": 5})
		f.produce(keyed("a", "-1"), keyed("b", "-1"), keyed("b", "2"))
		f.requireState(map[string]int{"b": 2})
		require.ErrorIs(f, handle.DeleteState(<-contexts), samsa.ErrClosed)
		stop()
		f.startTotals()
		f.produce(keyed("a", "1"), keyed("b", "1"))
		f.requireState(map[string]int{"a": 1, "b": 3})
	})
}

func TestStateIsReadBehindAnOpenTransaction(t *testing.T) {
	handle.DisableStateCache(t)
	for _, newOwner := range []bool{false, true} {
		withStateFixtures(t, func(f *fixture) {
			stop := f.startTotals()
			time.Sleep(time.Second)
			f.holdTransactionOpen(50 * time.Second)
			f.produce(keyed("a", "1"))
			if time.Sleep(5 * time.Second); newOwner {
				stop()
				f.startTotals()
			}
			f.produce(keyed("a", "2"))
			time.Sleep(time.Minute)
			f.requireState(map[string]int{"a": 3})
		})
	}
}

func TestStateIsExactForKeysInAnyPartition(t *testing.T) {
	withStateFixtures(t, func(f *fixture) {
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 3))
		for range 2 {
			startState(f, handle.Config{}, totalsState, func(ctx context.Context, n int, total *int) error {
				time.Sleep(100 * time.Millisecond) // concurrent calls would lose an update
				return addAmount(ctx, n, total)
			})
		}
		f.produceToEachPartition("a", "b", "c", "a")
		f.requireState(map[string]int{"a": 6, "b": 3, "c": 3})
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 5))
		require.NoError(f, f.client.AddPartitions(f.Context(), "totals", 4))
		f.produceToEachPartition("a", "b", "c")
		f.requireState(map[string]int{"a": 11, "b": 8, "c": 8})
	})
}

func TestStateForwardsToHomeWithoutRecords(t *testing.T) {
	for _, start := range []samsa.Start{samsa.StartEarliest, samsa.StartLatest, samsa.StartAt(time.Unix(1, 0))} {
		withStateFixtures(t, func(f *fixture) {
			require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 2))
			startState(f, handle.Config{Consumer: samsa.ConsumerConfig{Start: start}}, totalsState, addAmount)
			time.Sleep(5 * time.Second)
			p, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
			require.NoError(f, err)
			rec := keyed("a", "1")
			home, _ := samsa.Murmur2.Partition(rec.Key, 2)
			rec.Partition = 1 - home
			_, err = p.Send(f.Context(), rec)
			require.NoError(f, err)
			f.requireState(map[string]int{"a": 1})
			f.requireLogged(0, "level=WARN")
		})
	}
}

func TestStateCountsDeadLetterOnce(t *testing.T) {
	sample.Heavy(t)
	for _, partitions := range []int{1, 4} {
		withStateFixtures(t, func(f *fixture) {
			require.NoError(f, f.client.AddPartitions(f.Context(), "orders", partitions))
			stop := startState(f, handle.Config{Attempts: 1}, totalsState, func(context.Context, int, *int) error { return errors.New("failed") })
			f.produce(keyed("a", "1"), keyed("b", "1"), keyed("c", "1"))
			f.requireState(map[string]int{})
			stop()
			letters := f.deadLetters()
			for i := range letters {
				letters[i].Time = time.Time{} // SendBack then skips no repetition
			}
			f.deniedOperations.Store(string(samsa.OpTransact), true)
			f.deniedOperations.Store("write mail.dead", true)
			require.Error(f, handle.SendBack(f.Context(), f.client, "mail", letters...), "it requeues them, but cannot delete them")
			f.deniedOperations.Clear()

			for round := range 2 {
				stops := []func(){f.startTotals(), f.startTotals(), f.startTotals()}
				f.cluster.WaitIdle(f.T)
				require.Empty(f, f.deadLetters())
				require.NoError(f, handle.SendBack(f.Context(), f.client, "mail", letters...))
				f.produce(keyed("a", "10"))
				f.requireState(map[string]int{"a": 11 + 10*round, "b": 1, "c": 1})
				for _, stop := range stops {
					stop()
				}
			}
		})
	}
}

func TestStateDiscardsDeadLetterWithItsTransaction(t *testing.T) {
	withStateFixtures(t, func(f *fixture) {
		stop := startState(f, handle.Config{}, totalsState, func(context.Context, int, *int) error {
			f.deniedOperations.Store(string(samsa.OpTransact), true)
			return handle.Permanent(errors.New("failed"))
		})
		f.produce(keyed("a", "1"))
		time.Sleep(5 * time.Second)
		stop()
		f.deniedOperations.Clear()
		f.startTotals()
		time.Sleep(time.Minute)
		f.requireState(map[string]int{"a": 1})
		require.Empty(f, f.deadLetters())
	})
}

func TestStateFailsOnlyTheRecordsThatCannotHaveIt(t *testing.T) {
	withStateFixtures(t, func(f *fixture) {
		state := samsa.JSON[string]("totals")
		f.createTopics(samsa.TopicConfig{Name: "totals", Compact: true, MaxBatchBytes: 1000})
		f.produce(samsa.Record{Topic: "totals", Key: []byte("bad"), Value: []byte("{")})
		require.NoError(f, f.client.Group("mail").Reset(f.Context(), samsa.StartEarliest, "orders"))
		f.produce(keyed("bad", "1"), keyed("large", "1"), keyed("large", "2000"), keyed("\x00samsa/barrier", "1"), keyed("", "1"))
		f.send("orders", "1")
		grow := func(_ context.Context, n int, text *string) error {
			*text += strings.Repeat("x", n)
			return nil
		}
		stop := startState(f, handle.Config{Attempts: 1}, state, grow)
		f.cluster.WaitIdle(f.T)
		require.Len(f, f.deadLetters(), 4)
		for _, remedy := range []string{"deploy a codec", "raise MaxBatchBytes", "is reserved", "has no key"} {
			f.requireLogged(1, remedy)
		}

		stop()
		f.produce(samsa.Record{Topic: "totals", Key: []byte("bad"), Value: []byte(`"y"`)})
		require.NoError(f, f.client.AlterTopic(f.Context(), samsa.TopicConfig{Name: "totals", MaxBatchBytes: 10_000}))
		f.requeueDeadLetters()
		startState(f, handle.Config{Attempts: 1}, state, grow)
		f.cluster.WaitIdle(f.T)
		require.Equal(f, map[string]string{"bad": "yx", "large": strings.Repeat("x", 2001), "": "x"}, readState(f, state))
		require.Len(f, f.deadLetters(), 2)
	})
}

func TestStateReadsEvictedValuesAndPostponesKeysOverTheLimit(t *testing.T) {
	handle.DisableStateCache(t)
	withStateFixtures(t, func(f *fixture) {
		f.createTopics(fastCompactionTopicConfig("totals"))
		startState(f, handle.Config{Attempts: 1, MaxStateKeys: 2}, totalsState, func(ctx context.Context, n int, total *int) error {
			if *total += n; n < 0 {
				return handle.DeleteState(ctx)
			}
			return nil
		})
		for n := 1; n <= 3; n++ {
			f.produce(keyed("a", "1"), keyed("b", "2"))
			f.requireState(map[string]int{"a": n, "b": 2 * n})
		}
		f.awaitCompaction("totals", 2)
		f.produce(keyed("c", "1"), keyed("a", "1"))
		time.Sleep(time.Second)
		f.requireLogged(1, "limit of 2 keys")
		f.produce(keyed("b", "-1"))
		time.Sleep(2 * time.Minute)
		f.requireState(map[string]int{"a": 4, "c": 1})

		f.produce(samsa.Record{Topic: "totals", Key: []byte("a"), Value: []byte("100")})
		f.awaitCompaction("totals", 2)
		f.produce(keyed("a", "1"))
		time.Sleep(10 * time.Second)
		f.requireState(map[string]int{"a": 101, "c": 1})
	})
}

func TestStateIsDiscardedWithTheOutput(t *testing.T) {
	withStateFixtures(t, func(f *fixture) {
		var calls atomic.Int32
		startState(f, handle.Config{}, totalsState, func(ctx context.Context, n int, total *int) error {
			if *total += n; calls.Add(1) == 1 {
				return errors.Join(handle.Send(ctx, samsa.Record{Topic: "refunds"}), f.client.DeleteTopic(ctx, "refunds"))
			}
			return nil
		})
		f.produce(keyed("a", "1"), keyed("a", "2"))
		time.Sleep(time.Minute)
		f.requireState(map[string]int{"a": 3})
		f.requireLogged(1, "output discarded")
	})
}
