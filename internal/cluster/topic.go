package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
)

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
	if protocol.IsInternalTopic(name) {
		return fmt.Errorf("%w: %q is Samsa's own", partition.InvalidTopic, name)
	}
	return nil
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
