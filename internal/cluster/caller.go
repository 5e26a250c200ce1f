package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/transport"
)

// A Caller sends stamped requests over a transport; see package identity. Every request of a broker
// or a dialled client goes through one. It is safe for concurrent use.
type Caller struct {
	Logger *slog.Logger

	logged loglimit.ByKey[misdirection]
}

// A misdirection is an address together with the process to which it has led.
type misdirection struct {
	addr    string
	reached identity.Rejection
}

const misdirectionLogInterval = 10 * time.Minute

// Call sends f to addr. If the receiver does not admit it, the error wraps an [*identity.Rejection], and
// so matches [transport.ErrRefused].
func (c *Caller) Call(ctx context.Context, link transport.Node, addr string, stamp *identity.Stamp, f transport.Frame) (transport.Frame, error) {
	if addr == "" { // erased by a recovery from a lost quorum, or not confirmed since a move
		return transport.Frame{}, fmt.Errorf("%w: broker %d has no address", transport.ErrRefused, stamp.To)
	}
	f.Head = stamp.AppendTo(f.Head)
	resp, err := link.Call(ctx, transport.Addr(addr), f)
	if err != nil || resp.Kind != identity.KindRejection {
		return resp, err
	}
	rejection, err := wire.Decode[identity.Rejection](resp.Head)
	if err != nil {
		return transport.Frame{}, err
	}
	c.report(link, addr, rejection)
	if len(resp.Data) == 1 {
		return transport.Frame{Kind: f.Kind, Head: resp.Data[0]}, nil
	}
	return transport.Frame{}, fmt.Errorf("call of %q: %w", addr, &rejection)
}

// report logs a rejection that does not pass by itself, and drops the connections to a wrong process.
func (c *Caller) report(link transport.Node, addr string, r identity.Rejection) {
	if r.Verdict.Misdirected() {
		transport.Redial(link, transport.Addr(addr))
	}
	switch {
	case r.Verdict == identity.WrongCluster:
		c.logOtherCluster(addr, r.Cluster)
	case r.Verdict.Misdirected() && c.shouldLog(addr, r):
		c.Logger.Warn("address leads to another broker", "address", addr,
			"reached_broker", r.Broker, "reached_address", r.Addr, "reached_cluster", r.Cluster.String(),
			"remedy", "if this lasts, check the name's DNS record and the configured addresses")
	case r.Verdict == identity.Duplicate && c.shouldLog(addr, r):
		c.Logger.Warn("another process runs with this broker's directory; waiting until it is fenced", "address", addr, "reached_broker", r.Broker,
			"remedy", "if this broker belongs to a copy of the cluster, stop it, and list every voter of the copy in Config.Voters")
	}
}

// reportOtherCluster is like report, for a metadata response that the client ignores.
func (c *Caller) reportOtherCluster(link transport.Node, addr string, cluster partition.UUID) {
	transport.Redial(link, transport.Addr(addr))
	c.logOtherCluster(addr, cluster)
}

func (c *Caller) logOtherCluster(addr string, cluster partition.UUID) {
	if c.shouldLog(addr, identity.Rejection{Cluster: cluster}) {
		c.Logger.Warn("address leads to another cluster", "address", addr, "reached_cluster", cluster.String(),
			"remedy", "none if the cluster was just restored or replaced; otherwise check the name's DNS record and the configured addresses")
	}
}

func (c *Caller) shouldLog(addr string, r identity.Rejection) bool {
	return c.logged.Allow(misdirection{addr, r}, misdirectionLogInterval)
}
