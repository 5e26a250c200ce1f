package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/wire"
)

// CreateTopic creates a topic and waits until each of its partitions has a leader.
func (r *Router) CreateTopic(ctx context.Context, cfg partition.TopicConfig) error {
	what, waitsFor := fmt.Sprintf("create topic %q", cfg.Name), noController+": "
	req, kind := partition.CreateTopicRequest{Config: cfg}, KindCreateTopic
	switch cfg.Level() {
	case partition.LevelOfKeyHash:
		kind = KindCreateHashed
	case partition.LevelOfLifecycle:
		kind = KindCreateExtended
	}
	for {
		_, changed := r.View.Changed()
		resp, err := decoded(partition.DecodeCreateTopicResponse)(r.askController(ctx, encoded(kind, req.Encode)))
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("samsa: %s: %s%w", what, waitsFor, context.Cause(ctx))
		case r.ctx.Err() != nil:
			return Wrap(what, ErrClosed)
		case err == nil && resp.Code == partition.OK:
			err := r.AllLed(ctx, resp.Topic, resp.Offset)
			r.WarnSettings(cfg)
			return Wrap(what+": wait for leaders", err)
		case kind == KindCreateExtended && errors.Is(err, transport.ErrUnknownKind):
			return Wrap(what, errOldController)
		case err == nil && !resp.Code.Retriable():
			return Wrap(what, refusal(resp.Code, resp.Text))
		}
		if errors.Is(err, transport.ErrUnknownKind) {
			waitsFor = "the controller runs an earlier release, which does not know KeyHash; upgrade all brokers: "
		}
		// The controller may be just being elected, or brokers be on their way.
		if err == nil && resp.Text != "" {
			waitsFor = resp.Text + ": "
		} else if err == nil && !slices.Contains(comeAgain, resp.Code) {
			waitsFor = ""
		}
		_ = r.Pause(ctx, changed)
	}
}

// AllLed waits until each partition of a topic has a destination. The topic is in the metadata at
// offset. If it has been deleted since, the error is TopicDeleted.
func (r *Router) AllLed(ctx context.Context, id partition.UUID, offset log.Offset) error {
	deleted := false
	err := r.Until(ctx, func() bool {
		have, _ := r.View.Changed()
		t, ok := r.View.TopicByID(id)
		deleted = !ok && have >= offset
		return deleted || ok && have >= offset && !slices.ContainsFunc(t.Partitions, func(st *partition.State) bool {
			return destination(st) == partition.NoBroker
		})
	})
	if deleted {
		return partition.TopicDeleted
	}
	return err
}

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
func (r *Router) askController(ctx context.Context, f transport.Frame) (transport.Frame, error) {
	at := r.View.Controller()
	if at == partition.NoBroker {
		return transport.Frame{}, fmt.Errorf("no controller is known: %w", transport.ErrRefused)
	}
	return r.call(ctx, at, f, func() bool { return r.View.Controller() == at })
}

// Change sends a request to the controller until the answer is final, and then waits until
// this client's metadata includes the change. encode gets the offset of the metadata that
// this client has seen. The codes of again are not final, because the cluster may still be
// starting.
func (r *Router) Change(ctx context.Context, what string, kind transport.Kind, encode func(seen log.Offset, w *wire.Writer), again ...partition.Code) (partition.ChangeResponse, error) {
	resp, err := r.change(ctx, kind, encode, again)
	return resp, Wrap(what, err)
}

func (r *Router) change(ctx context.Context, kind transport.Kind, encode func(seen log.Offset, w *wire.Writer), again []partition.Code) (partition.ChangeResponse, error) {
	var waitsFor error
	for {
		seen, changed := r.View.Changed()
		resp, err := decoded(partition.DecodeChangeResponse)(r.askController(ctx, encoded(kind, func(w *wire.Writer) { encode(seen, w) })))
		if err == nil && resp.Code == partition.OK {
			return resp, r.Until(ctx, func() bool {
				have, _ := r.View.Changed()
				return have >= resp.Offset
			})
		}
		if kind == KindAlterExtended && errors.Is(err, transport.ErrUnknownKind) {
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
func (r *Router) ChangeAt(ctx context.Context, verb, topic string, p partition.PartitionID, kind transport.Kind, encode func(log.Offset, partition.ID, *wire.Writer)) (partition.ChangeResponse, error) {
	what := fmt.Sprintf("%s %.300s/%d", verb, topic, p)
	id, err := r.Place(ctx, topic, p)
	if err != nil {
		return partition.ChangeResponse{}, Wrap(what, err)
	}
	return r.Change(ctx, what, kind, func(seen log.Offset, w *wire.Writer) { encode(seen, id, w) })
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
