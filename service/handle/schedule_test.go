package handle_test

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/service/handle"
)

func scheduled(key, value string, delay time.Duration) samsa.Record {
	return samsa.Record{Topic: "orders", Key: []byte(key), Value: []byte(value), Headers: []samsa.Header{samsa.NotBefore(time.Now().Add(delay))}}
}

func (d *eventLog) handle(_ context.Context, rec samsa.Record) error {
	d.add("%s", rec.Value)
	return nil
}

func TestScheduledRecordJoinsItsKeyWhenDue(t *testing.T) {
	for _, waitTopic := range []bool{true, false} {
		t.Run(fmt.Sprint("wait topic ", waitTopic), func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				if !waitTopic {
					f.forbidWaitTopics()
				}
				d := &eventLog{start: time.Now()}
				f.produce(
					scheduled("k", "third", 90*time.Second), scheduled("k", "second", time.Minute), scheduled("k", "soon", 500*time.Millisecond),
					scheduled("k", "past", -time.Hour), samsa.Record{Topic: "orders", Key: []byte("k"), Value: []byte("now")},
				)
				f.runHandlersBriefly(mailGroupConfig("orders"), d.handle)
				require.Equal(f, []string{"0.0 past", "0.0 now", "0.5 soon"}, d.drain())
				f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
					defer time.Sleep(40 * time.Second)
					return d.handle(ctx, rec)
				})
				time.Sleep(3 * time.Minute)
				require.Equal(f, []string{"60.0 second", "100.0 third"}, d.drain())
			})
		})
	}
}

func TestScheduledRecordWaitsForAYear(t *testing.T) {
	for _, handlersRan := range []bool{true, false} {
		t.Run(fmt.Sprint("handlers ran ", handlersRan), func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				require.NoError(f, f.client.AlterTopic(f.Context(), samsa.TopicConfig{Name: "orders", Retention: 366 * day}))
				f.produce(scheduled("k", "a", 365*day))
				if handlersRan {
					f.runHandlersBriefly(mailGroupConfig("orders"), f.recordingHandler("early "))
					require.Zero(f, f.lag())
					f.expireOrders()
				}
				f.sleepWithBrokerOff(365*day - 90*time.Second)
				f.startHandlers(mailGroupConfig("orders"), f.recordingHandler(""))
				time.Sleep(time.Minute)
				f.requireHandled()
				time.Sleep(time.Minute)
				f.requireHandled("a")
			})
		})
	}
}

// The index has room for 200 of the records, and finds the others by scanning the wait topic.
func TestScheduledRecordsBeyondTheIndexStartOnTime(t *testing.T) {
	sample.Heavy(t)
	handle.LimitScheduledIndex(t, 200)
	withFixture(t, func(f *fixture) {
		const records = 1000
		begun, recs := time.Now(), numbered(records, strconv.Itoa)
		dueAt := func(offset samsa.Offset) time.Time {
			return begun.Add(time.Minute + time.Duration(offset*7919%records)*100*time.Millisecond)
		}
		for i := range recs {
			recs[i].Headers = []samsa.Header{samsa.NotBefore(dueAt(samsa.Offset(i)))}
		}
		f.produce(recs...)
		var got successLog
		cfg := mailGroupConfig("orders")
		cfg.Stats = new(handle.Stats)
		for _, runFor := range []time.Duration{100 * time.Second, time.Minute} {
			stop := f.startHandlers(cfg, func(ctx context.Context, rec samsa.Record) error {
				if late := time.Since(dueAt(rec.Offset)); late != 0 {
					f.Errorf("offset %d is %v late", rec.Offset, late)
				}
				return got.handle(ctx, rec)
			})
			time.Sleep(time.Second)
			require.GreaterOrEqual(f, cfg.Stats.Topics()[1].Scheduled, 500)
			time.Sleep(runFor - time.Second + 50*time.Millisecond)
			require.NoError(f, stop())
		}
		got.requireEachOnceInOrder(f, recs)
	})
}

func TestScheduledRecordRunsOnceAfterResetOrGroupDeletion(t *testing.T) {
	for name, start := range map[string]samsa.Start{"earliest": samsa.StartEarliest, "latest": samsa.StartLatest} {
		for _, deleted := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " deleted ", deleted), func(t *testing.T) {
				withFixture(t, func(f *fixture) {
					f.produce(scheduled("k", "a", time.Minute))
					cfg := mailGroupConfig("orders")
					f.runHandlersBriefly(cfg, f.recordingHandler("early "))
					if cfg.Consumer.Start = start; deleted {
						require.NoError(f, f.client.Group("mail").Delete(f.Context()))
					} else {
						require.NoError(f, f.client.Group("mail").Reset(f.Context(), start))
					}
					f.runHandlersBriefly(cfg, f.recordingHandler("early "))
					f.startHandlers(cfg, f.recordingHandler(""))
					time.Sleep(2 * time.Minute)
					f.requireHandled("a")
				})
			})
		}
	}
}

func TestMalformedScheduleBecomesDeadLetter(t *testing.T) {
	withFixture(t, func(f *fixture) {
		rec := scheduled("k", "a", 0)
		rec.Headers[0].Value = []byte("tomorrow")
		f.produce(rec)
		f.startHandlers(mailGroupConfig("orders"), f.recordingHandler(""))
		time.Sleep(time.Second)
		f.requireHandled()
		require.Contains(f, f.deadLetters()[0].Error, `header samsa-not-before is "tomorrow"`)
		f.requeueDeadLetters()
		time.Sleep(time.Second)
		f.requireHandled("a")
	})
}

func TestSendRefusesScheduleThatTopicCannotKeep(t *testing.T) {
	withFixture(t, func(f *fixture) {
		p, err := f.client.NewProducer(samsa.ProducerConfig{})
		require.NoError(f, err)
		for i, tc := range []struct {
			topic   samsa.TopicConfig
			delay   time.Duration
			problem string
		}{
			{samsa.TopicConfig{}, 7 * day, ""},
			{samsa.TopicConfig{}, 8 * day, "raise its Retention"},
			{samsa.TopicConfig{Retention: -1}, 366 * day, ""},
			{samsa.TopicConfig{Retention: -1}, 367 * day, "at most 366 days"},
			{samsa.TopicConfig{RetentionBytes: 1 << 30}, time.Minute, "RetentionBytes"},
			{samsa.TopicConfig{RetentionBytes: 256 << 20}, time.Minute, "RetentionBytes"},
			{samsa.TopicConfig{Compact: true}, time.Minute, "not compacted"},
			{samsa.TopicConfig{Compact: true}, -time.Minute, ""},
		} {
			tc.topic.Name = fmt.Sprint("t", i)
			f.createTopics(tc.topic)
			rec := scheduled("k", "v", tc.delay)
			rec.Topic = tc.topic.Name
			_, typedErr := samsa.JSON[int](rec.Topic).SendAt(f.Context(), p, rec.Key, 1, time.Now().Add(tc.delay))
			_, allErr := p.SendAll(f.Context(), []samsa.Record{rec, rec})
			_, togetherErr := p.SendTogether(f.Context(), []samsa.Record{rec})
			for _, err := range []error{typedErr, allErr, togetherErr} {
				if tc.problem == "" {
					require.NoError(f, err)
					continue
				}
				require.ErrorIs(f, err, samsa.ErrInvalidTimestamp)
				require.ErrorContains(f, err, tc.problem)
			}
		}
	})
}

func TestScanDeletesNoScheduledRecord(t *testing.T) {
	handle.LimitScheduledIndex(t, 200)
	withFixture(t, func(f *fixture) {
		recs := []samsa.Record{scheduled("first", "0", 20*time.Minute)}
		for i := 1; i < 300; i++ {
			recs = append(recs, scheduled(strconv.Itoa(i), strconv.Itoa(i), time.Minute))
		}
		f.produce(recs...)
		var got successLog
		f.startHandlers(mailGroupConfig("orders"), got.handle)
		time.Sleep(2 * time.Minute)
		f.cluster.RunCleanup(f, f.waitTopic(), 0)
		time.Sleep(20 * time.Minute)
		f.requireLogged(0, "level=")
		got.requireEachOnceInOrder(f, recs)
	})
}

func TestPostponedScheduledRecordKeepsItsPlaceAcrossRestart(t *testing.T) {
	withFixture(t, func(f *fixture) {
		first, second := scheduled("k", "first", time.Minute), keyed("k", "second")
		f.produce(first)
		stop := f.startHandlers(mailGroupConfig("orders"), func(context.Context, samsa.Record) error { return handle.Later(5*time.Minute, nil) })
		time.Sleep(2 * time.Minute)
		f.produce(second)
		time.Sleep(time.Minute)
		require.NoError(f, stop())
		var got successLog
		f.startHandlers(mailGroupConfig("orders"), got.handle)
		time.Sleep(10 * time.Minute)
		got.requireEachOnceInOrder(f, []samsa.Record{first, second})
	})
}

func TestDueRecordDoesNotOvertakeWaitingOnes(t *testing.T) {
	withFixture(t, func(f *fixture) {
		first, second, third := keyed("k", "first"), keyed("k", "second"), scheduled("k", "third", 10*time.Second)
		f.produce(first)
		begun := time.Now()
		var got successLog
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			if time.Since(begun) < time.Minute {
				return handle.Later(time.Minute, nil)
			}
			return got.handle(ctx, rec)
		})
		time.Sleep(time.Second)
		f.produce(third)
		time.Sleep(time.Second)
		f.produce(second)
		time.Sleep(2 * time.Minute)
		got.requireEachOnceInOrder(f, []samsa.Record{first, second, third})
	})
}

func TestScheduledRecordsSurviveRewind(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(scheduled("k", "expired", time.Minute))
		f.startHandlers(mailGroupConfig("orders"), f.recordingHandler(""))
		time.Sleep(2 * time.Second)
		f.expireOrders()
		f.produce(keyed("k", "now"), scheduled("k", "kept", time.Minute))
		f.cluster.Redeliver(f, "mail", "orders")
		time.Sleep(2 * time.Minute)
		f.requireHandled("now", "now", "expired", "kept")
	})
}
