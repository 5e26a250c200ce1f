package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
)

func (d *controllerRunner) handleRegister(ctx context.Context, head []byte) (wire.Message, error) {
	req, err := wire.Decode[control.RegisterRequest](head)
	if err != nil {
		return nil, err
	}
	if req.Cluster != (partition.UUID{}) && req.Cluster != d.quorum.Status().Cluster {
		// The sender's controller had this address, for example before a recovery from a lost quorum.
		return &control.RegisterResponse{Code: partition.NotController}, nil
	}
	d.lastRegistrationTimes.Store(req.Broker.ID, time.Now())
	resp := callLocalController(ctx, d, control.RegisterResponse{Code: partition.NotController}, req)
	if old, _ := d.Broker(req.Broker.ID); resp.Code == partition.DuplicateBroker && old.Addr == req.Broker.Addr {
		d.probeIncarnation(ctx, old) // a broker with a new disk need not wait for the session of its old process to expire
	}
	return &resp, nil
}

func (d *controllerRunner) handleHeartbeat(ctx context.Context, head []byte) (wire.Message, error) {
	req, err := wire.Decode[control.HeartbeatRequest](head)
	if err != nil {
		return nil, err
	}
	resp := callLocalController(ctx, d, control.HeartbeatResponse{Code: partition.NotController}, req)
	if resp.Survey {
		d.resumeHeartbeat() // that of this broker may be parked, and the others' end with it
		d.stepDownIfCutOff(ctx)
	}
	if resp.Code == partition.OK && !resp.Fenced && !d.holdAcceptedHeartbeat(ctx, req) {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx) // a refusal would delay the heartbeat that replaces this one
		}
		resp = control.HeartbeatResponse{Code: partition.NotController}
	}
	return &resp, nil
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

// serveControllerRequest decodes a request and passes it to the local controller. It returns fallback if
// the controller does not respond.
func serveControllerRequest[Q any, PQ wire.MessageOf[Q], A any, PA wire.MessageOf[A]](
	ctx context.Context, d *controllerRunner, head []byte, fallback A,
) (wire.Message, error) {
	req, err := wire.Decode[Q, PQ](head)
	if err != nil {
		return nil, err
	}
	return PA(new(callLocalController(ctx, d, fallback, req))), nil
}

// HandleCreateTopic creates a topic with the given ID. It returns NotController if this broker does
// not run the controller.
func (d *controllerRunner) HandleCreateTopic(ctx context.Context, req partition.CreateTopicRequest, id partition.UUID) partition.CreateTopicResponse {
	input := control.CreateTopic{Config: req.Config, Topic: id, KafkaConfigs: req.KafkaConfigs, ChooseKeyHash: req.ChooseKeyHash}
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
