package replicatest

import (
	"slices"
	"time"
)

// A faultStep continues a fault as soon as the cluster has reached a state.
type faultStep struct {
	ready    func() bool
	deadline time.Duration
	run      func()
}

// when schedules run after the first event that makes ready true, or after triggerTimeout. It is not
// called once the faults have ended.
func (f *faultInjector) when(ready func() bool, run func()) {
	f.pendingSteps = append(f.pendingSteps, faultStep{ready, f.w.now + triggerTimeout, run})
}

// runReadySteps is called after each event.
func (f *faultInjector) runReadySteps() {
	w := f.w
	f.pendingSteps = slices.DeleteFunc(f.pendingSteps, func(s faultStep) bool {
		if w.now < s.deadline && !s.ready() {
			return false
		}
		w.schedule(0, nil, noPrecondition, "next step", func() {
			if !w.faultsEnded {
				s.run()
			}
		})
		return true
	})
}
