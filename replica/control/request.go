package control

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A request is the controller's handler for one client or broker request. It stays pending until
// applied state allows a response. Evaluating it only adds to the plan, so it can be evaluated
// again after its records have been applied, skipped or dropped.
type request interface {
	// evaluate returns the response, based on applied state. It returns nil if it has planned the
	// records that make a response possible, or if the entry already changes something that the
	// response depends on.
	evaluate(p *plan) any
	// errorResponse returns a response of the request's type with the given code.
	errorResponse(code partition.Code) any
	// countAttempt is called when an entry with the request's records has been applied.
	countAttempt()
	// concernsBroker reports whether the request is a registration or heartbeat, which change the
	// status of a broker.
	concernsBroker() bool
}

// A pendingRequest is a request that has no response yet, with the callback that will receive it.
type pendingRequest struct {
	respond func(any)
	request
}

// newRequest returns the handler for a request. It panics if the type is unknown.
func newRequest(in any) request {
	switch in := in.(type) {
	case RegisterRequest:
		return &registerBroker{in}
	case HeartbeatRequest:
		return &heartbeat{req: in}
	case replica.AlterISR:
		return &alterPartition{req: in}
	case replica.Discard:
		return &discardReplica{req: in}
	case CreateTopic:
		return &createTopic{req: in}
	case partition.DeleteTopicRequest:
		return &deleteTopic{adminRequest{senderOffset: in.Seen}, in}
	case partition.AddPartitionsRequest:
		return &addPartitions{adminRequest{senderOffset: in.Seen}, in}
	case partition.AlterTopicRequest:
		return &alterTopic{adminRequest{senderOffset: in.Seen}, in}
	case partition.ReassignRequest:
		return &reassignPartition{adminRequest{senderOffset: in.Seen}, in}
	case partition.TransferRequest:
		return &transferLeadership{adminRequest{senderOffset: in.Seen}, in}
	case partition.RemoveBrokerRequest:
		return &removeBroker{adminRequest{senderOffset: in.Seen}, in}
	case partition.ElectRequest:
		return &uncleanElection{adminRequest: adminRequest{senderOffset: in.Seen}, req: in}
	}
	panic(fmt.Sprintf("controller request of unknown type %T", in))
}

// attemptCounter counts the applied entries that contained a request's records. It is embedded in
// all requests except registrations and heartbeats.
type attemptCounter struct{ attempts int }

func (r *attemptCounter) concernsBroker() bool { return false }
func (r *attemptCounter) countAttempt()        { r.attempts++ }

// registerBroker handles a registration, which gives a broker's new incarnation its epoch (rules C5
// and C6).
type registerBroker struct{ req RegisterRequest }

func (r *registerBroker) concernsBroker() bool { return true }
func (r *registerBroker) countAttempt()        {}

func (r *registerBroker) errorResponse(code partition.Code) any {
	return RegisterResponse{Code: code}
}

func (r *registerBroker) evaluate(p *plan) any {
	b := r.req.Broker
	if b.ID <= partition.NoBroker || b.Directory == (partition.UUID{}) || b.Incarnation == (partition.UUID{}) {
		return r.errorResponse(partition.Malformed)
	}
	old, known := p.c.table.Broker(b.ID)
	switch {
	case known && old.Incarnation == b.Incarnation:
		return RegisterResponse{Epoch: old.Epoch}
	case known && old.Directory == b.Directory && b.Incarnation.StartCount() != 0 && b.Incarnation.StartCount() <= old.Incarnation.StartCount():
		return r.errorResponse(partition.StaleBroker) // a delayed request of a dead process, or a directory from an old backup
	case p.changesBroker(b.ID) || p.full():
		return nil
	case known && !old.Fenced && old.Directory != b.Directory:
		return r.errorResponse(partition.DuplicateBroker)
	}
	b.Epoch, b.Fenced, b.Stopping, b.Full = 0, true, false, false
	suspect := r.suspectPartitions(p, old)
	p.add(partition.RegisterBroker{Broker: b, Suspect: suspect}, 64+len(b.Addr)+len(b.Rack)+partitionIDSize*len(suspect))
	p.brokers[b.ID] = brokerStatus{fenced: true}
	for _, id := range suspect {
		p.touched[id] = nil
		if s, ok := p.c.table.Partition(id); ok && s.Leader == b.ID {
			p.addEvent(Event{Kind: PartitionOffline, Partition: id})
		}
	}
	p.dirty = append(p.dirty, suspect...)
	p.c.markDirty(p.c.table.PartitionsOf(b.ID)...)
	return nil
}

// suspectPartitions returns the partitions whose ISR or ELR the broker must leave. These include
// the partitions that the request names. After an unclean shutdown, all partitions that are not
// Synced are suspect too, because the page cache may have been lost. If the broker has a new
// directory, all its partitions are suspect.
func (r *registerBroker) suspectPartitions(p *plan, old partition.Broker) []partition.ID {
	wiped := old.Directory != r.req.Broker.Directory
	clean := r.req.PrevEpoch != 0 && r.req.PrevEpoch == old.Epoch
	named := make(map[partition.ID]bool, len(r.req.Suspect))
	for _, id := range r.req.Suspect {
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

// heartbeat handles a heartbeat. It fences and unfences the broker (rule C4), drives its controlled
// shutdown (rule C10), and records whether its disk is full (rule C13).
type heartbeat struct {
	req           HeartbeatRequest
	recordApplied bool // its record has been applied or skipped
}

func (r *heartbeat) concernsBroker() bool { return true }
func (r *heartbeat) countAttempt()        { r.recordApplied = !r.req.WantStop }

func (r *heartbeat) errorResponse(code partition.Code) any {
	return HeartbeatResponse{Code: code}
}

func (r *heartbeat) evaluate(p *plan) any {
	if resp := r.immediateResponse(p.c); resp != nil || p.changesBroker(r.req.Broker) || p.full() {
		return resp
	}
	b, _ := p.c.table.Broker(r.req.Broker)
	switch {
	case r.req.WantStop && !b.Stopping:
		p.changeBroker(b, brokerStatus{stopping: true}, Stopping)
	case r.req.WantStop && p.c.canShutDown(b.ID):
		p.changeBroker(b, brokerStatus{fenced: true, stopping: true}, FencedStopped)
	case r.req.WantStop:
		// The request is evaluated again as this controller and the other brokers apply entries.
	case r.req.WantFence:
		p.changeBroker(b, brokerStatus{fenced: true, stopping: b.Stopping}, FencedItself)
	case !b.Fenced && r.req.Full:
		p.changeBroker(b, brokerStatus{full: true}, DiskFull)
	case !b.Fenced:
		p.changeBroker(b, brokerStatus{}, DiskSpaceAvailable)
	case p.c.isLeaderOrInISR(b.ID):
		// The broker is still the leader of partitions to which an earlier incarnation was elected,
		// and must not resume those leader epochs. The entry that removes it from them comes first.
	default:
		p.changeBroker(b, brokerStatus{full: r.req.Full}, Unfenced)
	}
	return nil
}

// canShutDown reports whether a stopping broker may exit. No ISR that contains it may have an
// active member, which implies that it leads no partition that another broker could lead. Every
// active broker must also have applied that state, including the most recent leadership handoff, so
// that none sends further requests to the stopping broker.
func (c *Controller) canShutDown(id partition.BrokerID) bool {
	leaderCount := 0
	for _, s := range c.table.All() {
		if slices.Contains(s.ISR, id) && slices.ContainsFunc(s.ISR, c.active) {
			return false
		}
		if s.Leader == id {
			leaderCount++
		}
	}
	p, known := c.shutdowns[id]
	if !known || p.leaderCount != leaderCount { // a stopping broker gains no leaderships, so any handoff changes the count
		p = shutdownProgress{leaderCount, c.table.Offset()}
		c.shutdowns[id] = p
	}
	for _, b := range c.table.Brokers() {
		if b.ID != id && c.active(b.ID) && c.appliedOffsets[b.ID] < p.since {
			return false
		}
	}
	return true
}

func (c *Controller) active(id partition.BrokerID) bool {
	b, ok := c.table.Broker(id)
	return ok && !b.Fenced && !b.Stopping
}

// immediateResponse returns the response to a heartbeat that changes nothing, and nil otherwise.
// Nearly all heartbeats change nothing, and they need not wait for the entry in flight.
func (r *heartbeat) immediateResponse(c *Controller) any {
	b, ok := c.table.Broker(r.req.Broker)
	switch {
	case registrationOffset(r.req.Epoch) > c.table.Offset():
		return r.errorResponse(partition.NotController) // the sender has newer metadata than this controller
	case !ok:
		return r.errorResponse(partition.UnknownBroker)
	case b.Epoch != r.req.Epoch:
		return r.errorResponse(partition.StaleBroker)
	}
	behind := r.req.Applied < registrationOffset(b.Epoch)
	leaves := r.req.WantFence || r.req.WantStop
	same := b.Fenced == leaves && (b.Fenced || b.Stopping || b.Full == r.req.Full)
	if r.recordApplied || same || b.Fenced && (behind || b.Stopping) {
		return HeartbeatResponse{Fenced: b.Fenced, Offset: c.table.Offset()}
	}
	return nil
}

// alterPartition handles a leader's proposal of a new ISR, like Kafka's AlterPartition (rule C7).
type alterPartition struct {
	attemptCounter
	req           replica.AlterISR
	ineligible    bool             // a member was ineligible, so a partition epoch bump was proposed
	newEpochState *partition.State // the planned state, if it starts a new leader epoch
}

func (r *alterPartition) errorResponse(code partition.Code) any {
	return replica.AlterISRAnswer{Code: code}
}

func (r *alterPartition) evaluate(p *plan) any {
	s, code := r.validate(p.c.table)
	isr := r.isr()
	switch {
	case r.endedLeaderEpoch(p.c.table):
		return r.errorResponse(partition.NewLeaderElected)
	case code != partition.OK:
		return r.errorResponse(code)
	// There is nothing to do, or this is a retry whose first response was lost.
	case slices.Equal(isr, s.ISR) && !(s.Recovering && r.req.Recovered):
		return replica.AlterISRAnswer{State: *s}
	case s.PartitionEpoch != r.req.PartitionEpoch && r.ineligible:
		return r.errorResponse(partition.IneligibleReplica)
	case s.PartitionEpoch != r.req.PartitionEpoch:
		return r.errorResponse(partition.StalePartitionEpoch)
	case r.attempts >= maxAttempts:
		return r.errorResponse(partition.NotAttempted)
	case p.isTouched(r.req.ID) || p.full() || slices.ContainsFunc(isr, p.changesBroker):
		return nil
	}
	r.ineligible = slices.ContainsFunc(r.req.ISR, func(m partition.Member) bool { return !eligibleForISR(p.c.table, s, m) })
	if r.ineligible {
		p.bumpPartitionEpoch(r.req.ID, s)
		return nil
	}
	p.planChange(r.req.ID, s, partition.Change{ISR: isr, Recovered: r.req.Recovered})
	if next := p.touched[r.req.ID]; next != nil && next.Epoch != s.Epoch {
		r.newEpochState = next
	}
	return nil
}

// endedLeaderEpoch reports whether the proposal has been applied and ended the sender's leader
// epoch, for example by completing a reassignment.
func (r *alterPartition) endedLeaderEpoch(t *partition.Table) bool {
	s, ok := t.Partition(r.req.ID)
	return ok && r.newEpochState != nil && r.attempts > 0 && s.PartitionEpoch == r.newEpochState.PartitionEpoch && equalExceptPartitionEpoch(*s, *r.newEpochState)
}

// isr returns the proposed members in ascending order.
func (r *alterPartition) isr() []partition.BrokerID {
	var ids []partition.BrokerID
	for _, m := range r.req.ISR {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return ids
}

// validate performs the checks that do not depend on the status of the members' brokers.
func (r *alterPartition) validate(t *partition.Table) (*partition.State, partition.Code) {
	s, ok := t.Partition(r.req.ID)
	sender, known := t.Broker(r.req.From)
	switch {
	// In the first three cases the sender has newer metadata than this controller, which must have
	// been deposed. Alternatively the topic was deleted, and the sender will soon find out.
	case registrationOffset(r.req.BrokerEpoch) > t.Offset():
		return nil, partition.NotController
	case !ok:
		return nil, partition.NotController
	case r.req.Epoch > s.Epoch || r.req.PartitionEpoch > s.PartitionEpoch:
		return nil, partition.NotController
	case !known || sender.Epoch != r.req.BrokerEpoch:
		return nil, partition.StaleBroker
	case r.req.Epoch < s.Epoch:
		return nil, partition.FencedEpoch
	case s.Leader != r.req.From:
		return nil, partition.NotLeader
	}
	isr := r.isr()
	if !slices.Contains(isr, s.Leader) || len(slices.Compact(slices.Clone(isr))) != len(isr) {
		return nil, partition.Malformed
	}
	for _, m := range r.req.ISR {
		if !slices.Contains(s.Replicas, m.ID) {
			return nil, partition.Malformed
		}
	}
	if s.Recovering && !r.req.Recovered && len(isr) > 1 {
		return nil, partition.Malformed
	}
	return s, partition.OK
}

// eligibleForISR reports whether m may be in the ISR. Only a current member may be named without
// its broker epoch, which the leader may not have learned yet.
func eligibleForISR(t *partition.Table, s *partition.State, m partition.Member) bool {
	b, ok := t.Broker(m.ID)
	if !ok || b.Fenced || (b.Stopping || b.Full) && !slices.Contains(s.ISR, m.ID) {
		return false // a stopping or full broker may stay in an ISR but not join one
	}
	return b.Epoch == m.Epoch || m.Epoch == partition.UnknownBrokerEpoch && slices.Contains(s.ISR, m.ID)
}
