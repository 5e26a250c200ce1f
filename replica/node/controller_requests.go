package node

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/quorum"
	"github.com/samsalog/samsa/transport/wire"
)

func (d *controllerRunner) handleRegister(ctx context.Context, head []byte, w *wire.Writer) error {
	req, err := control.DecodeRegisterRequest(head)
	if err != nil {
		return err
	}
	d.lastRegistrationTimes.Store(req.Broker.ID, time.Now())
	resp := callLocalController(ctx, d, control.RegisterResponse{Code: partition.NotController}, req)
	resp.Encode(w)
	return nil
}

func (d *controllerRunner) handleHeartbeat(ctx context.Context, head []byte, w *wire.Writer) error {
	req, err := control.DecodeHeartbeatRequest(head)
	if err != nil {
		return err
	}
	resp := callLocalController(ctx, d, control.HeartbeatResponse{Code: partition.NotController}, req)
	if resp.Code == partition.OK && !resp.Fenced {
		d.delayHeartbeatResponse(ctx, req)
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
	*resp = callLocalController(ctx, d, *resp, req)
	resp.Encode(w)
	return nil
}

// HandleCreateTopic creates a topic with the given ID. It returns NotController if this broker does
// not run the controller.
func (d *controllerRunner) HandleCreateTopic(ctx context.Context, req partition.CreateTopicRequest, id partition.UUID) partition.CreateTopicResponse {
	resp := callLocalController(ctx, d, partition.CreateTopicResponse{Code: partition.NotController}, control.CreateTopic{Config: req.Config, Topic: id})
	if resp.Code == partition.NotController {
		resp.Controller = d.quorum.Status().Leader
	}
	return resp
}

// HandleChange serves an admin request. It returns NotController if this broker does not run the
// controller. See control.IncomingRequest for the request types.
func (d *controllerRunner) HandleChange(ctx context.Context, request any) partition.ChangeResponse {
	resp := callLocalController(ctx, d, partition.ChangeResponse{Code: partition.NotController}, request)
	if resp.Code == partition.NotController {
		resp.Controller = d.quorum.Status().Leader
	}
	return resp
}

// voterCandidate returns the identity with which a broker would become a voter. It prefers the one
// that the quorum has seen from the broker over the broker's latest registration.
func (d *controllerRunner) voterCandidate(id partition.BrokerID) (quorum.Member, bool) {
	for _, m := range d.quorum.Status().Strangers {
		if m.ID == id {
			return m, true
		}
	}
	registered, ok := d.Broker(id)
	return quorum.Member{ID: id, Directory: registered.Directory, Addr: registered.Addr}, ok
}

// HandleVoter adds or removes a voter. The request is idempotent, so a caller that got no
// response may retry. On success, an added broker is a full voter.
func (d *controllerRunner) HandleVoter(ctx context.Context, req partition.VoterRequest) partition.ChangeResponse {
	c := quorum.Change{Remove: req.Remove}
	if req.Add != partition.NoBroker {
		offset, _ := d.Changed()
		m, ok := d.voterCandidate(req.Add)
		switch {
		case !ok && offset < req.Seen:
			return partition.ChangeResponse{Code: partition.NotController} // this broker's metadata may be behind
		case !ok:
			return partition.ChangeResponse{Code: partition.InvalidVoters, Text: "the broker is not registered"}
		}
		c.Add = m
	}
	_, err := d.quorum.ChangeVoters(ctx, c)
	switch {
	case err != nil && !errors.Is(err, quorum.ErrNoChange):
	case req.Add != partition.NoBroker:
		return d.awaitVoterPromotion(ctx, req.Add)
	default:
		return partition.ChangeResponse{}
	}
	switch {
	case errors.Is(err, quorum.ErrBadChange):
		return partition.ChangeResponse{Code: partition.InvalidVoters, Text: err.Error()}
	}
	return partition.ChangeResponse{Code: partition.NotAttempted} // the outcome may also be unknown; the caller retries
}

// awaitVoterPromotion waits until a learner has been promoted to a voter.
func (d *controllerRunner) awaitVoterPromotion(ctx context.Context, id partition.BrokerID) partition.ChangeResponse {
	count := func(all []quorum.Voter) (n int) {
		for _, v := range all {
			if v.ID == id {
				n++
			}
		}
		return n
	}
	for {
		status, changed := d.quorum.Watch()
		voting := count(status.Voters)
		switch {
		case status.Leader != d.self:
			return partition.ChangeResponse{Code: partition.NotController}
		case count(status.Learners) > 0: // still catching up on the metadata
		case voting > 1: // the voter with the broker's lost disk has yet to be removed
		case voting == 1:
			return partition.ChangeResponse{}
		default:
			return partition.ChangeResponse{Code: partition.InvalidVoters, Text: "the broker was removed before it had its vote"}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return partition.ChangeResponse{Code: partition.NotAttempted}
		case <-d.ctx.Done():
			return partition.ChangeResponse{Code: partition.NotController}
		}
	}
}
