package replicatest

import (
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/local"
)

// orphanAge replaces [txn.UnjoinedCheckInterval] and [txn.OrphanCheckInterval]. It is shorter than many transactions, so that
// leaders also ask about those that are in good order.
const orphanAge = 200 * time.Millisecond

// callCoordinator sends a request to the coordinator that this process's metadata names.
func (p *brokerProcess) callCoordinator(name string, message any, done func(response any)) {
	leader := partition.NoBroker
	if st, ok := p.metadata.Partition(p.w.transactions.coordinatorID); ok {
		leader = st.Leader
	}
	p.w.callCoordinator(p.broker, leader, name, message, done)
}

// joinAndProduce asks the coordinator for the serial of a batch's transaction, and then tries the
// append again (rule T3). Now and then the response is late.
func (c *simReplica) joinAndProduce(req partition.ProduceRequest, batch log.Batch, respond func(partition.ProduceResponse)) {
	w, asked := c.p.w, c.now()
	c.p.callCoordinator(req.Transaction, txn.JoinRequest{
		Name: req.Transaction, Producer: txn.Identity{ID: batch.ProducerID(), Epoch: batch.ProducerEpoch()},
		Add: req.Join, Participants: []txn.Participant{{Partition: c.ID}},
	}, func(response any) {
		resp, ok := response.(txn.JoinResponse)
		switch {
		case !ok || resp.Code.Retriable():
			respond(partition.ProduceResponse{Code: partition.TransactionCompleting})
		case resp.Code != partition.OK:
			respond(partition.ProduceResponse{Code: resp.Code})
		default:
			delay, _ := w.transactions.lateness()
			w.schedule(delay, c.p.broker, needsResponsiveDisk, "append", func() {
				c.model.noteJoin(batch.ProducerID(), resp.Serial)
				c.produce(req, batch, local.Producer{Join: local.Join{Serial: resp.Serial, Asked: asked}}, respond)
			})
		}
	})
}

// writeMarker appends a coordinator's marker to a partition that this process leads.
func (p *brokerProcess) writeMarker(m txn.MarkRequest, respond func(partition.Code)) {
	if m.Participant.Partition == p.w.transactions.unconfirmedMarkers && !m.UntilReadable {
		respond(partition.NotLeader)
		return
	}
	req := partition.ProduceRequest{ID: m.Participant.Partition, Epoch: m.Epoch, Acks: partition.AcksAll, TimeoutMs: 500}
	batch := m.Marker.Batch(p.w.clock().UnixMilli())
	p.admitBatch(req, batch, respond, func(c *simReplica) {
		c.produce(req, batch, local.Producer{EndsEpoch: m.EndsEpoch, UntilReadable: m.UntilReadable}, func(r partition.ProduceResponse) { respond(r.Code) })
	})
}

// checkForOrphans asks the coordinator about the leader's old open transactions, and aborts those
// for which no marker is owed (rules T9 and T13).
func (c *simReplica) checkForOrphans() {
	role := c.Role()
	if !role.Leads {
		return
	}
	for _, open := range c.OverdueTransactions(c.now().Add(txn.UnjoinedCheckInterval - orphanAge)) {
		c.p.callCoordinator("", c.OrphanRequest(c.now(), open), func(response any) {
			if response == (txn.ResolveResponse{}) {
				c.p.w.schedule(0, c.p.broker, needsResponsiveDisk, "orphan", func() {
					replicaCallbacks{c}.RunAsOwner(func(now time.Time) { c.AbortOrphan(now, role, open) })
				})
			}
		})
	}
}

// OrphanAborted makes a broker log a lost marker, so a deferred Join does not justify it. The exception is a partition
// that has had an unclean election, because its leader cannot know whether that has lost records.
func (h replicaCallbacks) OrphanAborted(t log.ProducerTransaction) {
	h.c.p.w.checker.onOrphanAborted(h.c.model.partition, t, h.c.State.LossyEpoch > 0)
}

func (h replicaCallbacks) UnjoinedAborted(t log.ProducerTransaction) {
	h.c.p.w.checker.onOrphanAborted(h.c.model.partition, t, true)
}
