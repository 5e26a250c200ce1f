package handle_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

// refund returns a record for the topic "refunds", to which the handlers of these tests send.
func refund(value string) samsa.Record { return samsa.Record{Topic: "refunds", Value: []byte(value)} }

func forward(ctx context.Context, rec samsa.Record) error {
	return handle.Send(ctx, refund(string(rec.Value)))
}

// values returns the committed values of a topic.
func (f *fixture) values(topic string) (values []string) {
	for _, rec := range f.cluster.Collect(f, topic, 0) {
		values = append(values, rec.Value)
	}
	return values
}

func (f *fixture) startBatchHandlers(cfg handle.Config, fn handle.BatchFunc) (stop func()) {
	cfg.Logger = slog.New(slog.NewTextHandler(f, nil))
	return f.cluster.Go(f, func(ctx context.Context) error { return handle.RunBatch(ctx, f.client, cfg, fn) })
}

func TestSendCommitsOnlyOutputOfSuccessfulAttempt(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(keyed("k", "first"), keyed("k", "dead"), keyed("k", "last"))
		postponed := false
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			_, attempt := handle.Current(ctx)
			buf := fmt.Appendf(nil, "%s %d", rec.Value, attempt)
			assert.NoError(f, handle.Send(ctx, samsa.Record{Topic: "refunds", Value: buf}, refund("a")))
			assert.NoError(f, handle.Send(ctx, refund("b")))
			clear(buf)
			switch {
			case string(rec.Value) == "dead":
				return handle.Permanent(errMailboxFull)
			case string(rec.Value) == "last":
			case !postponed:
				postponed = true
				return handle.Later(time.Second, nil)
			case attempt == 1:
				return errMailboxFull
			case attempt == 2:
				panic("oops")
			case attempt == 3:
				runtime.Goexit()
			}
			return nil
		})
		time.Sleep(10 * time.Second)
		require.Equal(f, []string{"first 4", "a", "b", "last 1", "a", "b"}, f.values("refunds"))
		require.Zero(f, f.unhandledRecords())
	})
}

func TestSendCommitsOutputWithoutWaitingForCommitInterval(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "invoices", Partitions: 5, KeyHash: samsa.Murmur2})
		cfg := mailGroupConfig("orders")
		cfg.Consumer.CommitInterval = time.Hour
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			rec.Topic, rec.Partition = "invoices", 77
			return handle.Send(ctx, rec)
		})
		for i := range 10 {
			f.produce(keyed(strconv.Itoa(i), "v"))
		}
		began := time.Now()
		f.cluster.WaitIdle(f)
		require.Less(f, time.Since(began), time.Minute)
		require.Zero(f, f.unhandledRecords())
		require.Len(f, f.values("invoices"), 10)
		for p := range samsa.PartitionID(5) {
			for rec, err := range f.client.Topic("invoices").Partition(p).Range(f.Context(), 0, -1) {
				require.NoError(f, err)
				want, _ := samsa.Murmur2.Partition(rec.Key, 5)
				require.Equal(f, want, p)
			}
		}
	})
}

func TestTypedHandlerSendsTypedRecords(t *testing.T) {
	withFixture(t, func(f *fixture) {
		amounts := samsa.JSON[int]("refunds")
		f.send("orders", "21")
		f.startHandlers(mailGroupConfig("orders"), handle.Typed(samsa.JSON[int]("orders"), func(ctx context.Context, n int) error {
			rec, err := amounts.Record([]byte("ann"), 2*n)
			return errors.Join(err, handle.Send(ctx, rec))
		}))
		for m, err := range amounts.Read(f.client.Topic("refunds").Partition(0).Records(f.Context(), 0)) {
			require.NoError(f, err)
			require.Equal(f, 42, m.Value)
			require.Equal(f, []samsa.Header{{Key: "content-type", Value: []byte("application/json")}}, m.Record.Headers)
			break
		}
	})
}

func TestSendRejectsBadRecordsAndMisuse(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "table", Compact: true})
		f.send("orders", "x")
		require.ErrorContains(f, handle.Send(f.Context(), refund("x")), "needs the context of a handler")
		contexts := make(chan context.Context, 1)
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, _ samsa.Record) error {
			for _, bad := range []struct {
				rec  samsa.Record
				want error
			}{
				{samsa.Record{}, samsa.ErrInvalidTopic},
				{samsa.Record{Topic: "__consumer_offsets"}, samsa.ErrInvalidTopic},
				{samsa.Record{Topic: "missing"}, samsa.ErrUnknownTopic},
				{samsa.Record{Topic: "table"}, samsa.ErrMissingKey},
				{samsa.Record{Topic: "refunds", Value: make([]byte, 2<<20)}, samsa.ErrTooLarge},
				{samsa.Record{Topic: "refunds", Time: time.Now().Add(2 * time.Hour)}, samsa.ErrInvalidTimestamp},
				{samsa.Record{Topic: "refunds", Headers: []samsa.Header{samsa.NotBefore(time.Now().AddDate(0, 1, 0))}}, samsa.ErrInvalidTimestamp},
			} {
				assert.ErrorIs(f, handle.Send(ctx, refund("rejected too"), bad.rec), bad.want)
			}
			large := samsa.Record{Topic: "refunds", Value: make([]byte, 1_000_000)}
			assert.ErrorIs(f, handle.Send(ctx, slices.Repeat([]samsa.Record{large}, 34)...), samsa.ErrTooLarge)
			contexts <- ctx
			return handle.Send(ctx, refund("good"))
		})
		ctx := <-contexts
		f.cluster.WaitIdle(f)
		require.ErrorIs(f, handle.Send(ctx, refund("late")), samsa.ErrClosed)
		require.Equal(f, []string{"good"}, f.values("refunds"))
	})
}

func TestOnlyHandlersThatSendNeedPermissionToTransact(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.deniedOperations.Store("transact", true)
		f.produce(keyed("a", "plain"), keyed("b", "sends"))
		cfg := mailGroupConfig("orders")
		cfg.Attempts = 2
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			if string(rec.Value) == "plain" {
				return handle.Send(ctx)
			}
			return forward(ctx, rec)
		})
		time.Sleep(5 * time.Second)
		require.Empty(f, f.deadLetters())
		require.Equal(f, 1, f.unhandledRecords())

		f.deniedOperations.Clear()
		time.Sleep(30 * time.Second)
		require.Equal(f, []string{"sends"}, f.values("refunds"))
	})
}

func TestDeniedOutputPausesHandlersUntilPermissionReturns(t *testing.T) {
	sample.SkipInPlainRun(t)
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "events", Partitions: 4})
		var want []string
		send := func() {
			for range 20 {
				want = append(want, strconv.Itoa(len(want)))
				f.produce(samsa.Record{Topic: "events", Key: []byte(want[len(want)-1]), Value: []byte(want[len(want)-1])})
			}
		}
		var calls atomic.Int32
		handler := func(ctx context.Context, rec samsa.Record) error {
			calls.Add(1)
			return forward(ctx, rec)
		}
		send()
		f.deniedOperations.Store("write refunds", true)
		f.startHandlers(mailGroupConfig("events"), handler)
		time.Sleep(10 * time.Second)
		f.requireLogged(1, `level=ERROR msg="output not committed; handlers are paused"`)

		f.startHandlers(mailGroupConfig("events"), handler) // the first member must discard its output
		time.Sleep(time.Minute)
		before := calls.Load()
		send()
		time.Sleep(2 * time.Minute)
		require.Equal(f, before, calls.Load(), "the members must not keep rebalancing or repeating records")
		require.Equal(f, len(want), f.unhandledRecords())

		f.deniedOperations.Clear()
		time.Sleep(time.Minute)
		require.ElementsMatch(f, want, f.values("refunds"))
		require.Empty(f, f.deadLetters())
	})
}

func TestOutputForDeletedTopicFailsOnlyItsOwnRecord(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "doomed"})
		f.produce(keyed("a", "doomed"), keyed("a", "refunds"))
		cfg := mailGroupConfig("orders")
		cfg.Attempts = 2
		var deleteTopic sync.Once
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			defer deleteTopic.Do(func() { assert.NoError(f, f.client.DeleteTopic(ctx, "doomed")) })
			return handle.Send(ctx, samsa.Record{Topic: string(rec.Value), Value: rec.Value})
		})
		time.Sleep(time.Minute)
		f.requireLogged(1, "output discarded")
		require.Equal(f, []string{"refunds"}, f.values("refunds"))
		letters := f.deadLetters()
		require.Len(f, letters, 1)
		require.Contains(f, letters[0].Error, "doomed")
		require.Zero(f, f.unhandledRecords())
	})
}

func TestAbortedOutputIsSentAgainWithoutRepeatingHandler(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "x")
		f.cluster.FailNextSend(f, "refunds", samsatest.ResponseLost)
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			return errors.Join(f.recordingHandler("")(ctx, rec), forward(ctx, rec))
		})
		f.cluster.WaitIdle(f)
		f.requireHandled("x")
		require.Equal(f, []string{"x"}, f.values("refunds"))
	})
}

func TestShutdownAndRevocationCommitOutput(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.createTopics(samsa.TopicConfig{Name: "events", Partitions: 2})
		var want []string
		var recs []samsa.Record
		for i := range 100 {
			want = append(want, strconv.Itoa(i))
			recs = append(recs, samsa.Record{Topic: "events", Key: []byte{byte(i % 8)}, Value: []byte(want[i])})
		}
		f.produce(recs...)
		f.cluster.Delay(0, 1, 50*time.Millisecond) // so that there always is uncommitted output
		handler := func(ctx context.Context, rec samsa.Record) error {
			time.Sleep(time.Second)
			return errors.Join(f.recordingHandler("")(ctx, rec), forward(ctx, rec))
		}
		stop := f.startHandlers(mailGroupConfig("events"), handler)
		time.Sleep(3 * time.Second)
		f.startHandlers(mailGroupConfig("events"), handler)
		time.Sleep(6 * time.Second)
		require.NoError(f, stop())
		require.Less(f, len(f.values("refunds")), len(want))
		time.Sleep(30 * time.Second)
		f.requireHandled(want...)
		require.ElementsMatch(f, want, f.values("refunds"))
	})
}

func TestFullOutboxPausesHandlers(t *testing.T) {
	sample.SkipInPlainRun(t)
	withFixture(t, func(f *fixture) {
		f.produce(slices.Repeat([]samsa.Record{keyed("k", "v")}, 30)...)
		var calls atomic.Int32
		value := make([]byte, 1_000_000)
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			if calls.Add(1); rec.Offset == 1 {
				f.cluster.Delay(0, 1, time.Second)
			}
			time.Sleep(time.Millisecond)
			return handle.Send(ctx, samsa.Record{Topic: "refunds", Value: value})
		})
		for calls.Load() < 2 {
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(500 * time.Millisecond)
		require.LessOrEqual(f, calls.Load(), int32(11), "two in transactions, and nine fill the outbox")
		f.cluster.Heal()
		f.cluster.WaitIdle(f)
		require.EqualValues(f, 30, calls.Load())
	})
}

func TestLargeOutputGetsThroughSlowConnection(t *testing.T) {
	sample.SkipInPlainRun(t)
	withFixture(t, func(f *fixture) {
		f.send("orders", "x")
		f.cluster.Bandwidth(0, 1, 800_000) // 15 s for the output
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, _ samsa.Record) error {
			return handle.Send(ctx, slices.Repeat([]samsa.Record{refund(strings.Repeat("x", 10_000))}, 150)...)
		})
		time.Sleep(2 * time.Minute)
		require.Len(f, f.values("refunds"), 150)
	})
}

func TestOutputOfBatchNeedsAllItsRecordsToSucceed(t *testing.T) {
	withFixture(t, func(f *fixture) {
		var want []string
		var recs []samsa.Record
		for i := range 120 {
			if recs = append(recs, keyed(strconv.Itoa(i), strconv.Itoa(i))); i%10 != 0 {
				want = append(want, strconv.Itoa(i))
			}
		}
		f.produce(recs...)
		cfg := mailGroupConfig("orders")
		cfg.Workers, cfg.Attempts = 1, -1
		cfg.Backoff = func(int) time.Duration { return time.Second }
		f.startBatchHandlers(cfg, func(ctx context.Context, recs []samsa.Record) error {
			results := make(handle.Results, len(recs))
			for i, rec := range recs {
				if results[i] = forward(ctx, rec); rec.Offset%10 == 0 {
					results[i] = handle.Later(0, nil) // it would be part of every large batch
				}
			}
			time.Sleep(100 * time.Millisecond)
			return results
		})
		time.Sleep(time.Minute)
		require.ElementsMatch(f, want, f.values("refunds"))
	})
}

// The tombstone of a record in the wait topic takes effect without a commit.
func TestWaitingRecordStaysInWaitTopicUntilItsOutputIsCommitted(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(keyed("k", "sends"), keyed("k", "plain"))
		due := time.Now().Add(time.Minute)
		handler := func(ctx context.Context, rec samsa.Record) error {
			if time.Now().Before(due) {
				return handle.Later(time.Until(due), nil)
			}
			if _ = f.recordingHandler("")(ctx, rec); string(rec.Value) == "plain" {
				return nil
			}
			return forward(ctx, rec)
		}
		f.cluster.Delay(0, 1, 10*time.Millisecond) // so that both records finish before the transaction fails
		f.deniedOperations.Store("write refunds", true)
		stop := f.startHandlers(mailGroupConfig("orders"), handler)
		time.Sleep(90 * time.Second)
		require.NoError(f, stop())
		f.requireHandled("sends", "plain")
		f.requireLogged(1, "last commit of output failed")

		f.deniedOperations.Clear()
		for range 2 {
			f.runHandlersBriefly(mailGroupConfig("orders"), handler)
			require.Equal(f, []string{"sends", "plain", "sends", "plain"}, f.handledValues)
			require.Equal(f, []string{"sends"}, f.values("refunds"))
		}
	})
}
