package broker

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport"
)

// This file applies the rules of package identity to the requests that a broker sends and receives.

// requirementOf returns what a kind of request needs from its sender. A new kind needs no entry.
func requirementOf(kind transport.Kind) identity.Requirement {
	switch kind {
	case transport.Kind(node.KindQuorum):
		return identity.Discovery
	case transport.Kind(node.KindRegister):
		return identity.NoDuplicate
	case transport.Kind(node.KindHeartbeat):
		return identity.UniqueEpoch
	case transport.Kind(node.KindPing), transport.Kind(node.KindLogEnds),
		protocol.Metadata.Kind, protocol.SyncMetadata.Kind, protocol.Ping.Kind, protocol.BrokerStatus.Kind:
		return identity.AnyRun
	}
	if kind < protocol.FirstClientKind {
		return identity.RegisteredRun
	}
	return identity.RegisteredAddr
}

// An incarnation is this process, as the sender and the receiver of requests.
type incarnation struct {
	node   *node.Node
	quorum *quorum.Quorum
	addr   string
	listed map[partition.BrokerID]string // the addresses in Config.Voters
	sender identity.Sender               // without its epoch
}

func newIncarnation(cfg *Config) *incarnation {
	self := partition.Broker{ID: cfg.ID, Addr: cfg.Addr, Directory: cfg.Node.Directory(), Incarnation: cfg.Node.Incarnation()}
	return &incarnation{node: cfg.Node, quorum: cfg.Quorum, addr: cfg.Addr, listed: identity.ListedAddrs(cfg.ListedVoters), sender: identity.SenderOf(self)}
}

// Identity implements [identity.Receiver].
func (i *incarnation) Identity() (partition.UUID, partition.BrokerID, identity.Digest) {
	return i.quorum.Status().Cluster, i.sender.ID, i.sender.Addr
}

// Registration implements [identity.Receiver].
func (i *incarnation) Registration(id partition.BrokerID) (partition.Broker, log.Offset) {
	applied, _ := i.node.Changed()
	b, _ := i.node.Broker(id)
	return b, applied
}

// IsConnectedVoter implements [identity.Receiver].
func (i *incarnation) IsConnectedVoter() bool {
	status := i.quorum.Status()
	return isVoting(status.Role) && status.Leader != partition.NoBroker && i.node.InTouch()
}

// stamp returns the stamp of a request to addr. Only the quorum uses forwarded addresses. Any other is
// one that its broker has registered, or has announced as the quorum's leader.
func (i *incarnation) stamp(to partition.BrokerID, addr string) identity.Stamp {
	s := identity.Stamp{Cluster: i.quorum.Status().Cluster, To: to, From: i.sender}
	s.From.Epoch = i.node.Epoch()
	if to == partition.NoBroker {
		s.AddressQuorumMessage(addr, i.node.Registrations(), i.listed)
	} else {
		s.ToAddr = identity.DigestOf(addr)
	}
	return s
}

// admit checks a request. If its sender may have registered just now, it waits for the metadata.
func (i *incarnation) admit(ctx context.Context, stamp *identity.Stamp, need identity.Requirement) identity.Verdict {
	if verdict := identity.Check(i, stamp, need); verdict != identity.Pending {
		return verdict
	}
	timeout := time.After(identity.RegistrationWait)
	for {
		_, changed := i.node.Changed()
		if verdict := identity.Check(i, stamp, need); verdict != identity.Pending {
			return verdict
		}
		select {
		case <-changed:
		case <-timeout:
			return identity.Pending
		case <-ctx.Done():
			return identity.Pending
		}
	}
}

// rejection returns the response to a request that was not admitted.
func (i *incarnation) rejection(verdict identity.Verdict) transport.Frame {
	r := identity.Rejection{Verdict: verdict, Cluster: i.quorum.Status().Cluster, Broker: i.sender.ID, Addr: i.addr}
	return transport.Frame{Kind: identity.KindRejection, Head: wire.Encode(&r)}
}
