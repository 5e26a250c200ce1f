package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport"
)

// A Network is a broker's connection to its transport. A standalone broker never calls
// [Network.Join], and all its outgoing calls fail.
type Network struct {
	link        transport.Node // nil until Join
	caller      cluster.Caller
	self        *incarnation   // stamps the requests; set by Server.Join
	undisturbed idle.Condition // nil unless link is an idle.Link
	onClosed    func(error)
	adminSocket socketSlot
}

// NewNetwork returns a Network that has not joined a transport yet. onClosed is called with the
// error of each call that fails because the broker's own transport node is closed.
func NewNetwork(onClosed func(error)) *Network { return &Network{onClosed: onClosed} }

// Join attaches the broker to a transport. It must not run concurrently with other methods.
func (n *Network) Join(t transport.Transport, addr string, h transport.Handler) (err error) {
	n.link, err = t.Join(transport.Addr(addr), h)
	n.undisturbed = idle.ConditionOf(n.link)
	return err
}

var (
	_ idle.Link = nodePeers{}
	_ idle.Link = quorumPeers{}
)

// Undisturbed implements [idle.Link] for all calls of the broker and its client. Without an in-process
// network it always holds, because only the calls to this broker itself can then be parked.
func (n *Network) Undisturbed() context.Context {
	if n.undisturbed == nil {
		return idle.Always()
	}
	return n.undisturbed()
}

// SilenceLimit implements [idle.SilenceDetector]. It returns zero unless the transport pings its peers.
func (n *Network) SilenceLimit() time.Duration { return idle.SilenceLimitOf(n.link) }

// Close detaches the broker from its transport and its admin socket. It may be called more than once.
func (n *Network) Close() {
	if n.link != nil {
		_ = n.link.Close()
	}
	n.adminSocket.close()
}

// NodePeers returns the adapter through which the replica node calls other brokers.
func (n *Network) NodePeers() node.Peers { return nodePeers{n} }

// QuorumPeers returns the adapter through which the quorum calls other brokers.
func (n *Network) QuorumPeers() quorum.Peers { return quorumPeers{n} }

// certificateValidity returns the validity period of the broker's certificate chain, or zero times
// if the transport reports none.
func (n *Network) certificateValidity() (notBefore, notAfter time.Time) {
	if r, ok := n.link.(transport.CertificateReporter); ok {
		return r.CertificateValidity()
	}
	return time.Time{}, time.Time{}
}

// forbidParkingUnlessLinked precedes each call through the transport, in either direction. A wrapper of
// an in-process network passes the context on, but may have faults that the network does not know.
func (n *Network) forbidParkingUnlessLinked(ctx context.Context) {
	if n.undisturbed == nil {
		idle.PollOf(ctx).Resume()
	}
}

// call sends f to a broker at addr. The receiver of a quorum message has no ID.
func (n *Network) call(ctx context.Context, to partition.BrokerID, addr string, f transport.Frame) (transport.Frame, error) {
	if n.link == nil {
		return transport.Frame{}, fmt.Errorf("%w: this broker has no transport", transport.ErrRefused)
	}
	var stamp identity.Stamp
	if n.self != nil {
		stamp = n.self.stamp(to, addr)
	}
	n.forbidParkingUnlessLinked(ctx)
	resp, err := n.caller.Call(ctx, n.link, addr, &stamp, f)
	if errors.Is(err, transport.ErrClosed) {
		n.onClosed(err)
	}
	return resp, err
}

type nodePeers struct{ *Network }

// Call implements [node.Peers]. The error matches [node.ErrUnreachable] if the other broker is
// down. If the transport cannot distinguish that from a busy broker, any call that it has refused
// counts. A response from a wrong process, or a withheld address, says nothing about the broker.
func (p nodePeers) Call(ctx context.Context, addr string, m node.Message) (node.Message, error) {
	f, err := p.call(ctx, m.To, addr, transport.Frame{Kind: transport.Kind(m.Kind), Head: m.Head, Data: m.Data, Bulk: m.Kind == node.KindFetch})
	errDown := transport.ErrRefused
	if p.link != nil && transport.ReportsGone(p.link) {
		errDown = transport.ErrGone
	}
	if _, rejected := errors.AsType[*identity.Rejection](err); errors.Is(err, errDown) && !rejected && addr != "" {
		err = fmt.Errorf("%w: %w", node.ErrUnreachable, err)
	}
	return node.Message{Kind: m.Kind, Head: f.Head, Data: f.Data}, err
}

// Direct implements [node.Peers].
func (p nodePeers) Direct(addr string) bool {
	return p.link != nil && transport.Direct(p.link, transport.Addr(addr))
}

type quorumPeers struct{ *Network }

// Undisturbed implements [idle.Link]. A voter never calls itself.
func (p quorumPeers) Undisturbed() context.Context {
	if p.undisturbed == nil {
		return nil
	}
	return p.undisturbed()
}

// Call implements [quorum.Peers].
func (p quorumPeers) Call(ctx context.Context, addr string, msg []byte) ([]byte, error) {
	f, err := p.call(ctx, partition.NoBroker, addr, transport.Frame{Kind: transport.Kind(node.KindQuorum), Head: msg})
	return f.Head, err
}
