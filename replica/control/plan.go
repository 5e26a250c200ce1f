package control

import (
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// A plan collects the records of one entry. An entry changes each broker, partition and topic name
// at most once, so that every record is computed from applied state. The only exception is the
// status of brokers: later records may rely on it, because the broker records come first in the
// entry.
type plan struct {
	c       *Controller
	now     time.Time
	out     *Output
	records []partition.Record
	size    int

	brokers       map[partition.BrokerID]brokerStatus // the new status of each broker that the entry changes
	touched       map[partition.ID]*partition.State   // the new state of each changed partition; nil if not predictable
	createdNames  map[string]bool                     // lower-case names of the topics that the entry creates
	alteredTopics map[partition.UUID]bool             // existing topics that the entry changes or deletes
	dirty         []partition.ID                      // partitions to check again once the entry is applied or dropped
	requests      []request                           // requests that have records in the entry
	events        []plannedEvent
}

// brokerStatus determines whether a broker may lead partitions and be in an ISR.
type brokerStatus struct{ fenced, stopping, full bool }

// A plannedEvent is reported once the entry is applied, unless the record at the given index was
// skipped.
type plannedEvent struct {
	record int
	Event
}

// planEntry responds to the pending requests that applied state satisfies, and proposes the next
// entry. It does nothing while an entry is in flight or during the backoff.
func (c *Controller) planEntry(now time.Time, out *Output) {
	if c.inFlight != nil || now.Before(c.backoffUntil) {
		return
	}
	c.backoffUntil = time.Time{}
	if !c.needsPlan && len(c.pending) == 0 && len(c.toFence) == 0 && len(c.dirty) == 0 {
		return
	}
	c.needsPlan = false
	p := &plan{
		c:             c,
		now:           now,
		out:           out,
		brokers:       make(map[partition.BrokerID]brokerStatus),
		touched:       make(map[partition.ID]*partition.State),
		createdNames:  make(map[string]bool),
		alteredTopics: make(map[partition.UUID]bool),
	}
	p.fenceBrokers()
	// Registrations and heartbeats come first, because the other requests depend on which brokers
	// are active.
	p.evaluateRequests(func(r request) bool { return r.concernsBroker() })
	p.evaluateRequests(func(r request) bool { return !r.concernsBroker() })
	p.reconcileDirty()
	p.maintainOffsetsTopic()
	p.raiseLevel(now)
	if len(p.records) == 0 {
		return
	}
	out.Propose, out.Term, c.inFlight = p.records, c.term, p
}

// fenceBrokers adds a record for each scheduled fencing that still applies.
func (p *plan) fenceBrokers() {
	for _, id := range slices.Sorted(maps.Keys(p.c.toFence)) {
		s := p.c.toFence[id]
		b, ok := p.c.table.Broker(id)
		if !ok || b.Fenced || b.Epoch != s.epoch {
			delete(p.c.toFence, id)
			continue
		}
		p.changeBroker(b, brokerStatus{fenced: true, stopping: b.Stopping}, s.kind)
	}
}

// evaluateRequests evaluates the pending requests that match the filter, in order of arrival, and
// removes those that get a response.
func (p *plan) evaluateRequests(match func(request) bool) {
	p.c.pending = slices.DeleteFunc(p.c.pending, func(r pendingRequest) bool {
		if !match(r.request) {
			return false
		}
		before := len(p.records)
		resp := r.evaluate(p)
		if resp != nil {
			p.out.Replies = append(p.out.Replies, Reply{r.respond, resp})
		} else if len(p.records) > before {
			p.requests = append(p.requests, r.request)
		}
		return resp != nil
	})
}

// full reports whether the entry should take no more records.
func (p *plan) full() bool { return p.size >= maxEntryBytes }

func (p *plan) add(r partition.Record, size int) {
	p.records = append(p.records, r)
	p.size += size
}

// addEvent attaches an event to the most recently added record.
func (p *plan) addEvent(e Event) { p.events = append(p.events, plannedEvent{len(p.records) - 1, e}) }

// changeBroker adds a record that sets the status of b, and an event of the given kind.
func (p *plan) changeBroker(b partition.Broker, s brokerStatus, kind EventKind) {
	p.add(partition.ChangeBroker{ID: b.ID, Epoch: b.Epoch, Fenced: s.fenced, Stopping: s.stopping, Full: s.full}, 16)
	p.brokers[b.ID] = s
	p.c.markDirty(p.c.table.PartitionsOf(b.ID)...)
	p.addEvent(Event{Kind: kind, Broker: b.ID, Epoch: b.Epoch})
}

// changePartition adds a record that moves a partition to its next state. added lists the brokers
// that join the ISR or are elected.
func (p *plan) changePartition(id partition.ID, next partition.State, added []partition.BrokerID) {
	members, ok := p.members(added)
	if !ok {
		return // a broker was removed; retry in the next entry
	}
	r := partition.ChangePartition{ID: id, State: next, Members: members}
	p.add(r, 48+4*(len(next.Replicas)+len(next.ISR)+len(next.ELR)+len(next.LastKnownELR))+12*len(members))
	p.touched[id] = &next
	p.dirty = append(p.dirty, id)
	if s, ok := p.c.table.Partition(id); ok {
		p.addChangeEvents(id, s, &next)
	}
}

// addChangeEvents adds the events that describe a partition's change from s to next.
func (p *plan) addChangeEvents(id partition.ID, s, next *partition.State) {
	addIf := func(kind EventKind, happened bool) {
		if happened {
			p.addEvent(Event{Kind: kind, Broker: next.Leader, Partition: id})
		}
	}
	anyMissing := func(a, b []partition.BrokerID) bool {
		return slices.ContainsFunc(a, func(id partition.BrokerID) bool { return !slices.Contains(b, id) })
	}
	addIf(ISRShrunk, slices.ContainsFunc(s.ISR, func(id partition.BrokerID) bool {
		return slices.Contains(next.Replicas, id) && !slices.Contains(next.ISR, id)
	}))
	addIf(ISRExpanded, anyMissing(next.ISR, s.ISR))
	addIf(ReassignBegun, s.Target == nil && next.Target != nil)
	addIf(ReassignEnded, s.Target != nil && next.Target == nil)
	addIf(LeaderChanged, next.Leader != s.Leader && next.Leader != partition.NoBroker)
	addIf(PartitionOffline, next.Leader != s.Leader && next.Leader == partition.NoBroker)
}

// members returns the brokers with their current epochs, or false if one is not registered.
func (p *plan) members(ids []partition.BrokerID) ([]partition.Member, bool) {
	var members []partition.Member
	for _, id := range ids {
		b, ok := p.c.table.Broker(id)
		if !ok {
			return nil, false
		}
		members = append(members, partition.Member{ID: id, Epoch: b.Epoch})
	}
	return members, true
}

// changesBroker reports whether the entry changes the broker.
func (p *plan) changesBroker(id partition.BrokerID) bool {
	_, ok := p.brokers[id]
	return ok
}

// active reports whether a broker may lead and be in an ISR once the entry's broker records are
// applied.
func (p *plan) active(id partition.BrokerID) bool {
	s, ok := p.status(id)
	return ok && !s.fenced && !s.stopping
}

// unfenced is like active, but also accepts a broker in controlled shutdown.
func (p *plan) unfenced(id partition.BrokerID) bool {
	s, ok := p.status(id)
	return ok && !s.fenced
}

// activeWithSpace reports whether a broker is active and its disk is not full.
func (p *plan) activeWithSpace(id partition.BrokerID) bool {
	s, ok := p.status(id)
	return ok && s == brokerStatus{}
}

// status returns a broker's status once the entry is applied, or false if the broker is not
// registered.
func (p *plan) status(id partition.BrokerID) (brokerStatus, bool) {
	if s, ok := p.brokers[id]; ok {
		return s, true
	}
	b, ok := p.c.table.Broker(id)
	return brokerStatus{b.Fenced, b.Stopping, b.Full}, ok
}

// state returns a partition's state in the entry, or its applied state if the entry does not change
// it. It returns nil if the partition does not exist or its new state is not predictable.
func (p *plan) state(id partition.ID) *partition.State {
	if s, ok := p.touched[id]; ok {
		return s
	}
	s, _ := p.c.table.Partition(id)
	return s
}

// isTouched reports whether the entry already changes the partition.
func (p *plan) isTouched(id partition.ID) bool {
	_, ok := p.touched[id]
	return ok
}
