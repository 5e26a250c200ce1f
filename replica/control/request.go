package control

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A request waits until applied state answers it. Judging it changes nothing but
// the plan, so that it can be judged again, after its records have been applied,
// skipped or dropped.
type request interface {
	// judge answers from applied state. It returns nil if it has planned what would make an
	// answer possible, or if the entry already changes something that the answer depends on.
	judge(p *plan) any
	// answer refuses.
	answer(code partition.Code) any
	// tried says that an entry with the request's records has been applied.
	tried()
	// ofBroker says that the request is about a broker's own standing.
	ofBroker() bool
}

// A waiting request has no answer yet. The answer goes to the function that came with the request.
type waiting struct {
	to func(any)
	request
}

// requestOf returns how a request is judged. It panics if the request is of an unknown type.
func requestOf(in any) request {
	switch in := in.(type) {
	case RegisterRequest:
		return &register{in}
	case HeartbeatRequest:
		return &heartbeat{in: in}
	case replica.AlterISR:
		return &alter{in: in}
	case replica.Discard:
		return &discard{in: in}
	case CreateTopic:
		return &create{in: in}
	case partition.DeleteTopicRequest:
		return &deleteTopic{wish{seen: in.Seen}, in}
	case partition.AddPartitionsRequest:
		return &addPartitions{wish{seen: in.Seen}, in}
	case partition.AlterTopicRequest:
		return &alterTopic{wish{seen: in.Seen}, in}
	case partition.ReassignRequest:
		return &reassign{wish{seen: in.Seen}, in}
	case partition.TransferRequest:
		return &transfer{wish{seen: in.Seen}, in}
	case partition.RemoveBrokerRequest:
		return &removeBroker{wish{seen: in.Seen}, in}
	case partition.ElectRequest:
		return &elect{wish: wish{seen: in.Seen}, in: in}
	}
	panic(fmt.Sprintf("controller request of unknown type %T", in))
}

// attempts counts the entries with a request's records that have been applied. The request is
// about partitions or topics.
type attempts struct{ tries int }

func (r *attempts) ofBroker() bool { return false }
func (r *attempts) tried()         { r.tries++ }

// register gives a broker's new incarnation its epoch (rules C5 and C6).
type register struct{ in RegisterRequest }

func (r *register) ofBroker() bool { return true }
func (r *register) tried()         {}

func (r *register) answer(code partition.Code) any {
	return RegisterResponse{Code: code}
}

func (r *register) judge(p *plan) any {
	b := r.in.Broker
	if b.ID <= partition.NoBroker || b.Directory == (partition.UUID{}) || b.Incarnation == (partition.UUID{}) {
		return r.answer(partition.Malformed)
	}
	old, known := p.c.table.Broker(b.ID)
	switch {
	case known && old.Incarnation == b.Incarnation:
		return RegisterResponse{Epoch: old.Epoch}
	case known && old.Directory == b.Directory && b.Incarnation.Life() != 0 && b.Incarnation.Life() <= old.Incarnation.Life():
		return r.answer(partition.StaleBroker) // its process is dead and this came late, or its directory is an old copy
	case p.changing(b.ID) || p.full():
		return nil
	case known && !old.Fenced && old.Directory != b.Directory:
		return r.answer(partition.DuplicateBroker)
	}
	b.Epoch, b.Fenced, b.Stopping, b.Full = 0, true, false, false
	suspect := r.suspect(p, old)
	p.add(partition.RegisterBroker{Broker: b, Suspect: suspect}, 64+len(b.Addr)+len(b.Rack)+idSize*len(suspect))
	p.brokers[b.ID] = standing{fenced: true}
	for _, id := range suspect {
		p.touched[id] = nil
		if s, ok := p.c.table.Partition(id); ok && s.Leader == b.ID {
			p.tell(Event{Kind: PartitionOffline, Partition: id})
		}
	}
	p.dirty = append(p.dirty, suspect...)
	p.c.soil(p.c.table.PartitionsOf(b.ID)...)
	return nil
}

// suspect lists the partitions that have the broker in ISR or ELR, where it may not stay. These
// are the partitions that the broker names. If its last stop was not clean, all partitions that
// are not Synced are suspect too, because the page cache may be gone. If its directory is
// another one, all its partitions are suspect.
func (r *register) suspect(p *plan, old partition.Broker) []partition.ID {
	wiped := old.Directory != r.in.Broker.Directory
	clean := r.in.PrevEpoch != 0 && r.in.PrevEpoch == old.Epoch
	named := make(map[partition.ID]bool, len(r.in.Suspect))
	for _, id := range r.in.Suspect {
		named[id] = true
	}
	var suspect []partition.ID
	for _, id := range p.c.table.PartitionsOf(old.ID) {
		s, ok := p.c.table.Partition(id)
		if !ok || !slices.Contains(s.ISR, old.ID) && !slices.Contains(s.ELR, old.ID) {
			continue
		}
		topic, _ := p.c.table.TopicByID(id.Topic)
		if wiped || named[id] || !clean && topic.Config.Durability != partition.Synced {
			suspect = append(suspect, id)
		}
	}
	return suspect
}

// heartbeat fences and unfences a broker as it wishes (rule C4), lets it stop (rule
// C10), and hears of the room on its disk (rule C13).
type heartbeat struct {
	in  HeartbeatRequest
	did bool // its record has been applied, or skipped
}

func (r *heartbeat) ofBroker() bool { return true }
func (r *heartbeat) tried()         { r.did = !r.in.WantStop }

func (r *heartbeat) answer(code partition.Code) any {
	return HeartbeatResponse{Code: code}
}

func (r *heartbeat) judge(p *plan) any {
	if answer := r.answerNow(p.c); answer != nil || p.changing(r.in.Broker) || p.full() {
		return answer
	}
	b, _ := p.c.table.Broker(r.in.Broker)
	switch {
	case r.in.WantStop && !b.Stopping:
		p.changeBroker(b, standing{stopping: true}, Stopping)
	case r.in.WantStop && p.c.mayGo(b.ID):
		p.changeBroker(b, standing{fenced: true, stopping: true}, FencedStopped)
	case r.in.WantStop:
		// It is judged again when something has been applied, here or elsewhere.
	case r.in.WantFence:
		p.changeBroker(b, standing{fenced: true, stopping: b.Stopping}, FencedItself)
	case !b.Fenced && r.in.Full:
		p.changeBroker(b, standing{full: true}, Filled)
	case !b.Fenced:
		p.changeBroker(b, standing{}, Roomy)
	case p.c.stands(b.ID):
		// The broker still leads partitions to which an earlier incarnation was elected. It
		// must not take up that leader epoch again. The entry that settles this comes first.
	default:
		p.changeBroker(b, standing{full: r.in.Full}, Unfenced)
	}
	return nil
}

// mayGo reports whether a stopping broker may go. It may go if no ISR that it is in has another
// active member, so that it leads nothing that another broker could lead. Every active broker
// must have applied that, so that none asks the stopping broker for anything any more. This
// includes the partitions that other brokers take over last.
func (c *Controller) mayGo(id partition.BrokerID) bool {
	leads := 0
	for _, s := range c.table.All() {
		if slices.Contains(s.ISR, id) && slices.ContainsFunc(s.ISR, c.active) {
			return false
		}
		if s.Leader == id {
			leads++
		}
	}
	p, known := c.stops[id]
	if !known || p.leads != leads { // as long as it stops, it gets nothing to lead
		p = parting{leads, c.table.Offset()}
		c.stops[id] = p
	}
	for _, b := range c.table.Brokers() {
		if b.ID != id && c.active(b.ID) && c.heard[b.ID] < p.since {
			return false
		}
	}
	return true
}

func (c *Controller) active(id partition.BrokerID) bool {
	b, ok := c.table.Broker(id)
	return ok && !b.Fenced && !b.Stopping
}

// answerNow answers a heartbeat that changes nothing: nearly all are such, and
// they need not wait for an entry that is under way.
func (r *heartbeat) answerNow(c *Controller) any {
	b, ok := c.table.Broker(r.in.Broker)
	switch {
	case offsetOf(r.in.Epoch) > c.table.Offset():
		return r.answer(partition.NotController) // the sender has seen more than this controller
	case !ok:
		return r.answer(partition.UnknownBroker)
	case b.Epoch != r.in.Epoch:
		return r.answer(partition.StaleBroker)
	}
	behind := r.in.Applied < offsetOf(b.Epoch)
	leaves := r.in.WantFence || r.in.WantStop
	same := b.Fenced == leaves && (b.Fenced || b.Stopping || b.Full == r.in.Full)
	if r.did || same || b.Fenced && (behind || b.Stopping) {
		return HeartbeatResponse{Fenced: b.Fenced, Offset: c.table.Offset()}
	}
	return nil
}

// alter is a leader's proposal of another ISR (rule C7).
type alter struct {
	attempts
	in         replica.AlterISR
	ineligible bool             // a member was, and the entry that settles it is under way
	ends       *partition.State // what it would make of the partition, in a new leader epoch
}

func (r *alter) answer(code partition.Code) any {
	return replica.AlterISRAnswer{Code: code}
}

func (r *alter) judge(p *plan) any {
	s, code := r.check(p.c.table)
	isr := r.isr()
	switch {
	case r.done(p.c.table):
		return r.answer(partition.NewLeaderElected)
	case code != partition.OK:
		return r.answer(code)
	// Nothing to do, or done already: the answer of another sending was lost.
	case slices.Equal(isr, s.ISR) && !(s.Recovering && r.in.Recovered):
		return replica.AlterISRAnswer{State: *s}
	case s.PartitionEpoch != r.in.PartitionEpoch && r.ineligible:
		return r.answer(partition.IneligibleReplica)
	case s.PartitionEpoch != r.in.PartitionEpoch:
		return r.answer(partition.StalePartitionEpoch)
	case r.tries >= maxTries:
		return r.answer(partition.NotAttempted)
	case p.isTouched(r.in.ID) || p.full() || slices.ContainsFunc(isr, p.changing):
		return nil
	}
	r.ineligible = slices.ContainsFunc(r.in.ISR, func(m partition.Member) bool { return !eligible(p.c.table, s, m) })
	if r.ineligible {
		p.outdate(r.in.ID, s)
		return nil
	}
	p.change(r.in.ID, s, partition.Change{ISR: isr, Recovered: r.in.Recovered})
	if next := p.touched[r.in.ID]; next != nil && next.Epoch != s.Epoch {
		r.ends = next
	}
	return nil
}

// done reports that the proposal has been applied, and was the end of the sender's
// epoch: it completed a reassignment.
func (r *alter) done(t *partition.Table) bool {
	s, ok := t.Partition(r.in.ID)
	return ok && r.ends != nil && r.tries > 0 && s.PartitionEpoch == r.ends.PartitionEpoch && sameButEpoch(*s, *r.ends)
}

// isr returns the proposed members in rising order.
func (r *alter) isr() []partition.BrokerID {
	var ids []partition.BrokerID
	for _, m := range r.in.ISR {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return ids
}

// check finds the faults of the proposal that do not depend on its members.
func (r *alter) check(t *partition.Table) (*partition.State, partition.Code) {
	s, ok := t.Partition(r.in.ID)
	sender, known := t.Broker(r.in.From)
	switch {
	// The first three senders have seen more than this controller, which must have
	// been deposed; or the topic has been deleted, and the sender will know soon.
	case offsetOf(r.in.BrokerEpoch) > t.Offset():
		return nil, partition.NotController
	case !ok:
		return nil, partition.NotController
	case r.in.Epoch > s.Epoch || r.in.PartitionEpoch > s.PartitionEpoch:
		return nil, partition.NotController
	case !known || sender.Epoch != r.in.BrokerEpoch:
		return nil, partition.StaleBroker
	case r.in.Epoch < s.Epoch:
		return nil, partition.FencedEpoch
	case s.Leader != r.in.From:
		return nil, partition.NotLeader
	}
	isr := r.isr()
	if !slices.Contains(isr, s.Leader) || len(slices.Compact(slices.Clone(isr))) != len(isr) {
		return nil, partition.Malformed
	}
	for _, m := range r.in.ISR {
		if !slices.Contains(s.Replicas, m.ID) {
			return nil, partition.Malformed
		}
	}
	if s.Recovering && !r.in.Recovered && len(isr) > 1 {
		return nil, partition.Malformed
	}
	return s, partition.OK
}

// eligible says that a member may stand in the ISR. Only an existing one may be
// named without its epoch: the leader may not have heard of it yet.
func eligible(t *partition.Table, s *partition.State, m partition.Member) bool {
	b, ok := t.Broker(m.ID)
	if !ok || b.Fenced || (b.Stopping || b.Full) && !slices.Contains(s.ISR, m.ID) {
		return false // one that stops or is full stays where it is needed, and joins nothing
	}
	return b.Epoch == m.Epoch || m.Epoch == partition.UnknownBrokerEpoch && slices.Contains(s.ISR, m.ID)
}
