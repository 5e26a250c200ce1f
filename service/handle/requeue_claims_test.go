package handle_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestRequeuedDeadLetterKeepsTotalExact(t *testing.T) {
	for _, batches := range []bool{false, true} {
		withFixture(t, func(f *fixture) {
			f.produce(numbered(15, fiveKeys)...)
			f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
			f.produce(numbered(50, fiveKeys)...)
			count := countByKey(f.openTotals(), 100*time.Millisecond)
			if batches {
				f.startBatchHandlers(mailGroupConfig("orders"), func(ctx context.Context, recs []samsa.Record) (err error) {
					for _, rec := range recs {
						err = errors.Join(err, count(ctx, rec))
					}
					return err
				})
			} else {
				f.startHandlers(mailGroupConfig("orders"), count)
			}
			time.Sleep(250 * time.Millisecond)
			f.requeueDeadLetters()
			time.Sleep(30 * time.Second)
			f.requireTotals(5, 13)
		})
	}
}

func TestRequeuedDeadLetterRunsNextAndBlocksOnlyItsKey(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(keyed("k", "letter"))
		f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
		f.produce(keyed("k", "first"), keyed("k", "second"))
		started := &eventLog{start: time.Now()}
		f.startHandlers(mailGroupConfig("orders"), func(_ context.Context, rec samsa.Record) error {
			started.add("%s", rec.Value)
			time.Sleep(2 * time.Second)
			return nil
		})
		time.Sleep(time.Second)
		f.requeueDeadLetters()
		time.Sleep(2 * time.Second)
		f.produce(keyed("other", "other"))
		time.Sleep(5 * time.Second)
		require.Equal(f, []string{"0.0 first", "2.0 letter", "3.0 other", "4.0 second"}, started.drain())
	})
}

func TestBacklogBehindSlowDeadLetterLetsOtherKeysPass(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(keyed("k", "letter"))
		f.runHandlersBriefly(mailGroupConfig("orders"), rejectingHandler)
		f.requeueDeadLetters()
		var got successLog
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			if string(rec.Value) == "letter" {
				time.Sleep(2 * time.Minute)
				return nil
			}
			return got.handle(ctx, rec)
		})
		time.Sleep(time.Second)
		recs := append(numbered(600, sameKey), keyed("other", "other"))
		f.produce(recs...)
		time.Sleep(time.Minute)
		require.Equal(f, 1, got.count())
		time.Sleep(time.Minute)
		got.requireEachOnceInOrder(f, recs)
	})
}
