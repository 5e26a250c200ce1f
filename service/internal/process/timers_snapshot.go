package process

import "slices"

// Snapshot returns a copy of the timers that are set.
func (t *Timers) Snapshot() []Timer { return slices.Clone(t.current) }
