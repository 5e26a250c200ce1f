package produce

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// ErrNotSent makes the failure definite even if the cluster returns it because its context has
// ended.
func TestTimeoutOfUnsentBatchIsNotReportedAsUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.injectFault = func(ctx context.Context, _ int) injectedProduceResult {
			<-ctx.Done()
			return injectedProduceResult{err: errors.Join(ErrNotSent, ctx.Err())}
		}
		p := startProducer(t, Config{DeliveryTimeout: time.Second}, f)
		_, err := p.SendSync(t.Context(), newRecord("a"))
		require.ErrorIs(t, err, ErrTimeout)
		require.NotErrorIs(t, err, ErrOutcomeUnknown)
		f.injectFault = func(context.Context, int) injectedProduceResult { return injectedProduceResult{code: partition.OK} }
	})
}

// The client's own broker responds with TimedOut when a change of leader cancels its wait.
func TestTimedOutResponseShrinksBatchesOnlyAfterTheTimeout(t *testing.T) {
	const timeout = 16 * time.Second
	for wait, isTimeout := range map[time.Duration]bool{
		time.Millisecond:                     false,
		14 * time.Second:                     false,
		15*time.Second - 10*time.Millisecond: true, // on a leader with a fast clock
		15 * time.Second:                     true,
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.injectFault = func(_ context.Context, n int) injectedProduceResult {
				if n > 1 {
					return injectedProduceResult{}
				}
				time.Sleep(wait)
				return injectedProduceResult{code: partition.TimedOut}
			}
			var logged strings.Builder
			logger := slog.New(slog.NewTextHandler(&logged, nil))
			p := startProducer(t, Config{AttemptTimeout: timeout, Logger: logger}, f)
			_, err := p.SendSync(t.Context(), newRecord("a"))
			require.NoError(t, err)
			require.Equal(t, isTimeout, p.queues()[0].sizeAndTimeoutTuner.Slow(), "after %v", wait)
			require.Equal(t, isTimeout, strings.Contains(logged.String(), "batch timed out"), "after %v", wait)
		})
	}
}
