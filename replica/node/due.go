package node

import "sync"

// tickList holds the replicas that need attention at the next clock tick, because a follower is
// lagging, a message must be resent or a flush is due. Idle replicas are not listed, so they add no
// cost to a tick.
type tickList struct {
	mu   sync.Mutex // guards list
	list []*Replica
}

func (d *tickList) add(replicas ...*Replica) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = append(d.list, replicas...)
}

// take returns and clears the list. A replica that needs another tick must be added again.
func (d *tickList) take() []*Replica {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := d.list
	d.list = nil
	return list
}

// scheduleTick adds the replica to the tick list, unless it is already there.
func (r *Replica) scheduleTick() {
	if !r.tickScheduled.Load() && !r.tickScheduled.Swap(true) {
		r.env.tickList.add(r)
	}
}
