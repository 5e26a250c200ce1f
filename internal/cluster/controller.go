package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// noController says in errors why a call has waited until its time was over.
const noController = "no controller has answered"

// lacking adds to the error of a call that has waited in vain that the cluster has no controller, if
// that is so. Without a controller no partition gets a new leader.
func (r *Router) lacking(err error) error {
	if r.ctx.Err() != nil || r.View.Controller() != partition.NoBroker && r.View.InTouch() {
		return err
	}
	return fmt.Errorf("%s: %w", noController, err)
}

// askController sends one request to the controller, if one is known.
func invokeController[Req, Resp any](ctx context.Context, r *Router, m *protocol.Method[Req, Resp], req Req) (resp Resp, err error) {
	at := r.View.Controller()
	if at == partition.NoBroker {
		return resp, fmt.Errorf("no controller is known: %w", transport.ErrRefused)
	}
	return invoke(ctx, r, m, at, req, func() bool { return r.View.Controller() == at })
}

// A changeMethod is a request that the controller answers with a ChangeResponse.
type changeMethod[Req any] = protocol.Method[Req, partition.ChangeResponse]

// Change sends a request to the controller until the answer is final, and then waits until
// this client's metadata includes the change. encode gets the offset of the metadata that
// this client has seen. The codes of again are not final, because the cluster may still be
// starting.
func Change[Req any](ctx context.Context, r *Router, what string, m *changeMethod[Req], build func(seen log.Offset) Req, again ...partition.Code) (partition.ChangeResponse, error) {
	resp, err := change(ctx, r, m, build, again)
	return resp, Wrap(what, err)
}

// change is [Change] without the prefix in its error.
func change[Req any](ctx context.Context, r *Router, m *changeMethod[Req], build func(seen log.Offset) Req, again []partition.Code) (partition.ChangeResponse, error) {
	var waitsFor error
	for {
		seen, changed := r.View.Changed()
		resp, err := invokeController(ctx, r, m, build(seen))
		if err == nil && resp.Code == partition.OK {
			return resp, r.Until(ctx, func() bool {
				have, _ := r.View.Changed()
				return have >= resp.Offset
			})
		}
		if m.Kind == protocol.AlterExtended.Kind && errors.Is(err, transport.ErrUnknownKind) {
			return resp, errOldController
		}
		if err == nil && resp.Code == partition.NotAttempted && resp.Text != "" {
			waitsFor = errors.New(resp.Text)
		}
		if err == nil && ctx.Err() == nil && !slices.Contains(comeAgain, resp.Code) {
			waitsFor = refusal(resp.Code, resp.Text)
			if !slices.Contains(again, resp.Code) {
				return resp, waitsFor
			}
		}
		err = r.Pause(ctx, changed)
		switch {
		case err != nil && waitsFor != nil:
			return resp, fmt.Errorf("%w: %w", waitsFor, err)
		case err != nil && ctx.Err() != nil:
			return resp, fmt.Errorf("%s: %w", noController, err)
		case err != nil:
			return resp, err
		}
	}
}

// ChangeAt is [Router.Change] for one partition.
func ChangePartition[Req any](ctx context.Context, r *Router, verb, topic string, p partition.PartitionID, m *changeMethod[Req], build func(seen log.Offset, id partition.ID) Req) (partition.ChangeResponse, error) {
	what := fmt.Sprintf("%s %.300s/%d", verb, topic, p)
	id, err := r.Place(ctx, topic, p)
	if err != nil {
		return partition.ChangeResponse{}, Wrap(what, err)
	}
	return Change(ctx, r, what, m, func(seen log.Offset) Req { return build(seen, id) })
}

var errOldController = refusal(partition.Unsupported,
	"the controller runs an earlier release, which does not know SegmentAge, compaction lags, TombstoneRetention and CompactAndDelete; upgrade all brokers")

// comeAgain are the answers that say nothing about the request itself.
var comeAgain = []partition.Code{partition.NotController, partition.NotAttempted, partition.Internal}

// refusal returns the error of an answer that is final.
func refusal(code partition.Code, text string) error {
	if text == "" {
		return code
	}
	return fmt.Errorf("%w: %s", code, text)
}

// Wrap returns err with the call that failed in front. It returns nil if err is nil.
func Wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("samsa: %s: %w", what, err)
}

// Sync waits until the view includes every change that was agreed on before the call. The
// controller answers after a majority of the voters has confirmed that it still leads.
func (r *Router) Sync(ctx context.Context) error {
	_, err := change(ctx, r, protocol.Sync, func(log.Offset) protocol.SyncRequest { return protocol.SyncRequest{} }, nil)
	return err
}

// patience bounds the calls that have no ctx.
const patience = 5 * time.Second

// Refresh is [Router.Sync] for calls that have neither ctx nor error. It waits for at most
// 5 s. If that was in vain, the next calls do not wait until a controller is known.
func (r *Router) Refresh() {
	if r.gaveUp.Load() && r.View.Controller() == partition.NoBroker {
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, patience)
	defer cancel()
	r.gaveUp.Store(r.Sync(ctx) != nil)
}

// RemoveBroker has the cluster forget a broker that is gone for good. If there is no such broker,
// it returns nil.
func (r *Router) RemoveBroker(ctx context.Context, id partition.BrokerID) error {
	what := fmt.Sprintf("remove broker %d", id)
	if id <= partition.NoBroker {
		return Wrap(what, fmt.Errorf("%w: broker ids begin at 1", partition.UnknownBroker))
	}
	if err := r.Sync(ctx); err != nil {
		return Wrap(what, err)
	}
	b, ok := r.View.Broker(id)
	switch {
	case !ok:
		return nil
	case slices.Contains(r.View.Voters(), id):
		return Wrap(what, refusal(partition.BrokerInUse, "it has a vote; take that away first, with Client.RemoveVoter"))
	}
	_, err := Change(ctx, r, what, protocol.RemoveBroker, func(seen log.Offset) partition.RemoveBrokerRequest {
		return partition.RemoveBrokerRequest{Seen: seen, Broker: id, Epoch: b.Epoch}
	})
	return err
}
