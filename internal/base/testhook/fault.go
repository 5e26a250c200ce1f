package testhook

import (
	"errors"
	"slices"
)

// ErrInjected is the cause of every failure that a [Fault] produces.
var ErrInjected = errors.New("failure injected by samsatest")

// A Target selects the writes that a fault applies to. Exactly one field is set.
type Target struct {
	Topic string // sends to this topic
	Group string // commits of this group

	Transaction bool // commits of any transaction
}

// A Fault makes one write fail.
type Fault struct {
	Target
	Unknown bool // the caller is told that the outcome is unknown
	Stored  bool // the write takes effect nevertheless; requires Unknown
	Acked   bool // the write is lost, but the caller is told that it has succeeded; requires Write.LeaderAck
}

// Arm makes f apply to the next write to its target that no earlier fault applies to.
func (r *Registry) Arm(f Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults = append(r.faults, f)
}

// Disarm removes the faults for a target that have not been triggered, and returns their number.
func (r *Registry) Disarm(target Target) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := len(r.faults)
	r.faults = slices.DeleteFunc(r.faults, func(f Fault) bool { return f.Target == target })
	return before - len(r.faults)
}

// Armed reports whether a fault waits for the next write to a target.
func (r *Registry) Armed(target Target) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.faults, func(f Fault) bool { return f.Target == target })
}

// Take removes and returns the oldest fault for a target. The caller must apply it.
func (r *Registry) Take(target Target) (f Fault, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.faults, func(f Fault) bool { return f.Target == target }); i >= 0 {
		f, ok = r.faults[i], true
		r.faults = slices.Delete(r.faults, i, i+1)
	}
	return f, ok
}

// Intercept performs a write, unless a fault prevents it. write reports whether it took effect. If
// triggered is true, the caller must report the fault in place of the result, and must not retry.
//
// A fault with Stored stays armed until a write takes effect. If none is armed, the observer may inject one. It may be nil.
func (r *Registry) Intercept(o Observer, w Write, write func() (stored bool)) (f Fault, triggered bool) {
	switch f, triggered = r.Take(w.Target); {
	case triggered && !f.Stored:
		return f, true
	case !triggered && o != nil:
		injected, end := o.BeginWrite(w)
		stored := (injected == nil || injected.Stored) && write()
		if end(stored); injected == nil || injected.Stored && !stored {
			return Fault{}, false
		}
		return *injected, true
	}
	if stored := write(); triggered && !stored {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.faults = slices.Insert(r.faults, 0, f)
		return Fault{}, false
	}
	return f, triggered
}
