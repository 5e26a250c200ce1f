package produce

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/diskfull"
	"github.com/samsalog/samsa/partition"
)

func TestOnlyMarkedSendFailsOnFullDisk(t *testing.T) {
	full, lost := injectedProduceResult{code: partition.DiskFull}, injectedProduceResult{err: errors.New("lost")}
	for name, test := range map[string]struct {
		marked, fails, unknown bool
		results                []injectedProduceResult
	}{
		"not marked":            {results: []injectedProduceResult{full}},
		"other transient error": {marked: true, results: []injectedProduceResult{{code: partition.NotEnoughReplicas}}},
		"full disk":             {marked: true, fails: true, results: []injectedProduceResult{full}},
		"after a lost response": {marked: true, fails: true, unknown: true, results: []injectedProduceResult{lost, full}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.injectFault = func(_ context.Context, n int) injectedProduceResult {
					if n > len(test.results) {
						return injectedProduceResult{}
					}
					return test.results[n-1]
				}
				ctx := t.Context()
				if test.marked {
					marked, cancel := diskfull.WithoutRetry(ctx)
					defer cancel()
					ctx = marked
				}
				_, err := startProducer(t, Config{}, f).SendSync(ctx, newRecord("a"))
				if !test.fails {
					require.NoError(t, err)
					return
				}
				require.ErrorIs(t, err, partition.DiskFull)
				require.Equal(t, test.unknown, errors.Is(err, ErrOutcomeUnknown))
			})
		})
	}
}
