package identity

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A Requirement says what a kind of request needs from its sender. The zero value is the strictest.
type Requirement uint8

const (
	// RegisteredRun is for messages between brokers, such as the fetches that acknowledge records.
	RegisteredRun Requirement = iota
	// RegisteredAddr is for the requests of clients, including a broker's own.
	RegisteredAddr
	// UniqueEpoch is for heartbeats. The controller validates their epochs itself, and tells a
	// superseded process to stop. So only the registered epoch of another incarnation is rejected.
	UniqueEpoch
	// AnyRun is for requests that change nothing, and that diagnose a cluster without a controller.
	AnyRun
	// NoDuplicate is for registrations, to which only rule A4 applies.
	NoDuplicate
	// Discovery is for the quorum's messages. It is like NoDuplicate, but the quorum also gets those
	// that are meant for another broker or cluster, because it detects other clusters by them.
	Discovery
)

// A Verdict is the result of [Check]. The values are part of the wire format.
type Verdict uint8

// The verdicts. All but Admitted reject a request, except as [Requirement.Handles] says.
const (
	Admitted     Verdict = iota
	WrongCluster         // rule A1
	WrongBroker          // rule A1
	WrongAddr            // rule A1: the receiver may be a copy of the intended one, or its original
	NoCluster            // the receiver has not joined a cluster yet
	Unregistered         // rule A2
	Pending              // rule A2, but the receiver's metadata may be late
	Duplicate            // rule A4
)

// RegistrationWait is how long a receiver waits for its metadata while the verdict is Pending. It is
// below the timeout of a call between brokers.
const RegistrationWait = 500 * time.Millisecond

// Misdirected reports whether the address has led to another process than the intended one.
func (v Verdict) Misdirected() bool { return v == WrongCluster || v == WrongBroker || v == WrongAddr }

// Handles reports whether a request with this requirement goes to its handler.
func (r Requirement) Handles(v Verdict) bool {
	return v == Admitted || (r == Discovery && (v == WrongCluster || v == WrongBroker))
}

// A Receiver is the broker at which a request has arrived.
type Receiver interface {
	// Identity returns its cluster, which is zero until it has joined one, its ID and its address.
	Identity() (partition.UUID, partition.BrokerID, Digest)
	// Registration returns a broker's entry in its metadata, or the zero value. It also returns a
	// metadata offset that the entry is at least as new as.
	Registration(partition.BrokerID) (partition.Broker, log.Offset)
	// IsConnectedVoter reports whether it has a vote, knows the controller, and holds its lease.
	IsConnectedVoter() bool
}

// Check applies rules A1, A2 and A4 to a request.
func Check(r Receiver, s *Stamp, need Requirement) Verdict {
	if v := checkReceiver(r, s, need); v != Admitted {
		return v
	}
	if s.From.ID == partition.NoBroker || need == AnyRun {
		return Admitted
	}
	return checkSender(r, s.From, need)
}

func checkReceiver(r Receiver, s *Stamp, need Requirement) Verdict {
	cluster, id, addr := r.Identity()
	namesCluster := s.Cluster != partition.UUID{}
	hasCluster := cluster != partition.UUID{}
	switch {
	case namesCluster && hasCluster && s.Cluster != cluster:
		if need == Discovery && s.ToAddr != 0 && s.ToAddr != addr {
			return WrongAddr // the quorum would handle WrongCluster, and an invitation can stop a founder
		}
		return WrongCluster
	case s.ToAddr != 0 && s.ToAddr != addr && s.To != id && need != Discovery:
		return WrongBroker
	case s.ToAddr != 0 && s.ToAddr != addr:
		return WrongAddr
	case s.To != partition.NoBroker && s.To != id:
		return WrongBroker
	case namesCluster && !hasCluster && need != AnyRun && need != Discovery:
		return NoCluster
	}
	return Admitted
}

func checkSender(r Receiver, from Sender, need Requirement) Verdict {
	registered, applied := r.Registration(from.ID)
	if registered.Incarnation == from.Incarnation {
		return Admitted
	}
	sameAddr := DigestOf(registered.Addr) == from.Addr
	switch need {
	case RegisteredRun:
	case RegisteredAddr:
		if sameAddr {
			return Admitted
		}
	case UniqueEpoch:
		if from.Epoch != registered.Epoch {
			return Admitted
		}
	default:
		isCopy := directoryDigest(registered.Directory) == from.Directory && registered.Addr != "" && !sameAddr
		if isCopy && !registered.Fenced && r.IsConnectedVoter() {
			return Duplicate
		}
		return Admitted
	}
	if from.Epoch == 0 || log.Offset(from.Epoch) > applied {
		return Pending
	}
	return Unregistered
}

// CheckFetch applies rule A3 to a fetch in the given broker epoch. It returns Admitted, Unregistered
// or Pending. registered and applied are as in [Receiver].
func CheckFetch(epoch partition.BrokerEpoch, registered partition.Broker, applied log.Offset) Verdict {
	switch {
	case epoch == registered.Epoch:
		return Admitted
	case log.Offset(epoch) > applied:
		return Pending
	}
	return Unregistered
}
