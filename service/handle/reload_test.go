package handle

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/samsatest"
)

func TestApplyReloadsDoesNotHoldLockDuringMetadataRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := samsatest.Start(t, 1)
		cluster.Delay(0, 1, time.Second)
		r := &reloader{member: &member{client: cluster.Client()}, mu: newMonitor()}
		apply := func() time.Duration {
			began := time.Now()
			r.mu.Lock()
			defer r.mu.Unlock()
			r.apply()
			return time.Since(began)
		}

		r.toApply = []reload{{placeholder: &partitionState{lifecycle: lifecycle{reloading, gone}}}}
		took := make(chan time.Duration, 1)
		go func() { took <- apply() }()
		synctest.Wait()
		unlocked := r.mu.TryLock() // Lock would stop the virtual clock, and hang instead of failing
		if unlocked {
			r.mu.Unlock()
		}
		require.NotZero(t, <-took, "the request must have been in flight")
		require.True(t, unlocked)

		require.Zero(t, apply(), "without reloads, the poll loop must not wait for metadata")
	})
}
