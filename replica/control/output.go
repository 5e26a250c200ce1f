package control

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An Output lists the actions that the host must perform. It may perform them in any order, because
// all responses are based on applied state.
type Output struct {
	// Propose is one entry to propose to the quorum. No other entry follows until Applied or
	// Dropped has reported its outcome, or this controller has resigned.
	Propose []partition.Record
	Term    log.Epoch // the only term in which Propose may be proposed

	// Replies are the responses to send. A reply may be discarded if its caller has gone.
	Replies []Reply

	// Ask lists the log end requests to send to brokers. Responses are delivered as [LogEnds]. The
	// controller repeats a request that gets no response.
	Ask []LogEndsRequest

	// Events are to be reported to operators.
	Events []Event

	// Probe lists the brokers to check for liveness, because one of them may have died together
	// with the previous controller.
	Probe []partition.Broker
}

// A Reply is the response to one [IncomingRequest]. If the response has a Controller field, the
// host fills it in.
type Reply struct {
	To    func(any) // the request's Answer callback
	Value any
}

// An Event is a decision of the controller that operators should be able to find in a log. It is
// reported once the decision has been applied.
type Event struct {
	Kind      EventKind
	Broker    partition.BrokerID
	Epoch     partition.BrokerEpoch
	Partition partition.ID // set for the kinds that concern one partition
	Level     int32        // set for LevelRaised
}

// An EventKind is the type of an [Event].
type EventKind uint8

// The kinds of controller decisions that are reported to operators.
const (
	// FencedSilent means that a broker was fenced because its session timed out.
	FencedSilent EventKind = iota + 1
	// FencedBroken means that a broker was fenced because its connection broke and a probe was
	// refused.
	FencedBroken
	// FencedItself means that a broker was fenced at its own request.
	FencedItself
	// Unfenced means that a broker has caught up with the metadata and may lead partitions.
	Unfenced
	// Stopping means that a broker has begun a controlled shutdown, and its leaderships move to
	// other brokers.
	Stopping
	// FencedStopped means that a controlled shutdown is complete and the broker may exit.
	FencedStopped
	// DiskFull means that a broker's disk has no space for records, and its leaderships move to
	// other brokers.
	DiskFull
	// DiskSpaceAvailable means that a broker's disk is no longer full.
	DiskSpaceAvailable
	// Removed means that an operator has unregistered a broker that is permanently gone.
	Removed
	// BalancedElection means that all replicas of a partition had left its ISR and ELR, and unclean
	// recovery elected the most complete one. Unless the topic is Synced, records that all of them
	// lost in a power failure are gone.
	BalancedElection
	// UncleanElection means that an operator forced the election of Broker, whose replica may be
	// incomplete. Records that only other replicas held are lost.
	UncleanElection
	// LeaderChanged means that Broker has become the partition's leader.
	LeaderChanged
	// PartitionOffline means that the partition has lost its leader and no other replica was
	// elected.
	PartitionOffline
	// ISRShrunk means that replicas have left the ISR.
	ISRShrunk
	// ISRExpanded means that replicas have joined the ISR.
	ISRExpanded
	// ReassignBegun means that a reassignment of the partition has started.
	ReassignBegun
	// ReassignEnded means that the reassignment has completed or was cancelled.
	ReassignEnded
	// ReplicaDiscarded means that Broker's replica of the partition must be rebuilt and is in
	// neither ISR nor ELR.
	ReplicaDiscarded
	// LevelRaised means that the metadata level has risen, so records of the new level may be
	// written. Releases that do not support the level can no longer join.
	LevelRaised
	// ReplicaIncomplete means that Broker's log ends below a committed offset, so the replica has
	// left the ELR. Its directory was probably restored from an old backup.
	ReplicaIncomplete
	// SurvivorElection means that Broker had the most complete of at least two intact logs after a power
	// failure, and was elected although another replica is absent or damaged.
	SurvivorElection
	// LeaderCutOff means that Broker was replaced as the partition's leader, because too few replicas could
	// fetch from it.
	LeaderCutOff
)

// eventNames holds the human-readable name of each kind.
var eventNames = map[EventKind]string{
	FencedSilent:       "fenced: silent",
	FencedBroken:       "fenced: link broken",
	FencedItself:       "fenced: at its own request",
	Unfenced:           "unfenced",
	Stopping:           "stopping",
	FencedStopped:      "fenced: stopped",
	DiskFull:           "disk full",
	DiskSpaceAvailable: "disk has space again",
	Removed:            "removed",
	BalancedElection:   "balanced election",
	UncleanElection:    "unclean election",
	LeaderChanged:      "leader changed",
	PartitionOffline:   "partition offline",
	ISRShrunk:          "ISR shrunk",
	ISRExpanded:        "ISR expanded",
	ReassignBegun:      "reassignment begun",
	ReassignEnded:      "reassignment ended",
	ReplicaDiscarded:   "copy discarded",
	LevelRaised:        "metadata level raised",

	ReplicaIncomplete: "replica lacks committed records and may not lead",
	SurvivorElection:  "election among surviving replicas",
	LeaderCutOff:      "leader replaced; its followers cannot fetch from it",
}

// String returns a human-readable name for the kind.
func (k EventKind) String() string { return eventNames[k] }

// A Host performs the actions of an [Output]. Its methods are called after the lock that guards the
// controller has been released.
type Host interface {
	// Propose proposes an entry in the given term only, because another controller may have made
	// other decisions before a later term. If the entry will certainly never be applied, the host
	// must deliver [Dropped].
	Propose(term log.Epoch, entry []byte)
	// AskLogEnds sends the request to its broker. The response is delivered as [LogEnds].
	AskLogEnds(req LogEndsRequest)
	// Probe checks whether a broker is still running. If it certainly is not, the host delivers
	// [LinkBroken].
	Probe(b partition.Broker)
	// Report makes an event visible to operators.
	Report(e Event)
}

// Execute sends the replies and has h perform the other actions of the output.
func (o *Output) Execute(h Host) {
	if len(o.Propose) > 0 {
		h.Propose(o.Term, partition.EncodeRecords(o.Propose))
	}
	for _, r := range o.Replies {
		r.To(r.Value)
	}
	for _, a := range o.Ask {
		h.AskLogEnds(a)
	}
	for _, e := range o.Events {
		h.Report(e)
	}
	for _, b := range o.Probe {
		h.Probe(b)
	}
}
