package handle

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// newHoldingWorkers returns the workers of a member that has no peers, and a partition that it has
// just taken over.
func newHoldingWorkers(t *testing.T, cfg Config) (*workers, *partitionState) {
	m := &member{cfg: cfg, handlerCtx: t.Context(), joinedAt: time.Now()}
	w := &workers{member: m, mu: newMonitor(), backoff: &backoffPolicy{member: m}}
	w.peers.checkedAt = time.Now()
	return w, newPartitionState(m, ordersPosition(0), false)
}

func TestHoldForDeployEndsAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, tc := range map[string]struct {
			maxOutage, waited time.Duration
			delay             time.Duration // 0 if the record is not held
		}{
			"far from the limit":      {time.Hour, 80 * time.Second, 10 * time.Second},
			"just before the limit":   {time.Hour, time.Hour - time.Second, time.Second},
			"at the limit":            {time.Hour, time.Hour, 0},
			"sender's clock is ahead": {time.Millisecond, -time.Second, time.Millisecond},
			"a member may be joining": {0, 0, time.Second},
			"no member has joined":    {0, joinGrace, 0},
		} {
			w, s := newHoldingWorkers(t, Config{MaxOutage: tc.maxOutage})
			s.window.MismatchStart(time.Now().Add(-2 * time.Hour))
			it := &window.Item{Record: samsa.Record{Time: time.Now().Add(-tc.waited)}}
			res := w.holdIfNeeded(s, it, resultOf(Permanent(ErrNoRoute)), false)
			require.Equal(t, tc.delay != 0, res.postponed, name)
			require.Equal(t, tc.delay, res.retryDelay, name)
		}
	})
}

func TestDeployIsAssumedShortlyAfterRebalance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, tc := range map[string]struct {
			joinToTakeover, sinceTakeover time.Duration
			want                          bool
		}{
			"first assignment": {joinGrace, 0, false},
			"recent rebalance": {joinGrace + 1, rejoinGrace - 1, true},
			"old rebalance":    {joinGrace + 1, rejoinGrace, false},
		} {
			w, s := newHoldingWorkers(t, Config{})
			s.takenOverAt = time.Now().Add(-tc.sinceTakeover)
			w.joinedAt = s.takenOverAt.Add(-tc.joinToTakeover)
			require.Equal(t, tc.want, w.mayBeInDeploy(s, new(window.Item)), name)
		}
	})
}

func TestHoldForOutageRepeatsLastAttemptUntilMaxOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, tc := range map[string]struct {
			attempt                    int
			backoff, maxOutage, waited time.Duration
			delay                      time.Duration // 0 if the record is not held
		}{
			"long backoff":          {2, time.Minute, time.Hour, 0, time.Minute},
			"short backoff":         {2, time.Second, time.Hour, 0, minOutageDelay},
			"only one attempt":      {1, time.Minute, time.Hour, 0, minOutageDelay},
			"just before the limit": {2, time.Minute, time.Hour, time.Hour - 1, time.Minute},
			"at the limit":          {2, time.Minute, time.Hour, time.Hour, 0},
			"without MaxOutage":     {2, time.Minute, 0, -time.Second, 0},
		} {
			backoff := func(int) time.Duration { return tc.backoff }
			w, s := newHoldingWorkers(t, Config{MaxOutage: tc.maxOutage, Backoff: backoff})
			s.window.OutageStart(diagnostics.AnyRoute, time.Now().Add(-2*time.Hour), time.Time{})
			it := &window.Item{Attempt: tc.attempt, Record: samsa.Record{Time: time.Now().Add(-tc.waited)}}
			res := w.holdIfNeeded(s, it, resultOf(errors.New("down")), true)
			require.Equal(t, tc.delay != 0, res.postponed, name)
			require.Equal(t, tc.delay, res.retryDelay, name)
		}
	})
}

func TestHoldForOutageDependsOnSuccessOfOtherRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, tc := range map[string]struct {
			attempts    int
			succeededIn int // the attempt of another record
			isRecovery  bool
			held        bool
		}{
			"other record needs half of its attempts": {10, 5, false, false},
			"other record needs most of its attempts": {10, 6, true, true},
			"a first failure may begin an outage":     {1, 1, false, true},
		} {
			w, s := newHoldingWorkers(t, Config{MaxOutage: time.Hour, Attempts: tc.attempts, Backoff: defaultBackoff})
			w.recordSuccess(&window.Item{Attempt: tc.succeededIn}, time.Now())
			require.Equal(t, tc.isRecovery, !w.outages.anyRoute.lastRecoveryAt.IsZero(), name)
			res := w.holdIfNeeded(s, &window.Item{Attempt: tc.attempts}, resultOf(errors.New("down")), true)
			require.Equal(t, tc.held, res.postponed, name)
		}
	})
}
