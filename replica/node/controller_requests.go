package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

func (d *controllerRunner) handleRegister(ctx context.Context, head []byte, w *wire.Writer) error {
	req, err := control.DecodeRegisterRequest(head)
	if err != nil {
		return err
	}
	if req.Cluster != (partition.UUID{}) && req.Cluster != d.quorum.Status().Cluster {
		// The sender's controller had this address, for example before a recovery from a lost quorum.
		(&control.RegisterResponse{Code: partition.NotController}).Encode(w)
		return nil
	}
	d.lastRegistrationTimes.Store(req.Broker.ID, time.Now())
	resp := callLocalController(ctx, d, control.RegisterResponse{Code: partition.NotController}, req)
	if old, _ := d.Broker(req.Broker.ID); resp.Code == partition.DuplicateBroker && old.Addr == req.Broker.Addr {
		d.probeIncarnation(ctx, old) // a broker with a new disk need not wait for the session of its old process to expire
	}
	resp.Encode(w)
	return nil
}

func (d *controllerRunner) handleHeartbeat(ctx context.Context, head []byte, w *wire.Writer) error {
	req, err := control.DecodeHeartbeatRequest(head)
	if err != nil {
		return err
	}
	resp := callLocalController(ctx, d, control.HeartbeatResponse{Code: partition.NotController}, req)
	if resp.Survey {
		d.resumeHeartbeat() // that of this broker may be parked, and the others' end with it
		d.stepDownIfCutOff(ctx)
	}
	if resp.Code == partition.OK && !resp.Fenced && !d.holdAcceptedHeartbeat(ctx, req) {
		if ctx.Err() != nil {
			return context.Cause(ctx) // a refusal would delay the heartbeat that replaces this one
		}
		resp = control.HeartbeatResponse{Code: partition.NotController}
	}
	resp.Encode(w)
	return nil
}

// holdAcceptedHeartbeat delays the response to a heartbeat, and reports whether it may renew the sender's lease.
// The controller's own heartbeats arrive even while it is cut off, so they count only if the voters confirm it.
func (d *controllerRunner) holdAcceptedHeartbeat(ctx context.Context, req control.HeartbeatRequest) bool {
	if req.Broker != d.self || len(d.quorum.Status().Voters) <= 1 {
		d.delayHeartbeatResponse(ctx, req)
		return true
	}
	if !idle.IsUndisturbed(d.peers) {
		idle.PollOf(ctx).Resume() // a parked heartbeat would renew the lease for as long as it lasts
	}
	isConfirmed := d.confirmTerm()
	d.delayHeartbeatResponse(ctx, req)
	return isConfirmed(ctx)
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
	create := control.CreateTopicWithKafkaConfigs{CreateTopic: control.CreateTopic{Config: req.Config, Topic: id}, KafkaConfigs: req.KafkaConfigs}
	var input any = create
	if req.ChooseKeyHash {
		input = control.CreateTopicChoosingKeyHash{CreateTopicWithKafkaConfigs: create}
	}
	resp := callLocalController(ctx, d, partition.CreateTopicResponse{Code: partition.NotController}, input)
	resp.Existed = resp.Code == partition.OK && resp.Topic != id && req.Config.Name != control.OffsetsTopic // which has no creator
	if resp.Code == partition.NotController {
		resp.Controller = d.quorum.Status().Leader
	}
	return resp
}

// HandleChange serves an admin request. It returns NotController if this broker does not run the
// controller. See control.IncomingRequest for the request types.
func (d *controllerRunner) HandleChange(ctx context.Context, request any) partition.ChangeResponse {
	refusal, admitted := d.confirmRemainingReplicas(ctx, request)
	if !admitted {
		return refusal
	}
	resp := callLocalController(ctx, d, partition.ChangeResponse{Code: partition.NotController}, request)
	if resp.Code == partition.NotController {
		resp.Controller = d.quorum.Status().Leader
	}
	return resp
}
