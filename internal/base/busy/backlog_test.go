package busy

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const workTime = 100 * time.Microsecond

// A fakeGate makes each pause take a given time, and counts the pauses.
type fakeGate struct {
	gate
	pauses  atomic.Int64
	pausing atomic.Bool
}

func newFakeGate(delay, pause time.Duration) *fakeGate {
	g := new(fakeGate)
	g.delay = new(atomic.Int64)
	g.delay.Store(int64(delay))
	g.awaitPoll = func() {
		g.pauses.Add(1)
		g.pausing.Store(true)
		time.Sleep(pause)
		g.pausing.Store(false)
	}
	return g
}

// workFor runs a worker for d, and returns the fraction of that time in which it has worked.
func (g *fakeGate) workFor(d time.Duration) float64 {
	w := Worker{gate: &g.gate, started: time.Now()}
	var worked time.Duration
	for time.Since(w.started) < d {
		time.Sleep(workTime)
		worked += workTime
		w.GiveWay()
	}
	return float64(worked) / float64(time.Since(w.started))
}

func TestWorkersPauseOnlyWithABacklogInADelayedProcess(t *testing.T) {
	for name, tt := range map[string]struct {
		delay, work time.Duration
		pauses      bool
	}{
		"short delay": {minDelayForPauses - 1, time.Second, false},
		"no backlog":  {time.Second, timeSlice - workTime, false},
		"both":        {minDelayForPauses, timeSlice, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newFakeGate(tt.delay, time.Millisecond)
				g.workFor(tt.work)
				require.Equal(t, tt.pauses, g.pauses.Load() > 0)
			})
		})
	}
}

func TestPausesOutlastTheDelayByOnePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGate(time.Second, 10*time.Millisecond)
		g.workFor(time.Second)
		g.delay.Store(0)
		require.Less(t, g.workFor(pausingPeriod-100*time.Millisecond), 0.5)
		g.workFor(200 * time.Millisecond)
		require.Equal(t, 1.0, g.workFor(time.Second))
		require.Nil(t, g.state.Load(), "workers no longer read the clock")
	})
}

func TestPausesLeaveWorkersAShareOfTheTime(t *testing.T) {
	for pause, share := range map[time.Duration]float64{
		50 * time.Microsecond: 0.91,
		10 * time.Millisecond: 0.33,
		longPause:             0.91,
	} {
		synctest.Test(t, func(t *testing.T) {
			require.InDelta(t, share, newFakeGate(time.Second, pause).workFor(3*time.Second), 0.02, "pauses of %v", pause)
		})
	}
}

func TestNoWorkerContinuesDuringAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newFakeGate(time.Second, time.Millisecond)
		var workers sync.WaitGroup
		for i := range time.Duration(4) {
			workers.Go(func() {
				w := Worker{gate: &g.gate, started: time.Now()}
				for range 500 {
					time.Sleep(workTime + 7*i + 1) // so that the workers rarely wake together
					wasPausing := g.pausing.Load()
					pauses := g.pauses.Load()
					w.GiveWay()
					assert.False(t, wasPausing && g.pausing.Load() && g.pauses.Load() == pauses)
				}
			})
		}
		workers.Wait()
		require.Greater(t, g.pauses.Load(), int64(50))
	})
}

func TestWorkerInABubbleNeverPauses(t *testing.T) {
	require.NotNil(t, NewWorker().gate)
	synctest.Test(t, func(t *testing.T) {
		require.Nil(t, NewWorker().gate, "the process's gate has channels from outside the bubble")
	})
}
