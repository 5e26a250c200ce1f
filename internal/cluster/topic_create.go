package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// CreateTopic creates a topic and waits until each of its partitions has a leader.
func (r *Router) CreateTopic(ctx context.Context, cfg partition.TopicConfig) error {
	what, waitsFor := fmt.Sprintf("create topic %q", cfg.Name), noController+": "
	req, method := partition.CreateTopicRequest{Config: cfg}, protocol.CreateTopic
	switch cfg.Level() {
	case partition.LevelOfKeyHash:
		method = protocol.CreateHashed
	case partition.LevelOfLifecycle:
		method = protocol.CreateExtended
	}
	for {
		_, changed := r.View.Changed()
		resp, err := invokeController(ctx, r, method, req)
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("samsa: %s: %s%w", what, waitsFor, context.Cause(ctx))
		case r.ctx.Err() != nil:
			return Wrap(what, ErrClosed)
		case err == nil && resp.Code == partition.OK:
			err := r.AllLed(ctx, resp.Topic, resp.Offset)
			r.WarnSettings(cfg)
			return Wrap(what+": wait for leaders", err)
		case method == protocol.CreateExtended && errors.Is(err, transport.ErrUnknownKind):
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

// CreateUserTopic is [Router.CreateTopic] for an application. It validates the name, and has the
// leaders of an existing topic confirm their role.
func (r *Router) CreateUserTopic(ctx context.Context, cfg partition.TopicConfig) error {
	_, existed, err := r.existing(ctx, cfg.Name)
	if err != nil {
		return err
	}
	if err := r.CreateTopic(ctx, cfg); err != nil || !existed {
		return err
	}
	return r.awaitServing(ctx, cfg.Name)
}

// EnsureTopic is [Router.CreateUserTopic], except that it accepts an existing topic with any
// configuration, and sends no create request for it.
func (r *Router) EnsureTopic(ctx context.Context, cfg partition.TopicConfig) error {
	for {
		t, exists, err := r.existing(ctx, cfg.Name)
		switch {
		case err != nil:
			return err
		case exists:
			if differs := t.Config.Mismatch(cfg); differs != nil {
				r.Logger.Warn("existing topic keeps its configuration", "topic", cfg.Name, "difference", differs)
			}
			err = r.awaitServing(ctx, cfg.Name)
		default:
			err = r.CreateTopic(ctx, cfg)
		}
		// Another client may have created or deleted the topic since the lookup.
		if !errors.Is(err, partition.TopicExists) && !errors.Is(err, partition.TopicDeleted) {
			return err
		}
		_ = r.Pause(ctx, nil) // the next lookup reports the end of ctx
	}
}

// existing validates the name of a topic to be created, and looks it up in current metadata.
func (r *Router) existing(ctx context.Context, name string) (t partition.Topic, ok bool, err error) {
	if err := errors.Join(partition.CheckName(name), NotOwn(name)); err != nil {
		return t, false, Wrap("create topic", err)
	}
	if err := r.Sync(ctx); err != nil {
		return t, false, Wrap(fmt.Sprintf("create topic %q", name), err)
	}
	t, ok = r.View.Topic(name)
	return t, ok, nil
}

// awaitServing waits until every partition of an existing topic has a leader that confirms its
// role. The metadata is not enough: after a restart it still names the broker's previous process,
// and the partition loses that leader when the new process registers.
func (r *Router) awaitServing(ctx context.Context, name string) error {
	what := fmt.Sprintf("create topic %q: wait for leaders", name)
	for {
		_, changed := r.View.Changed()
		t, ok := r.View.Topic(name)
		if !ok {
			return Wrap(what, partition.TopicDeleted)
		}
		if r.serving(ctx, t) {
			return nil
		}
		if err := r.topicDamaged(ctx, t); err != nil {
			return Wrap(what, err)
		}
		if err := r.Pause(ctx, changed); err != nil {
			return Wrap(what, r.lacking(err))
		}
	}
}

// serving probes one partition of t at each of its leaders.
func (r *Router) serving(ctx context.Context, t partition.Topic) bool {
	if slices.ContainsFunc(t.Partitions, leaderless) {
		return false
	}
	probed := make(map[partition.BrokerID]bool)
	for n, st := range t.Partitions {
		if probed[st.Leader] {
			continue
		}
		probed[st.Leader] = true
		resp, err := r.Info(ctx, st.Leader, partition.InfoRequest{ID: partition.ID{Topic: t.ID, Partition: partition.PartitionID(n)}})
		// NotAvailable comes from a leader that does not know its high watermark yet.
		if err != nil || resp.Code.Retriable() && resp.Code != partition.NotAvailable || resp.Epoch > st.Epoch || resp.Code == partition.ReplicaDamaged {
			return false
		}
	}
	return true
}

func leaderless(st *partition.State) bool { return st.Leader == partition.NoBroker }
