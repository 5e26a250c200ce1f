package handle

import (
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
)

// A monitor guards a runner's partitions, and the state of its parts that must change together with them.
// It is a single lock so that a worker can accept a handler's output, finish its record and start the
// next one atomically, in one acquisition. It is never held across a blocking call or a handler.
type monitor struct {
	sync.Mutex
	progress sync.Cond
}

func newMonitor() *monitor {
	m := new(monitor)
	m.progress.L = &m.Mutex
	return m
}

// notify wakes the callers of await. It follows the start of a transaction, the end of one, of an attempt or
// of a write to a wait log, and the drop of a partition.
func (m *monitor) notify() { m.progress.Broadcast() }

// await waits until done returns true, for at most timeout. The caller must hold m, which is released
// meanwhile.
func (m *monitor) await(timeout time.Duration, done func() bool) {
	if done() {
		return
	}
	timedOut := false
	deadline := time.AfterFunc(timeout, func() {
		m.Lock()
		defer m.Unlock()
		timedOut = true
		m.notify()
	})
	defer deadline.Stop()
	for !done() && !timedOut {
		m.progress.Wait()
	}
}

// A trigger wakes a loop. Wake-ups that arrive while the loop is busy count as one.
type trigger chan struct{}

func newTrigger() trigger { return make(trigger, 1) }

func (t trigger) fire() { chans.Notify(t) }
