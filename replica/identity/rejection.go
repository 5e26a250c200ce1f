package identity

import (
	"fmt"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// KindRejection is the kind of a response whose head is a [Rejection]. Only a stamped request gets one.
// If the request was handled all the same, the frame's only Data is the head of its response.
const KindRejection transport.Kind = 255

// A Rejection tells the sender of a request whom it has reached, and why that broker has not admitted
// the request. As an error, it matches [transport.ErrRefused].
type Rejection struct {
	Verdict Verdict
	Cluster partition.UUID
	Broker  partition.BrokerID
	Addr    string
}

// Layout implements [wire.Message].
func (r *Rejection) Layout(c *wire.Codec) {
	c.Uint8(&r.Verdict)
	c.ID(&r.Cluster)
	c.Int32(&r.Broker)
	c.String(&r.Addr, wire.NoLimit)
}

func (r *Rejection) Error() string {
	switch r.Verdict {
	case WrongCluster:
		return fmt.Sprintf("the address leads to broker %d of another cluster, %s, at %q", r.Broker, r.Cluster, r.Addr)
	case WrongBroker, WrongAddr:
		return fmt.Sprintf("the address leads to another process: broker %d at %q", r.Broker, r.Addr)
	case NoCluster:
		return fmt.Sprintf("broker %d has not joined a cluster yet", r.Broker)
	case Duplicate:
		return fmt.Sprintf("broker %d knows a running broker with the sender's ID and directory at another address", r.Broker)
	default:
		return fmt.Sprintf("broker %d has no registration of the sender's process", r.Broker)
	}
}

func (r *Rejection) Unwrap() error { return transport.ErrRefused }
