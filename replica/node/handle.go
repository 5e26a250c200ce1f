package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/local"
	"github.com/samsalog/samsa/replica/roles"
	"github.com/samsalog/samsa/transport/wire"
)

// Handle serves a message from another broker. It returns promptly once ctx is canceled.
func (n *Node) Handle(ctx context.Context, m Message) (Message, error) {
	if m.Kind == KindFetch {
		return n.handleFetch(ctx, m)
	}
	w := wire.NewWriter(nil)
	var err error
	switch m.Kind {
	case KindPing:
		err = context.Cause(n.ctx) // a stopping broker counts as down, even though its link still works
		w.Int64(n.disk.latency(time.Now()).Milliseconds())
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

func (d *controllerRunner) handleRegister(ctx context.Context, head []byte, w *wire.Writer) error {
	req, err := control.DecodeRegisterRequest(head)
	if err != nil {
		return err
	}
	d.lastRegistration.Store(req.Broker.ID, time.Now())
	resp := submitAndWait(ctx, d, control.RegisterResponse{Code: partition.NotController}, req)
	resp.Encode(w)
	return nil
}

func (d *controllerRunner) handleHeartbeat(ctx context.Context, head []byte, w *wire.Writer) error {
	req, err := control.DecodeHeartbeatRequest(head)
	if err != nil {
		return err
	}
	resp := submitAndWait(ctx, d, control.HeartbeatResponse{Code: partition.NotController}, req)
	if resp.Code == partition.OK && !resp.Fenced {
		d.holdHeartbeat(ctx, req)
	}
	resp.Encode(w)
	return nil
}

// serveControllerRequest decodes a request, passes it to the local controller and encodes the
// response. The initial value of resp is sent if the controller does not respond.
func serveControllerRequest[Q, A any, P interface {
	*A
	Encode(w *wire.Writer)
}](ctx context.Context, d *controllerRunner, head []byte, w *wire.Writer, decode func([]byte) (Q, error), resp P) error {
	req, err := decode(head)
	if err != nil {
		return err
	}
	*resp = submitAndWait(ctx, d, *resp, req)
	resp.Encode(w)
	return nil
}

// HandleCreateTopic creates a topic with the given ID. It returns NotController if this broker does
// not run the controller.
func (d *controllerRunner) HandleCreateTopic(ctx context.Context, req partition.CreateTopicRequest, id partition.UUID) partition.CreateTopicResponse {
	resp := submitAndWait(ctx, d, partition.CreateTopicResponse{Code: partition.NotController}, control.CreateTopic{Config: req.Config, Topic: id})
	if resp.Code == partition.NotController {
		resp.Controller = d.quorum.Status().Leader
	}
	return resp
}

func (n *Node) handleLogEnds(head []byte, w *wire.Writer) error {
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
	var c *local.Copy
	if r := n.replicas[id]; r != nil {
		c = &r.Copy
	}
	return roles.LogEnd(n.dir, c, id, t.Config.Durability)
}
