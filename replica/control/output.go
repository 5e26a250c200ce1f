package control

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// An Output is what the shell must do now. Its fields may be carried out in any
// order, for all answers are about applied state.
type Output struct {
	// Propose is one entry for the quorum. No other comes before it has been
	// answered by Applied or Dropped, or this controller has resigned.
	Propose []partition.Record
	Term    log.Epoch // in which Propose holds

	// Replies answer requests. If the caller of a request has gone, its reply may be thrown
	// away.
	Replies []Reply

	// Ask these brokers how far their logs go. An answer comes as [LogEnds]; one that
	// does not come is asked for again.
	Ask []LogEndsRequest

	// Events are for the operator's eyes.
	Events []Event

	// Probe these brokers. One of them may have died together with the controller before.
	Probe []partition.Broker
}

// A Reply is the answer to one request; see [Asked]. The Controller in it is left for the shell to
// fill in.
type Reply struct {
	To    func(any) // the Answer of the request
	Value any
}

// An Event is something that the controller has decided and an operator should
// be able to find in a log. It is told when the decision has been applied.
type Event struct {
	Kind      EventKind
	Broker    partition.BrokerID
	Epoch     partition.BrokerEpoch
	Partition partition.ID // of the kinds from BalancedElection on
	Level     int32        // of LevelRaised
}

// An EventKind says what happened.
type EventKind uint8

// The kinds of events.
const (
	// FencedSilent: a broker was silent for the whole session.
	FencedSilent EventKind = iota + 1
	// FencedBroken: a broker's link broke and a probe was refused.
	FencedBroken
	// FencedItself: a broker asked to be fenced.
	FencedItself
	// Unfenced: a broker has caught up with the metadata and may lead.
	Unfenced
	// Stopping: a broker wants to stop, and what it leads goes to others.
	Stopping
	// FencedStopped: that is done, and the broker may go.
	FencedStopped
	// Filled: a broker's disk has no room for records, and what it leads goes to others.
	Filled
	// Roomy: it has room again.
	Roomy
	// Removed: an operator had a broker forgotten that is gone for good.
	Removed
	// BalancedElection: all replicas of a partition had left its ISR and ELR, and the
	// most complete of them was elected. Unless the topic is Synced, records that a
	// power cut took from all of them are gone.
	BalancedElection
	// UncleanElection: an operator had Broker elected, and its copy may be incomplete. Records
	// that only other replicas held are lost.
	UncleanElection
	// LeaderChanged: Broker leads the partition now.
	LeaderChanged
	// PartitionOffline: the partition has lost its leader, and there is no other.
	PartitionOffline
	// ISRShrunk: replicas have left the ISR.
	ISRShrunk
	// ISRExpanded: replicas have joined the ISR.
	ISRExpanded
	// ReassignBegun: the partition is on its way to other replicas.
	ReassignBegun
	// ReassignEnded: the partition has arrived, or gone back.
	ReassignEnded
	// CopyDiscarded: Broker's copy of the partition must be rebuilt, and no longer counts.
	CopyDiscarded
	// LevelRaised: all brokers read a newer level of the metadata, and its records are written
	// from now on. Releases that do not read it cannot join any more.
	LevelRaised
	// ReplicaIncomplete: Broker's log ends below an offset that was committed, so it has left the
	// ELR. Its directory is probably an old copy.
	ReplicaIncomplete
)

// eventNames are for people.
var eventNames = map[EventKind]string{
	FencedSilent:     "fenced: silent",
	FencedBroken:     "fenced: link broken",
	FencedItself:     "fenced: at its own request",
	Unfenced:         "unfenced",
	Stopping:         "stopping",
	FencedStopped:    "fenced: stopped",
	Filled:           "disk full",
	Roomy:            "disk has space again",
	Removed:          "removed",
	BalancedElection: "balanced election",
	UncleanElection:  "unclean election",
	LeaderChanged:    "leader changed",
	PartitionOffline: "partition offline",
	ISRShrunk:        "ISR shrunk",
	ISRExpanded:      "ISR expanded",
	ReassignBegun:    "reassignment begun",
	ReassignEnded:    "reassignment ended",
	CopyDiscarded:    "copy discarded",
	LevelRaised:      "metadata level raised",

	ReplicaIncomplete: "replica lacks committed records and may not lead",
}

func (k EventKind) String() string { return eventNames[k] }
