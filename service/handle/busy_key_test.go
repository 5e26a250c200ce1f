package handle_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

func TestBacklogOfOneKeyLetsOtherKeysPass(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, c := range []struct {
		records int
		each    time.Duration
	}{{400, time.Second}, {5000, 10 * time.Millisecond}} {
		t.Run(fmt.Sprint(c.each), func(t *testing.T) {
			withFixture(t, func(f *fixture) {
				recs := append(numbered(c.records, sameKey), keyed("other", "passed"))
				f.produce(recs...)
				var got successLog
				work := func(ctx context.Context, rec samsa.Record) error {
					time.Sleep(c.each)
					if string(rec.Key) == "other" {
						_ = f.recordingHandler("")(ctx, rec)
					}
					return got.handle(ctx, rec)
				}
				stop := f.startHandlers(mailGroupConfig("orders"), work)
				time.Sleep(25 * time.Second)
				f.requireHandled("passed")
				require.NoError(f, stop())
				f.startHandlers(mailGroupConfig("orders"), work)
				time.Sleep(time.Duration(c.records) * c.each)
				got.requireEachOnceInOrder(f, recs)
			})
		})
	}
}

func TestBacklogOfOneKeyIsNotCopiedWithoutIdleWorker(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.produce(numbered(400, sameKey)...)
		cfg := mailGroupConfig("orders")
		cfg.Workers = 1
		f.startHandlers(cfg, func(context.Context, samsa.Record) error { time.Sleep(time.Second); return nil })
		time.Sleep(time.Minute)
		require.NotContains(f, unexported.KnownTopics(f.client), topics.WaitTopic("mail", "orders"))
	})
}
