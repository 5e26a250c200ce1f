package produce

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestProducerContinuesAfterGoexitInCallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		p := startProducer(t, Config{Linger: time.Second}, f)
		failures := p.WatchFailuresWithoutCallback()
		var results resultRecorder
		values := []string{"a", "b", "c", "d", "e", "f"}
		for i, v := range values {
			p.Send(t.Context(), newRecord(v), ReceiverFunc(func(meta RecordMetadata, err error) {
				results.callbackFor(v).Receive(meta, err)
				if v != "b" {
					runtime.Goexit()
				}
			}))
			if i == 3 {
				require.NoError(t, p.Flush(t.Context()))
			}
		}
		require.NoError(t, p.Flush(t.Context()))

		require.Equal(t, values, results.values())
		for i, r := range results.results() {
			require.NoError(t, r.err)
			require.EqualValues(t, i, r.meta.Offset)
		}
		require.ErrorIs(t, failures(), errGoexit)
		require.Empty(t, p.memoryBudget.runningCallbacks)
	})
}
