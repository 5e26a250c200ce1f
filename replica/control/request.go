package control

import (
	"fmt"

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
