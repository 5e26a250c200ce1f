package control

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An Input is an event that is passed to [Controller.Step]. Only this package implements it.
type Input interface{ input() }

// Inputs from the quorum and the clock.
type (
	// Lead reports that this voter leads the quorum and has applied an entry of its own term. All
	// broker sessions restart, because earlier heartbeats went to another controller.
	Lead struct {
		Self partition.BrokerID
		Term log.Epoch
	}

	// Resign reports that this voter no longer leads the quorum. All pending requests fail with
	// NotController.
	Resign struct{}

	// Applied reports that the entry at Offset has been applied to the table. It follows every
	// entry that has records, including those that this controller did not propose.
	Applied struct {
		Offset  log.Offset
		Changes partition.Changes
	}

	// Dropped reports that the proposal made in Term will certainly never be applied. A proposal
	// whose outcome is unknown is not dropped; it ends with Applied or Resign. The input is ignored
	// in a later term, where a different proposal may be in flight.
	Dropped struct{ Term log.Epoch }

	// Tick makes the controller check its timeouts.
	Tick struct{}
)

// Inputs from brokers, clients and operators.
type (
	// IncomingRequest delivers a request, which gets exactly one [Reply]. The requests and their
	// responses are:
	//
	//	RegisterRequest                RegisterResponse
	//	HeartbeatRequest               HeartbeatResponse
	//	replica.AlterISR               replica.AlterISRAnswer
	//	replica.Discard                replica.DiscardAnswer
	//	CreateTopic                    partition.CreateTopicResponse
	//	partition.DeleteTopicRequest   partition.ChangeResponse
	//
	// All other admin requests also get a partition.ChangeResponse. The response to a reassignment
	// is sent when the reassignment has begun, not when it completes.
	IncomingRequest struct {
		Request any
		Answer  func(any) // receives the response; must not block
	}

	// LinkBroken reports that the connection to a broker broke and a probe was refused. Fencing is
	// always safe, so the broker is fenced at once.
	LinkBroken struct {
		Broker partition.BrokerID
		Epoch  partition.BrokerEpoch
	}

	// LogEnds delivers the response to a request in [Output.Ask].
	LogEnds struct{ LogEndsResponse }
)

// CreateTopic is the request to create a topic.
type CreateTopic struct {
	Config partition.TopicConfig
	Topic  partition.UUID // the new topic's ID, which the host generates at random

	KafkaConfigs  string // see [partition.Topic]
	ChooseKeyHash bool   // see [partition.CreateTopicRequest]
}

func (Lead) input()            {}
func (Resign) input()          {}
func (Applied) input()         {}
func (Dropped) input()         {}
func (Tick) input()            {}
func (IncomingRequest) input() {}
func (LinkBroken) input()      {}
func (LogEnds) input()         {}
