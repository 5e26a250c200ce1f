// Package busy detects that the application keeps all cores busy, so that Samsa can adapt.
//
// Go's scheduler has no priorities. A goroutine that yields, or that the network or the disk wakes,
// first waits for a time slice of each runnable goroutine: 10 ms or more for one that computes. This
// package measures that delay. Its state is global, like the scheduler that it describes.
//
// In a synctest bubble, the process never counts as busy.
//
// The process counts as busy from a delay of 5 ms on. There is nothing to configure. While it is busy:
//
//   - The producer, the journal, a consumer's fetch and the TCP writer do not yield. Normally they do, so that a burst
//     shares a batch, an fsync, a response or a system call.
//   - The timeouts of calls and fetches, broker sessions, the ISR's lag limit, the election timeout and the limit for a
//     stalled disk grow by six times the delay, but by no more than 12 s.
//
// Handlers with a backlog can cause that delay themselves. From 20 ms on, and for the next 5 s, their workers pause
// together after each half millisecond of work, until Go has polled the network (see [Worker]). They keep at least a
// third of the time.
//
// A busy broker announces its delay to the others in a ping, and they extend their timeouts too. So no broker is fenced
// for being busy, and while one is busy, a silent failure of any broker is noticed that much later. DeliveryTimeout and
// the application's contexts always hold.
package busy

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
)

const (
	minDelay = 5 * time.Millisecond // half a time slice; shorter delays come from goroutines that soon block
	maxDelay = 2 * time.Second      // a longer one is rather a suspension of the process

	busyProbeInterval  = 10 * time.Millisecond
	quietProbeInterval = 250 * time.Millisecond

	// delaysPerExchange is how often a request and its response may wait for the scheduler.
	delaysPerExchange = 6
)

// A monitor estimates the scheduler's delay. It is safe for concurrent use.
type monitor struct {
	gosched   func()
	isVirtual func() bool

	delay   atomic.Int64 // a time.Duration: a decaying maximum of the measurements, or 0 if that is below minDelay
	probing atomic.Bool  // a probe is scheduled or running
}

var process = monitor{gosched: runtime.Gosched, isVirtual: inBubble}

func inBubble() bool { return !idle.HasMonotonicReading(time.Now()) }

// Yield lets the other runnable goroutines go first, so that their work can join the caller's batch.
// It does nothing while the process is busy, because the application's goroutines would go first too.
func Yield() { process.yield() }

// Slack returns the time to add to a timeout, so that a peer is not blamed for this process's delays.
// It is zero unless the process is busy.
func Slack() time.Duration { return process.slack() }

func (m *monitor) yield() {
	switch {
	case m.delay.Load() == 0:
		if took := m.measure(); took >= minDelay {
			m.delay.CompareAndSwap(0, int64(took))
		}
	case m.isVirtual():
		m.gosched()
	default:
		m.scheduleProbe(busyProbeInterval)
	}
}

func (m *monitor) slack() time.Duration {
	delay := time.Duration(m.delay.Load())
	switch {
	case delay == 0 && m.probing.Load(), m.isVirtual():
		return 0
	case delay == 0:
		m.scheduleProbe(quietProbeInterval)
	default:
		m.scheduleProbe(busyProbeInterval)
	}
	return delaysPerExchange * delay
}

func (m *monitor) measure() time.Duration {
	began := time.Now()
	m.gosched()
	return min(time.Since(began), maxDelay)
}

// scheduleProbe has the delay measured off the caller's path. Probes run only on demand, so that a
// broker that is idle or closed has no timer.
func (m *monitor) scheduleProbe(after time.Duration) {
	if !m.probing.Load() && m.probing.CompareAndSwap(false, true) {
		time.AfterFunc(after, m.probe)
	}
}

func (m *monitor) probe() {
	defer m.probing.Store(false)
	took := m.measure()
	delay := max(took, time.Duration(m.delay.Load())*3/4)
	if delay < minDelay {
		delay = 0
	}
	m.delay.Store(int64(delay))
}
