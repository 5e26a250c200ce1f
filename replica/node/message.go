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
func newMessage(kind Kind, head interface{ Encode(w *wire.Writer) }) Message {
	w := wire.NewWriter(nil)
	head.Encode(w)
	return Message{Kind: kind, Head: w.Bytes()}
}

// Handle serves a message from another broker. It returns promptly once ctx is canceled.
func (n *Node) Handle(ctx context.Context, m Message) (Message, error) {
	if m.Kind == KindFetch {
		return n.handleFetch(ctx, m)
	}
	w := wire.NewWriter(nil)
	var err error
	switch m.Kind {
	case KindPing:
		n.recordAnnouncedSlack(m.Head)
		err = context.Cause(n.ctx) // a stopping broker counts as down, even though its link still works
		w.Int64(n.disk.latency(time.Now()).Milliseconds())
		n.timekeeper.encodePingClock(w)
	case KindRegister:
		err = n.handleRegister(ctx, m.Head, w)
	case KindHeartbeat:
		err = n.handleHeartbeat(ctx, m.Head, w)
	case KindAlterISR:
		err = serveControllerRequest(ctx, n.controllerRunner, m.Head, w, replica.DecodeAlterISR, &replica.AlterISRAnswer{Code: partition.NotController})
	case KindDiscard:
		err = serveControllerRequest(ctx, n.controllerRunner, m.Head, w, replica.DecodeDiscard, &replica.DiscardAnswer{Code: partition.NotController})
	case KindLogEnds:
		err = n.handleLogEnds(m.Head, w)
	default:
		err = ErrUnknownKind
	}
	return Message{Kind: m.Kind, Head: w.Bytes()}, err
}

func (n *Node) handleLogEnds(head []byte, w *wire.Writer) error {
	if poll, isPoll := leadership.DecodePoll(head); isPoll {
		resp := n.answerPoll(poll)
		resp.Encode(w)
		return nil
	}
	req, err := control.DecodeLogEndsRequest(head)
	if err != nil {
		return err
	}
	resp := req.Answer(n.self, n.Epoch(), n.logEnd)
	resp.Encode(w)
	return nil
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
