package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/member"
	"github.com/samsalog/samsa/replica/roles"
)

// Apply folds one committed entry into the table. The quorum calls it for each
// entry, in order, from one goroutine. The roles follow in a goroutine of their
// own, so that no disk stands in the agreement's way.
func (n *Node) Apply(index log.Offset, data []byte) {
	if len(data) == 0 || n.ctx.Err() != nil {
		return
	}
	records, err := partition.DecodeRecords(data)
	if err != nil {
		// To go on without it would make this broker's picture another than theirs.
		n.Fail(fmt.Errorf("metadata entry %d: %w", index, err))
		return
	}
	n.mu.Lock()
	changes := n.table.Apply(index, records)
	orders := n.control.Step(time.Now(), control.Applied{Offset: index, Changes: changes})
	n.agenda.Applied(changes)
	if member.Awaited(n.table) {
		n.hurryUp()
	}
	n.moved()
	n.mu.Unlock()
	orders.Carry(controlHost{n.desk})
}

// Snapshot returns the table as it is after the entries applied so far. The quorum
// calls it as it calls Apply.
func (n *Node) Snapshot() ([]byte, error) {
	if n.ctx.Err() != nil {
		return nil, context.Cause(n.ctx) // it may lack entries by now
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.table.Snapshot(), nil
}

// Restore puts another broker's table, or this one's of an earlier life, in the place
// of what has been applied. The quorum calls it as it calls Apply, and never while this
// broker's voter leads.
func (n *Node) Restore(index log.Offset, state []byte) error {
	table, err := partition.DecodeSnapshot(state)
	if err != nil {
		return err
	}
	if table.Offset() > index {
		return fmt.Errorf("metadata snapshot of entry %d is said to be of entry %d", table.Offset(), index)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	*n.table = *table // the controller has the pointer
	n.agenda.Restored(slices.Concat(slices.Collect(maps.Keys(n.replicas)), n.dir.IDs()))
	n.moved()
	return nil
}

// runRoles gives each replica the role that the newest metadata has for it.
func (n *Node) runRoles() {
	r := roles.New(n.self, n.dir, rolesHost{n})
	reported := false
	for {
		pending, changed := n.takePending()
		r.Update(pending)
		reported = reported || n.reportOrphans()
		if len(pending) > 0 {
			continue // more may have come meanwhile
		}
		select {
		case <-changed:
		case <-n.ctx.Done():
			return
		}
	}
}

// moved wakes the callers that wait for the metadata. The lock must be held.
func (p *picture) moved() {
	if p.settled == nil {
		p.settled = make(chan struct{})
	}
	p.outdated.Store(true)
	p.outdated = new(atomic.Bool)
	close(p.changed)
	p.changed = make(chan struct{})
}

// until waits until done returns true. It calls done again at each change of the metadata, and at
// each election of a controller. If ctx ends first, it returns the cause.
func (c *common) until(ctx context.Context, done func() bool) error {
	for {
		_, changed := c.Changed()
		_, elected := c.quorum.Watch()
		if done() {
			return nil
		}
		select {
		case <-changed:
		case <-elected:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// State returns what the metadata says of a partition.
func (p *picture) State(id partition.ID) (partition.State, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	st, ok := p.table.Partition(id)
	if !ok {
		return partition.State{}, false
	}
	return *st, true
}

// Broker returns what the metadata says of a broker.
func (p *picture) Broker(id partition.BrokerID) (partition.Broker, bool) {
	return find(p, id, (*partition.Table).Broker)
}

// Topic returns what the metadata says of a topic.
func (p *picture) Topic(name string) (partition.Topic, bool) {
	return find(p, name, (*partition.Table).Topic)
}

// Changed returns the offset of the newest metadata, and a channel that is closed
// at the next change.
func (p *picture) Changed() (log.Offset, <-chan struct{}) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.table.Offset(), p.changed
}

// HandleMetadata answers with this broker's image of the cluster. It waits until there is news
// for the client, or the client's wait is over. A client with newer metadata than this broker
// may also know better which broker is the controller.
func (n *Node) HandleMetadata(ctx context.Context, req partition.MetadataRequest) partition.Image {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(req.MaxWaitMs)*time.Millisecond)
	defer cancel()
	_ = n.until(ctx, func() bool {
		offset, _ := n.Changed()
		controller := n.controller(n.quorum.Status().Leader)
		other := controller != partition.NoBroker && controller != req.Controller
		return offset > req.After || offset == req.After && other
	})
	return n.image(req)
}

// image leaves out the brokers and topics that the caller has already.
func (n *Node) image(req partition.MetadataRequest) partition.Image {
	st := n.quorum.Status()
	voters := make([]partition.BrokerID, 0, len(st.Voters))
	for _, v := range st.Voters {
		voters = append(voters, v.ID)
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	if n.table.Offset() == req.After && st.Cluster == req.Cluster {
		return partition.Image{Cluster: st.Cluster, Offset: req.After, Controller: n.controller(st.Leader), Voters: voters}
	}
	return n.table.Image(st.Cluster, n.controller(st.Leader), voters)
}

// controller returns the quorum's leader if clients may rely on it. A broker that is cut off,
// or has a disk that does not answer, knows only the leader of before. Its clients turn to
// another broker.
func (n *Node) controller(leader partition.BrokerID) partition.BrokerID {
	if leader == n.self && !n.stalled.isOn() || n.InTouch() {
		return leader
	}
	return partition.NoBroker
}

// TopicByID returns what the metadata says of a topic.
func (p *picture) TopicByID(id partition.UUID) (partition.Topic, bool) {
	return find(p, id, (*partition.Table).TopicByID)
}

// Topics returns all topics by rising name.
func (p *picture) Topics() []partition.Topic {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.table.Topics()
}

// Brokers returns all registered brokers by rising id.
func (p *picture) Brokers() []partition.Broker {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.table.Brokers()
}

// CreatedAt returns what the table's method of that name does.
func (p *picture) CreatedAt(id partition.ID) (log.Offset, bool) {
	return find(p, id, (*partition.Table).CreatedAt)
}

// find looks something up in the newest metadata.
func find[K, V any](p *picture, key K, in func(*partition.Table, K) (V, bool)) (V, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return in(p.table, key)
}
