package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/leadership"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/replica/internal/roles"
)

// A Kind is the type of a message between brokers.
type Kind uint8

// The kinds of messages that brokers send one another.
const (
	KindPing Kind = iota + 1
	KindFetch
	KindRegister
	KindHeartbeat
	KindAlterISR
	KindLogEnds
	KindQuorum
	KindDiscard
)

// A Message is a request to another broker, or its response. It must not be modified once it has
// been sent or returned.
type Message struct {
	Kind Kind
	Head []byte
	Data [][]byte

	To partition.BrokerID // the broker for which a request is meant
}

// Peers sends requests to other brokers by address. It must be safe for concurrent use.
type Peers interface {
	idle.Link
	idle.SilenceDetector
	Call(ctx context.Context, addr string, m Message) (Message, error)
	// Direct reports whether a call to addr is only a function call within this process. The node
	// may then bypass Call.
	Direct(addr string) bool
}

// newMessage returns a message with an encoded head and no data.
func newMessage(kind Kind, head wire.Message) Message {
	return Message{Kind: kind, Head: wire.Encode(head)}
}

// Handle serves a message from another broker. It returns promptly once ctx is canceled.
func (n *Node) Handle(ctx context.Context, m Message) (Message, error) {
	if m.Kind == KindFetch {
		return n.handleFetch(ctx, m)
	}
	resp, err := n.respond(ctx, m)
	if err != nil {
		return Message{Kind: m.Kind}, err
	}
	return newMessage(m.Kind, resp), nil
}

// respond serves a message that is not a fetch.
func (n *Node) respond(ctx context.Context, m Message) (wire.Message, error) {
	switch m.Kind {
	case KindPing:
		n.recordAnnouncedSlack(m.Head)
		now := time.Now()
		resp := &pingResponse{diskLatencyMs: n.disk.latency(now).Milliseconds(), hasClock: true, clockMs: n.timekeeper.clock.Machine(now).UnixMilli()}
		return resp, context.Cause(n.ctx) // a stopping broker counts as down, even though its link still works
	case KindRegister:
		return n.handleRegister(ctx, m.Head)
	case KindHeartbeat:
		return n.handleHeartbeat(ctx, m.Head)
	case KindAlterISR:
		return serveControllerRequest[replica.AlterISR](ctx, n.controllerRunner, m.Head, replica.AlterISRAnswer{Code: partition.NotController})
	case KindDiscard:
		return serveControllerRequest[replica.Discard](ctx, n.controllerRunner, m.Head, replica.DiscardAnswer{Code: partition.NotController})
	case KindLogEnds:
		return n.handleLogEnds(m.Head)
	default:
		return nil, ErrUnknownKind
	}
}

// A pingResponse is the response to a message of KindPing.
type pingResponse struct {
	diskLatencyMs int64
	hasClock      bool
	clockMs       int64 // the machine's Unix time
}

// Layout implements [wire.Message].
func (m *pingResponse) Layout(c *wire.Codec) {
	c.Int64(&m.diskLatencyMs)
	c.FieldWith(1, &m.hasClock, func() { c.Int64(&m.clockMs) })
}

func (n *Node) handleLogEnds(head []byte) (wire.Message, error) {
	if poll, err := wire.Decode[leadership.Poll](head); err == nil {
		return new(n.answerPoll(poll)), nil
	}
	req, err := wire.Decode[control.LogEndsRequest](head)
	if err != nil {
		return nil, err
	}
	return new(req.Answer(n.self, n.Epoch(), n.logEnd)), nil
}

// logEnd reports how complete the local replica of a partition is, for use in leader elections.
func (n *Node) logEnd(id partition.ID) (control.LogEnd, bool) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	t, _ := n.table.TopicByID(id.Topic)
	var c *local.Replica
	if r := n.replicas[id]; r != nil {
		c = &r.Replica
	}
	return roles.LogEnd(n.dir, c, id, t.Config.Durability)
}

// callController sends a request to the controller, which may be this broker.
func (c *sharedNodeState) callController(ctx context.Context, m Message) (Message, error) {
	st := c.quorum.Status()
	switch st.Leader {
	case partition.NoBroker:
		return Message{}, errNoKnownController
	case c.self:
		return c.handleLocalMessage(ctx, m)
	}
	m.To = st.Leader
	got, err := c.peers.Call(ctx, st.LeaderAddr, m)
	if errors.Is(err, ErrUnreachable) {
		c.quorum.Gone(st.Leader) // the voters need not wait for a timeout
	}
	return got, err
}

// callBroker sends a request to a broker, at the address that the metadata lists for it.
func (c *sharedNodeState) callBroker(ctx context.Context, to partition.BrokerID, m Message) (Message, error) {
	if to == c.self {
		return c.handleLocalMessage(ctx, m)
	}
	b, ok := c.Broker(to)
	if !ok {
		return Message{}, fmt.Errorf("broker %d is not registered", to)
	}
	m.To = to
	return c.peers.Call(ctx, b.Addr, m)
}

// ping checks whether a broker responds within the timeout.
func (c *sharedNodeState) ping(ctx context.Context, to partition.BrokerID, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := c.callBroker(ctx, to, Message{Kind: KindPing})
	return err
}
