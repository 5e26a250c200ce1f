package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScanLooksUpPendingPartitionsOncePerMetadataChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.partitions = 100
		c := newTestConsumer(t, Config{Topics: []string{"a"}, AllPartitions: true, Start: Earliest}, f)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = Poll(ctx, c, 1, copyRecord) }()
		time.Sleep(100 * time.Millisecond)
		lookupsDuring := func(do func()) (n int) {
			synctest.Wait()
			f.withLock(func() { f.partitionsLookedUp = 0 })
			do()
			synctest.Wait()
			f.withLock(func() { n = f.partitionsLookedUp })
			return n
		}

		require.Zero(t, lookupsDuring(c.scanPartitionsAndFetch))
		require.Equal(t, 100, lookupsDuring(func() {
			f.withLock(func() {
				close(f.metadataChanged)
				f.metadataChanged = make(chan struct{})
			})
		}))
	})
}
