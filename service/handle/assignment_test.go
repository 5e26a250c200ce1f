package handle

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// A placeholder has no commit, so the wait log must not be replayed for it.
func TestTakeoverWhoseSeekFailsLeavesPlaceholderAlone(t *testing.T) {
	withOpener(t, func(f *openerFixture) {
		f.assignment.requeuer.subscribed = []string{ordersPartition.Topic} // only such a takeover seeks
		f.newConsumer("other")
		require.ErrorIs(f, f.consumer.Seek(ordersPartition, 0), samsa.ErrNotAssigned)

		f.mu.Lock()
		defer f.mu.Unlock()
		f.assignment.outbox.beginReload(ordersPartition)
		placeholder := f.assignment.partitions[ordersPartition]
		taken := f.assignment.takeOver(ordersPosition(5), []string{f.log.topic})

		require.Nil(f, taken)
		require.Same(f, placeholder, f.assignment.partitions[ordersPartition])
		require.Equal(f, lifecycle{reloading, owned}, placeholder.lifecycle)
		require.NoError(f, f.readCtx.Err(), "the member has no reason to rejoin")
		f.requireLogged()
	})
}
