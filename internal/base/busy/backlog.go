package busy

import (
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
)

// This file keeps the goroutines that work off a backlog from filling the scheduler's queue.
//
// Go polls the network only when a core has nothing else to do, or every 10 ms, and a goroutine that
// it wakes then waits for a time slice of each worker. Yielding does not help, because the other workers
// would run instead. So all workers pause together until the network has been polled.

const (
	// timeSlice is how long Go lets a goroutine compute. A worker that has run for less has no backlog.
	timeSlice = 10 * time.Millisecond

	// Pauses cost throughput, so they begin only at this delay of the scheduler. They hide that delay,
	// so they continue for pausingPeriod.
	minDelayForPauses = 2 * timeSlice
	pausingPeriod     = 5 * time.Second

	// A turn between two pauses lasts for minTurn, or for half as long as the preceding pause.
	minTurn = 500 * time.Microsecond

	// A pause of longPause shows that other goroutines compute too. Pauses then help nobody, and the
	// next turn is turnsPerLongPause times as long.
	longPause         = 4 * timeSlice
	turnsPerLongPause = 10
)

// A gate makes workers pause together. It is safe for concurrent use.
type gate struct {
	delay     *atomic.Int64 // of the scheduler, as in monitor
	awaitPoll func()

	state atomic.Pointer[gateState] // nil until the first pause
}

// A gateState is immutable.
type gateState struct {
	resumed     chan struct{} // is closed at the end of the current pause; nil during a turn
	endOfTurn   time.Time
	endOfPeriod time.Time
}

var processGate = gate{delay: &process.delay, awaitPoll: awaitNetworkPoll}

// A Worker is a goroutine that does one piece of work after another, for as long as there is any.
type Worker struct {
	gate    *gate // nil in a bubble
	started time.Time
}

// NewWorker returns the Worker for a goroutine that starts its first piece of work.
func NewWorker() Worker {
	now := time.Now()
	if !idle.HasMonotonicReading(now) {
		return Worker{}
	}
	return Worker{gate: &processGate, started: now}
}

// GiveWay lets other goroutines run first, if workers have been delaying them. Call it between two
// pieces of work, without holding a lock.
func (w Worker) GiveWay() {
	if w.gate != nil {
		w.gate.pass(w.started)
	}
}

func (g *gate) pass(workerStarted time.Time) {
	state := g.state.Load()
	if state != nil && state.resumed != nil {
		<-state.resumed
		return
	}
	isDelayed := time.Duration(g.delay.Load()) >= minDelayForPauses
	if state == nil && !isDelayed {
		return
	}
	now := time.Now()
	isInTurn := state != nil && now.Before(state.endOfTurn)
	switch {
	case isInTurn, now.Sub(workerStarted) < timeSlice:
	case isDelayed:
		g.pause(state, now.Add(pausingPeriod))
	case now.Before(state.endOfPeriod):
		g.pause(state, state.endOfPeriod)
	default:
		g.state.CompareAndSwap(state, nil)
	}
}

// pause stops the workers until the network has been polled, unless another worker has changed the state.
func (g *gate) pause(state *gateState, endOfPeriod time.Time) {
	paused := &gateState{resumed: make(chan struct{})}
	if !g.state.CompareAndSwap(state, paused) {
		return
	}
	began := time.Now()
	g.awaitPoll()
	now := time.Now()
	g.state.Store(&gateState{endOfTurn: now.Add(turnAfter(now.Sub(began))), endOfPeriod: endOfPeriod})
	close(paused.resumed)
}

// turnAfter returns how long the workers run after a pause.
func turnAfter(pause time.Duration) time.Duration {
	if pause >= longPause {
		return turnsPerLongPause * min(pause, maxDelay)
	}
	return max(pause/2, minTurn)
}
