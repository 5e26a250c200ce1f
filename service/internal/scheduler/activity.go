package scheduler

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/base/times"
)

const (
	working = "is applying commands or delivering jobs"

	// clockCheckInterval bounds the delay after a step of a real clock, which timers do not notice.
	clockCheckInterval = 10 * time.Second

	// After a round of posted jobs, an owner rests for restFactor times its duration, up to maxRest. Its next round then
	// has more of them, and its fsyncs hold up fewer senders.
	restFactor = 4
	maxRest    = 5 * time.Millisecond
)

// An activity lets an owner sleep until it has work, and tells package samsatest whether it has any.
type activity struct {
	wakeup chan struct{} // capacity 1
	urgent chan struct{} // capacity 1; a command other than a posted job has arrived

	mu       sync.Mutex
	busy     string
	sleeping bool
	due      time.Time // of the next delivery
}

func (a *activity) set(busy string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.busy, a.sleeping, a.due = busy, false, time.Time{}
}

func (a *activity) wake() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sleeping {
		a.busy = working
	}
	chans.Notify(a.wakeup)
}

// beginRound forgets the commands that the round is going to see.
func (a *activity) beginRound() {
	select {
	case <-a.urgent:
	default:
	}
}

// rest follows a round of posted jobs that has taken the given time. Any other command ends it.
func (a *activity) rest(ctx context.Context, round time.Duration) {
	select {
	case <-time.After(min(restFactor*round, maxRest)):
	case <-a.urgent:
	case <-ctx.Done():
	}
}

// sleep waits for a call of wake, for the next delivery, or for other work. A zero time means none.
func (a *activity) sleep(ctx context.Context, deadlines func() (due, other time.Time)) {
	due, _ := deadlines()
	a.mu.Lock()
	if len(a.wakeup) == 0 {
		a.busy, a.sleeping, a.due = "", true, due
	}
	a.mu.Unlock()
	defer a.set(working)
	for {
		var expired <-chan time.Time
		switch deadline, now := times.Earlier(deadlines()), time.Now(); {
		case deadline.IsZero():
		case !now.Before(deadline):
			return
		case idle.HasMonotonicReading(now):
			expired = time.After(min(deadline.Sub(now), clockCheckInterval))
		default:
			expired = time.After(deadline.Sub(now))
		}
		select {
		case <-expired:
		case <-a.wakeup:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (a *activity) state(topic string) testhook.HandlerState {
	a.mu.Lock()
	defer a.mu.Unlock()
	state := testhook.HandlerState{Busy: a.busy}
	if !a.due.IsZero() {
		state.Waiting = []testhook.WaitingRecord{{Topic: topic, Offset: -1, Due: a.due}}
	}
	return state
}
