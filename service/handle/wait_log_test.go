package handle_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/service/handle"
)

const day = 24 * time.Hour

// numbered returns n records for "orders" whose values are their numbers.
func numbered(n int, key func(i int) string) []samsa.Record {
	recs := make([]samsa.Record, n)
	for i := range recs {
		recs[i] = samsa.Record{Topic: "orders", Key: []byte(key(i)), Value: []byte(strconv.Itoa(i))}
	}
	return recs
}

func sameKey(int) string { return "k" }

// A successLog records the values of the records that its handler accepts, by key.
type successLog struct {
	mu    sync.Mutex
	byKey map[string][]string
	total int
}

func (l *successLog) handle(_ context.Context, rec samsa.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byKey == nil {
		l.byKey = make(map[string][]string)
	}
	l.byKey[string(rec.Key)] = append(l.byKey[string(rec.Key)], string(rec.Value))
	l.total++
	return nil
}

func (l *successLog) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

// requireEachOnceInOrder checks that exactly the given records have succeeded, in order per key.
func (l *successLog) requireEachOnceInOrder(t require.TestingT, recs []samsa.Record) {
	var want successLog
	for _, rec := range recs {
		_ = want.handle(context.Background(), rec)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	require.Equal(t, want.total, l.total)
	require.Equal(t, want.byKey, l.byKey)
}

func (f *fixture) waitTopic() string {
	names := slices.DeleteFunc(unexported.KnownTopics(f.client), func(name string) bool { return !strings.HasPrefix(name, "mail.wait-") })
	require.Len(f, names, 1)
	return names[0]
}

func (f *fixture) lag() (records samsa.Offset) {
	info, err := f.client.Group("mail").Info(f.Context())
	require.NoError(f, err)
	lags, err := handle.LagOf(f.Context(), f.client, info)
	require.NoError(f, err)
	for _, l := range lags {
		records += l.Records
	}
	return records
}

func (f *fixture) expireOrders() {
	_, err := f.client.Topic("orders").Partition(0).DeleteBefore(f.Context(), -1)
	require.NoError(f, err)
}

func TestWaitingRecordsHoldUpOnlyTheirKeys(t *testing.T) {
	for name, tc := range map[string]struct {
		key    func(int) string
		result func(context.Context) error
		within time.Duration
	}{
		"postponed keys":        {strconv.Itoa, func(context.Context) error { return handle.Later(time.Hour, nil) }, time.Second},
		"briefly postponed key": {sameKey, func(context.Context) error { return handle.Later(50*time.Millisecond, nil) }, time.Second},
		"failing key":           {sameKey, func(context.Context) error { return errors.New("gone") }, time.Second},
		"failing keys":          {strconv.Itoa, func(context.Context) error { return errors.New("gone") }, 2 * time.Second},
		"hanging key":           {sameKey, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				f.produce(numbered(1000, tc.key)...)
				f.send("orders", "urgent")
				f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
					if rec.Key != nil {
						return tc.result(ctx)
					}
					return f.recordingHandler("")(ctx, rec)
				})
				time.Sleep(tc.within)
				f.requireHandled("urgent")
				time.Sleep(2 * time.Second)
				require.EqualValues(f, 1000, f.lag())
			})
		})
	}
}

func TestWaitingRecordsOutliveRetentionUnchanged(t *testing.T) {
	withFixture(t, func(f *fixture) {
		recs := numbered(400, func(i int) string { return strconv.Itoa(i % 7) })
		recs[0].Headers = []samsa.Header{{Key: "trace", Value: []byte("1")}, {Key: "nil"}, {Key: "", Value: []byte{}}}
		recs[1].Value, recs[2].Value, recs[3].Key = nil, []byte{}, []byte{}
		f.produce(recs...)
		var originals []samsa.Record
		for rec, err := range f.client.Topic("orders").Partition(0).Range(f.Context(), 0, -1) {
			require.NoError(f, err)
			originals = append(originals, rec)
		}
		stop := f.startHandlers(mailGroupConfig("orders"), postponingHandler)
		time.Sleep(time.Minute)
		require.NoError(f, stop())
		f.expireOrders()
		require.EqualValues(f, 400, f.lag())

		var got successLog
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			if want := originals[rec.Offset]; !want.Equal(rec) || want.StoredPartition() != rec.StoredPartition() {
				f.Errorf("got %+v, want %+v", rec, want)
			}
			return got.handle(ctx, rec)
		})
		time.Sleep(58 * time.Minute)
		got.requireEachOnceInOrder(f, nil)
		time.Sleep(2 * time.Minute)
		got.requireEachOnceInOrder(f, recs)
		require.Zero(f, f.lag())
		f.requireLogged(0, "level=")
	})
}

func TestLongDelaySurvivesRestart(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "a")
		f.runHandlersBriefly(mailGroupConfig("orders"), func(context.Context, samsa.Record) error { return handle.Later(100*day, nil) })
		f.sleepWithBrokerOff(99 * day)
		f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler(""))
		f.requireHandled()
		f.sleepWithBrokerOff(day)
		f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler(""))
		f.requireHandled("a")
	})
}

// sleepWithBrokerOff lets a long time pass at little cost.
func (f *fixture) sleepWithBrokerOff(d time.Duration) {
	require.NoError(f, f.client.Close())
	require.NoError(f, f.cluster.Kill(1))
	time.Sleep(d)
	require.NoError(f, f.cluster.Restart(f.Context(), 1))
	var err error
	f.client, err = f.cluster.Dial(f.Context())
	require.NoError(f, err)
}

// A member that may not use the wait topic sees the commits as release c2f5cd0 does.
func TestMemberWithoutWaitTopicTakesOverInOrder(t *testing.T) {
	for name, n := range map[string]int{"listed in the commit": 200, "too many to list": 5000} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				recs := numbered(n+20, func(i int) string { return strconv.Itoa(i % 10) })
				f.produce(recs[:n]...)
				f.send("orders", "keyless")
				var got successLog
				cfg := mailGroupConfig("orders")
				f.runHandlersBriefly(cfg, func(ctx context.Context, rec samsa.Record) error {
					if rec.Key == nil {
						return f.recordingHandler("")(ctx, rec)
					}
					return handle.Later(time.Minute, nil)
				})
				f.produce(recs[n : n+10]...)
				time.Sleep(time.Minute)
				handler := func(ctx context.Context, rec samsa.Record) error {
					if rec.Key == nil {
						return f.recordingHandler("again ")(ctx, rec)
					}
					return got.handle(ctx, rec)
				}

				f.deniedOperations.Store("write "+f.waitTopic(), true)
				f.runHandlersBriefly(cfg, handler)
				got.requireEachOnceInOrder(f, recs[:n+10])
				f.requireLogged(1, "wait topic not usable")
				f.deniedOperations.Clear()
				f.produce(recs[n+10:]...)
				f.runHandlersBriefly(cfg, handler)
				got.requireEachOnceInOrder(f, recs)
				if n == 200 {
					f.requireHandled("keyless")
				}
			})
		})
	}
}

func TestOffsetResetReplacesWaitingRecords(t *testing.T) {
	recs := numbered(10, sameKey)
	for name, tc := range map[string]struct {
		start   samsa.Start
		expired bool
		want    []samsa.Record
	}{
		"earliest":                 {samsa.StartEarliest, false, recs},
		"latest":                   {samsa.StartLatest, false, nil},
		"earliest after retention": {samsa.StartEarliest, true, recs},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				f.produce(recs...)
				f.runHandlersBriefly(mailGroupConfig("orders"), func(context.Context, samsa.Record) error { return handle.Later(time.Minute, nil) })
				if tc.expired {
					f.expireOrders()
				}
				require.NoError(f, f.client.Group("mail").Reset(f.Context(), tc.start))
				var got successLog
				f.startHandlers(mailGroupConfig("orders"), got.handle)
				time.Sleep(2 * time.Minute)
				got.requireEachOnceInOrder(f, tc.want)
				f.requireLogged(0, "level=")
			})
		})
	}
}

func TestDeletedWaitTopicIsReportedAndRecordsAreReadAgain(t *testing.T) {
	withFixture(t, func(f *fixture) {
		recs := numbered(10, sameKey)
		f.produce(recs...)
		var got successLog
		begun := time.Now()
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			if time.Since(begun) < time.Minute {
				return handle.Later(2*time.Minute, nil)
			}
			return got.handle(ctx, rec)
		})
		time.Sleep(5 * time.Second)
		require.NoError(f, f.client.DeleteTopic(f.Context(), f.waitTopic()))
		time.Sleep(3 * time.Minute)
		got.requireEachOnceInOrder(f, recs)
		f.requireLogged(1, `level=ERROR msg="wait topic was deleted`)
	})
}

func TestWaitTopicGrowsWithItsSource(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "a")
		f.startHandlers(mailGroupConfig("orders"), postponingHandler)
		time.Sleep(time.Second)
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 3))
		f.produce(numbered(1000, strconv.Itoa)...)
		time.Sleep(time.Minute)
		require.Len(f, unexported.KnownPartitions(f.client, f.waitTopic()), 3)
		require.EqualValues(f, 1001, f.lag())
	})
}

func TestShutdownCompletesWhileWaitTopicIsUnreachable(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.send("orders", "a")
		stop := f.startHandlers(mailGroupConfig("orders"), func(context.Context, samsa.Record) error {
			time.Sleep(2 * time.Second)
			return handle.Later(time.Minute, nil)
		})
		time.Sleep(63 * time.Second)
		f.cluster.Pause(1)
		time.Sleep(2 * time.Second)
		begun := time.Now()
		_ = stop() // it cannot leave the group
		require.Less(f, time.Since(begun), 30*time.Second)
		f.cluster.Resume(1)
	})
}

func TestPatternReceivesNewTopicsAndRequeuedLetters(t *testing.T) {
	withFixture(t, func(f *fixture) {
		stop := f.startHandlers(mailGroupConfig("**"), func(_ context.Context, rec samsa.Record) error {
			if rec.Topic == "orders" {
				return handle.Later(time.Minute, nil)
			}
			return handle.Permanent(errors.New("rejected"))
		})
		f.send("orders", "a")
		time.Sleep(time.Second)
		f.createTopics(samsa.TopicConfig{Name: "shop.eu"})
		f.send("shop.eu", "b")
		time.Sleep(time.Minute)
		require.NoError(f, stop())
		f.requeueDeadLetters()
		f.startHandlers(mailGroupConfig("orders", "shop.*"), func(ctx context.Context, rec samsa.Record) error {
			return f.recordingHandler(fmt.Sprint(rec.Topic, " "))(ctx, rec)
		})
		time.Sleep(time.Minute)
		f.requireHandled("orders a", "shop.eu b")
	})
}

func TestWaitingRecordsOfFewKeysUseWorkersAndDelayNoOtherKey(t *testing.T) {
	withFixture(t, func(f *fixture) {
		begun := time.Now()
		f.produce(append(numbered(1600, func(i int) string { return strconv.Itoa(i % 16) }), scheduled("other", "due", 70*time.Second))...)
		cfg := mailGroupConfig("orders")
		cfg.Workers = 32
		var got successLog
		var late atomic.Int64
		f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
			if string(rec.Key) == "other" {
				late.Store(int64(time.Since(begun) - 70*time.Second))
				return nil
			}
			if time.Since(begun) < time.Minute {
				return handle.Later(time.Minute, nil)
			}
			time.Sleep(time.Second)
			return got.handle(ctx, rec)
		})
		for got.count() < 1600 {
			time.Sleep(time.Second)
		}
		drained := time.Since(begun) - time.Minute
		require.Less(f, time.Duration(late.Load()), time.Second)
		require.Less(f, drained, 120*time.Second)
	})
}

func TestWaitingRequeuedLettersHoldUpOnlyTheirKeys(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(numbered(200, strconv.Itoa)...)
		f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
		f.requeueDeadLetters()
		f.send("orders", "urgent")
		f.runHandlersBriefly(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			if rec.Key == nil {
				return rejectingHandler(ctx, rec)
			}
			return handle.Later(time.Minute, nil)
		})
		f.requeueDeadLetters()
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			if rec.Key == nil {
				return f.recordingHandler("")(ctx, rec)
			}
			return rejectingHandler(ctx, rec)
		})
		time.Sleep(time.Second)
		f.requireHandled("urgent")
		time.Sleep(time.Minute)
		letters := f.deadLetters()
		require.Len(f, letters, 200)
		for _, l := range letters {
			require.Equal(f, fmt.Sprintf("orders/0@%s#1", l.Record.Value), l.ID())
		}
	})
}

func TestLagAgeCoversRecordsInWaitTopic(t *testing.T) {
	withFixture(t, func(f *fixture) {
		requireLag := func(topic string, records int, age time.Duration) {
			info, err := f.client.Group("mail").Info(f.Context())
			require.NoError(f, err)
			lags, err := handle.LagOf(f.Context(), f.client, info)
			require.NoError(f, err)
			l := lags[slices.IndexFunc(lags, func(l handle.Lag) bool { return l.Topic == topic })]
			require.EqualValues(f, records, l.Records)
			require.InDelta(f, age, l.Age, float64(2*time.Second))
		}
		reminder := scheduled("k", "a", time.Minute)
		reminder.Topic = "refunds"
		f.produce(keyed("k", "a"), reminder, reminder)
		cfg := mailGroupConfig("orders", "refunds")
		f.runHandlersBriefly(cfg, postponingHandler)
		f.expireOrders()
		requireLag("refunds", 0, 0)
		time.Sleep(85 * time.Second)
		requireLag("orders", 1, 90*time.Second)
		requireLag("refunds", 1, 30*time.Second)
		f.runHandlersBriefly(cfg, postponingHandler)
		requireLag("refunds", 2, 35*time.Second)
	})
}
