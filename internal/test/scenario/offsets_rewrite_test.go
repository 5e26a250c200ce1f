package scenario

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/transport"
)

func TestPendingOffsetsSurviveRewriteOfDamagedOffsetsTopic(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		restart := func() {
			require.NoError(f.t, f.broker.Close())
			f.openBroker()
		}
		disk, damaged := logtest.NewDisk(f.brokerCfg.FS), 0
		f.brokerCfg.FS = disk
		restart()
		c := f.consumer("1")
		var beforeVerdict interceptor = func(_ context.Context, frame transport.Frame, call func() (transport.Frame, error)) (transport.Frame, error) {
			if frame.Kind == protocol.EndTransaction.Kind && f.intercept.Swap(nil) != nil {
				for _, p := range unexported.KnownPartitions(f.Client, topics.Offsets) {
					if disk.FlipBit(filepath.Join("samsa", fmt.Sprint(topics.Offsets, "-", p.ID()), "00000000000000000000.log"), 64, 0) == nil {
						damaged++
					}
				}
				restart()
			}
			return call()
		}
		f.intercept.Store(&beforeVerdict)
		require.NoError(f.t, f.transactor(samsa.TransactorConfig{Consumer: c}).Do(f.ctx, sendBoth(f.poll(c))))
		require.Positive(f.t, damaged)
		require.Equal(f.t, "1", f.values("a"))
		require.EqualValues(f.t, 1, f.committed())
	})
}
