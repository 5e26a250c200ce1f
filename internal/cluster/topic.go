package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/transport/wire"
)

// Sync waits until the view includes every change that was agreed on before the call. The
// controller answers after a majority of the voters has confirmed that it still leads.
func (r *Router) Sync(ctx context.Context) error {
	_, err := r.change(ctx, KindSync, func(log.Offset, *wire.Writer) {}, nil)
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

// Find returns a topic. If the view does not have it, Find asks the controller, because the
// view may be old. The error of a topic that does not exist matches UnknownTopic. An invalid
// name fails at once, and its error also matches InvalidTopic.
func (r *Router) Find(ctx context.Context, name string) (partition.Topic, error) {
	if t, ok := r.View.Topic(name); ok {
		return t, nil
	}
	if err := partition.CheckName(name); err != nil {
		return partition.Topic{}, fmt.Errorf("%w: %w", partition.UnknownTopic, err)
	}
	if err := r.Sync(ctx); err != nil {
		return partition.Topic{}, fmt.Errorf("topic %q: %w", name, err)
	}
	if t, ok := r.View.Topic(name); ok {
		return t, nil
	}
	return partition.Topic{}, &missingTopic{name}
}

// Known finds a topic that an application may change.
func (r *Router) Known(ctx context.Context, what, name string) (partition.Topic, error) {
	if err := NotOwn(name); err != nil {
		return partition.Topic{}, Wrap(what, err)
	}
	found, err := r.Find(ctx, name)
	return found, Wrap(what, err)
}

// NotOwn returns an error if a topic is Samsa's own. An application may only read it.
func NotOwn(name string) error {
	if name == control.OffsetsTopic {
		return fmt.Errorf("%w: %q is Samsa's own", partition.InvalidTopic, name)
	}
	return nil
}

// Place returns the ID of a topic's partition. Like [Router.Find], it does not trust an old
// view.
func (r *Router) Place(ctx context.Context, topic string, p partition.PartitionID) (partition.ID, error) {
	found, err := r.Find(ctx, topic)
	if err == nil && int(p) >= len(found.Partitions) {
		if err = r.Sync(ctx); err == nil {
			found, err = r.Find(ctx, topic)
		}
	}
	if err != nil {
		return partition.ID{}, err
	}
	if p < 0 || int(p) >= len(found.Partitions) {
		return partition.ID{}, fmt.Errorf("%w: topic %q has %d partitions", partition.UnknownPartition, topic, len(found.Partitions))
	}
	return partition.ID{Topic: found.ID, Partition: p}, nil
}

// Topic implements [produce.Cluster]. It waits for a topic that does not exist, and says so
// in the log.
func (r *Router) Topic(ctx context.Context, name string) (produce.Topic, error) {
	if err := errors.Join(partition.CheckName(name), NotOwn(name)); err != nil {
		return produce.Topic{}, err
	}
	t, err := r.Find(ctx, name)
	if errors.Is(err, partition.UnknownTopic) {
		r.warnMissing(name)
		waited := r.Until(ctx, func() (ok bool) {
			t, ok = r.View.Topic(name)
			return ok
		})
		if waited != nil {
			return produce.Topic{}, fmt.Errorf("%w: %w", err, waited)
		}
	} else if err != nil {
		return produce.Topic{}, err
	}
	r.setMissing(name, false)
	return forProducer(t)
}

// CachedTopic is [Router.Topic] from the view alone. Producers use it to refresh their topics.
func (r *Router) CachedTopic(name string) (produce.Topic, error) {
	t, ok := r.View.Topic(name)
	if !ok {
		return produce.Topic{}, partition.UnknownTopic
	}
	return forProducer(t)
}

// Outdated returns a flag that is set at the next change of the view.
func (r *Router) Outdated() *atomic.Bool { return r.View.Outdated() }

func forProducer(t partition.Topic) (produce.Topic, error) {
	return produce.Topic{
		ID: t.ID, Partitions: len(t.Partitions), MaxBatchBytes: t.Config.MaxBatchBytes, Keyed: t.Config.Compact, KeyHash: t.Config.KeyHash,
	}, t.Config.KeyHash.Check()
}

// Expect returns at once, and says in the log if one of the topics does not exist. It is
// for consumers, which wait for their topics.
func (r *Router) Expect(names ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return
	}
	r.ended.Go(func() {
		for _, name := range names {
			if _, err := r.Find(r.ctx, name); errors.Is(err, partition.UnknownTopic) {
				r.warnMissing(name)
			}
		}
	})
}

// warnMissing says that a topic does not exist, once until it has been created.
func (r *Router) warnMissing(name string) {
	if r.setMissing(name, true) {
		r.Logger.Warn("topic not found; its producers and consumers wait until it is created", "topic", name)
	}
}

// maxMissing bounds the number of missing topics that a router remembers.
const maxMissing = 1024

// setMissing notes whether a topic exists, and reports whether that is news.
func (r *Router) setMissing(name string, missing bool) (news bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	news = r.missing[name] != missing
	if missing {
		if news && len(r.missing) >= maxMissing {
			clear(r.missing) // at worst a warning is repeated
		}
		r.missing[name] = true
	} else {
		delete(r.missing, name)
	}
	return news
}

// A missingTopic is the error of a topic that does not exist.
type missingTopic struct{ name string }

func (e *missingTopic) Error() string {
	return fmt.Sprintf("topic %q does not exist; create it with Client.CreateTopic", e.name)
}

func (e *missingTopic) Unwrap() error { return partition.UnknownTopic }
