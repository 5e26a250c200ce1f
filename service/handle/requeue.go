package handle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

// SendBack appends letters to the group's topic ".again", which one member owns. If that member has
// no handler for a letter's topic, it moves the letter to a forward topic, which only the members
// with such a handler read. Both are requeue topics: nothing in them expires, and their owner deletes
// the letters that it has finished.

// errResubscribe ends a runner so that Run starts another one, which reads a new forward topic.
var errResubscribe = errors.New("a forward topic was created")

// forwardCheckInterval is how often a runner that forwards letters checks their destination.
const forwardCheckInterval = time.Minute

// requeueTopics returns the requeue topics that a member has to read. Forward topics are included
// only once they exist, so a group whose members all have the same topics needs no permission for them.
func requeueTopics(client *samsa.Client, cfg Config) []string {
	names := []string{cfg.Group + againTopic}
	existing := client.Topics()
	for _, topic := range cfg.Topics {
		name := forwardTopic(cfg.Group, topic)
		if _, ok := slices.BinarySearch(existing, name); ok {
			names = append(names, name)
		}
	}
	return names
}

func (r *runner) isRequeue(topic string) bool { return slices.Contains(r.requeue, topic) }

// resubscribe ends the runner if a forward topic for it has appeared.
func (r *runner) resubscribe() {
	for _, name := range requeueTopics(r.client, r.cfg) {
		if !r.isRequeue(name) {
			r.fail(errResubscribe)
		}
	}
}

// keepLetters disables the retention of a requeue topic, or warns.
func keepLetters(ctx context.Context, client *samsa.Client, cfg Config, topic string) {
	if err := disableRetention(ctx, client, topic); err != nil && ctx.Err() == nil {
		cfg.Logger.Warn("letters that are sent back can expire; set Retention and RetentionBytes of the topic to -1",
			"group", cfg.Group, "topic", topic, "error", err)
	}
}

// skipsLetters reports whether reading a requeue topic from pos may skip unhandled letters: pos was
// committed by a reset rather than by a handler, or is missing and Start would apply.
func (r *runner) skipsLetters(pos samsa.Position) bool {
	if pos.Offset < 0 {
		return r.cfg.Consumer.Start != samsa.StartEarliest
	}
	return pos.Offset > 0 && pos.Epoch < 0 && pos.Metadata == ""
}

// isForeign reports whether an item is a sent-back letter of a topic that this member does not handle.
func (r *runner) isForeign(s *share, it *window.Item) bool {
	return s.requeue && it.Record.Topic != s.place.Topic && !slices.Contains(r.cfg.Topics, it.Record.Topic)
}

// forward moves a foreign letter to its forward topic. If that keeps failing, it becomes a dead
// letter again.
func (r *runner) forward(s *share, it *window.Item) result {
	ctx, cancel := context.WithTimeout(s.ctx, letterLimit)
	defer cancel()
	source := it.Record.Topic
	l := Letter{Record: it.Record, Returns: it.Returns}
	err := r.prepareForward(ctx, source)
	if err == nil {
		err = r.store(ctx, forwardTopic(r.cfg.Group, source), &l)
	}
	if err == nil {
		return result{forwarded: true}
	}
	err = fmt.Errorf("forward the letter to a handler of topic %q: %w", source, err)
	if errors.Is(err, samsa.ErrDenied) || errors.Is(err, samsa.ErrInvalidTopic) {
		err = Permanent(err)
	}
	return r.judge(it, err)
}

// prepareForward creates the forward topic of a source topic, and warns if no member reads the source.
func (r *runner) prepareForward(ctx context.Context, source string) error {
	r.mu.Lock()
	checked := r.forwardChecked[source]
	r.mu.Unlock()
	if time.Since(checked) < forwardCheckInterval {
		return nil
	}
	name := forwardTopic(r.cfg.Group, source)
	if err := createTopic(ctx, r.client, r.cfg.Group, name); err != nil {
		return err
	}
	r.mu.Lock()
	first := r.forwardChecked[source].Equal(checked)
	r.forwardChecked[source] = time.Now()
	r.mu.Unlock()
	if !first {
		return nil
	}
	keepLetters(ctx, r.client, r.cfg, name)
	info, err := r.client.Group(r.cfg.Group).Info(ctx)
	if err == nil && !slices.ContainsFunc(info.Members, func(m samsa.MemberInfo) bool {
		return slices.ContainsFunc(m.Target, func(p samsa.TopicPartition) bool { return p.Topic == source })
	}) {
		r.cfg.Logger.Warn("letters that were sent back wait for a handler of their topic", "group", r.cfg.Group, "topic", source, "kept_in", name)
	}
	return nil
}

// trim deletes the finished letters of a requeue topic.
func (r *runner) trim(ctx context.Context, s *share) {
	r.mu.Lock()
	finished, trimmed := s.finished, s.trimmed
	r.mu.Unlock()
	if finished <= trimmed {
		return
	}
	// Commits go by topic ID, so this finds none if the topic was recreated since s was assigned.
	info, err := r.client.Group(r.cfg.Group).Info(ctx)
	if err != nil || !slices.ContainsFunc(info.Partitions, func(p samsa.GroupPartition) bool {
		return p.TopicPartition == s.place && p.Committed >= finished
	}) {
		return
	}
	_, err = r.partition(s).DeleteBefore(ctx, finished)
	switch {
	case errors.Is(err, samsa.ErrDenied):
		r.cfg.Logger.Warn("handled letters not deleted; allow this client to delete records of the topic",
			"group", r.cfg.Group, "topic", s.place.Topic, "error", err)
	case err != nil:
		r.cfg.Logger.Debug("deletion of handled letters failed", "group", r.cfg.Group, "topic", s.place.Topic, "error", err)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s.trimmed = max(s.trimmed, finished)
}
