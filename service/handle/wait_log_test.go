package handle_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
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
	names := slices.DeleteFunc(f.client.Topics(), func(name string) bool { return !strings.HasPrefix(name, "mail.wait-") })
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
		"failing keys":          {strconv.Itoa, func(context.Context) error { return errors.New("gone") }, 2 * time.Minute},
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
		require.Len(f, f.client.Topic(f.waitTopic()).Partitions(), 3)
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

// An outage lasts four times as long as a record's attempts. As many records become dead letters as
// if the partition had stopped at 150 waiting records, and the others are handled soon afterwards.
func TestOutageCausesFewDeadLetters(t *testing.T) {
	for name, affected := range map[string]func(samsa.Record) bool{
		"total":   func(samsa.Record) bool { return true },
		"partial": func(rec samsa.Record) bool { return rec.Offset%2 == 0 },
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				const records, outage = 4000, 4 * time.Minute
				f.produce(numbered(records, strconv.Itoa)...)
				cfg := mailGroupConfig("orders")
				cfg.Attempts, cfg.Stats = 3, new(handle.Stats)
				cfg.Backoff = func(int) time.Duration { return 30 * time.Second }
				var got successLog
				begun := time.Now()
				f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
					if affected(rec) && time.Since(begun) < outage {
						return errors.New("no connection")
					}
					return got.handle(ctx, rec)
				})
				time.Sleep(outage - time.Second)
				if stats := cfg.Stats.Topics()[1]; name == "total" {
					require.Less(f, stats.Open+int(stats.Dead), 3000, "records read")
				} else {
					require.EqualValues(f, records/2, stats.Handled)
				}
				time.Sleep(2 * time.Minute)
				dead := f.deadLetters()
				require.Less(f, len(dead), 800)
				require.Equal(f, records, len(dead)+int(cfg.Stats.Topics()[1].Handled))
				for _, l := range dead {
					require.Equal(f, 3, l.Attempts)
				}
			})
		})
	}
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
