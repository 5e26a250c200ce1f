package scenario

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
)

func TestClosingConsumerLetsNoOutputCommitWithoutItsOffsets(t *testing.T) {
	withTransactions(t, func(f *transactionFixture) {
		c := f.consumer("1")
		tr := f.transactor(samsa.TransactorConfig{Consumer: c})
		err := tr.Do(f.ctx, sendBoth(f.poll(c), func() error {
			f.lose(protocol.GroupHeartbeat.Kind, true) // leaving the group takes a while
			go func() { _ = c.Close() }()
			synctest.Wait()
			return nil
		}))
		require.ErrorIs(f.t, err, samsa.ErrClosed)
		require.Empty(f.t, f.values("a"))
	})
}
