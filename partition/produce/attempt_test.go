package produce

import (
	"context"
	"errors"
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
