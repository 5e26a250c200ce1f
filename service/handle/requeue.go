package handle

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/rename"
)

// SendBack appends dead letters to the topic "<group>.again", whose single partition is owned by
// one member. If that member does not handle a dead letter's original topic, it moves the dead
// letter to a forward topic, to which only the members that handle the original topic subscribe.
// Both kinds are called requeue topics. They have no retention limit; instead, their owner deletes
// the records that it has finished.

// errNewForwardTopic makes Run start a runner that subscribes to a newly created forward topic.
var errNewForwardTopic = fmt.Errorf("%w: a forward topic was created", errRejoin)

// forwardTopicCheckInterval is the minimum time between two checks of the same forward topic.
const forwardTopicCheckInterval = time.Minute

// requeueTopics returns the requeue topics that a member must subscribe to. Forward topics are
// included only once they exist, so a group whose members all handle the same topics needs no
// permission for them.
func requeueTopics(client *samsa.Client, cfg Config) []string {
	names := []string{topics.RequeueTopic(cfg.Group)}
	existing := unexported.KnownTopics(client)
	sources := slices.DeleteFunc(slices.Clone(existing), func(name string) bool { return !topics.MatchAny(cfg.Topics, name) })
	sources = slices.Compact(slices.Sorted(slices.Values(append(sources, cfg.Topics...)))) // a named topic may have been deleted
	for _, topic := range sources {
		name := topics.ForwardTopic(cfg.Group, topic)
		if _, ok := slices.BinarySearch(existing, name); ok {
			names = append(names, name)
		}
	}
	return names
}

// A requeuer knows a member's requeue topics, and forwards the dead letters that are for other members.
// It is safe for concurrent use, and does not use the monitor.
type requeuer struct {
	*member
	deadLetters *deadLetterWriter
	subscribed  []string // the requeue topics of this member; immutable

	mu        sync.Mutex           // guards checkedAt
	checkedAt map[string]time.Time // time of the last check by source topic; see ensureForwardTopic
}

func (q *requeuer) isRequeueTopic(topic string) bool { return slices.Contains(q.subscribed, topic) }

// resubscribeIfNeeded stops the runner with errNewForwardTopic if a forward topic has been created for
// one of its topics.
func (q *requeuer) resubscribeIfNeeded() {
	for _, name := range requeueTopics(q.client, q.cfg) {
		if !q.isRequeueTopic(name) {
			q.abort(errNewForwardTopic)
		}
	}
}

// disableRetentionOrWarn disables retention for a requeue topic and logs a warning if that fails.
func disableRetentionOrWarn(ctx context.Context, client *samsa.Client, cfg Config, topic string) {
	if err := disableRetention(ctx, client, topic); err != nil && ctx.Err() == nil {
		cfg.Logger.Warn("letters that are sent back can expire; set Retention and RetentionBytes of the topic to -1",
			"group", cfg.Group, "topic", topic, "error", err)
	}
}

// wouldSkipRequeuedDeadLetters reports whether reading a requeue topic from pos could skip
// unhandled dead letters. That is the case if pos was committed by an offset reset rather than by a
// runner, or if there is no commit and Start would apply. The pending mark of a rename must be replaced too.
func (q *requeuer) wouldSkipRequeuedDeadLetters(pos samsa.Position) bool {
	if _, isMark := rename.ParseMark(pos.Metadata); isMark {
		return true
	}
	if pos.Offset < 0 {
		return q.cfg.Consumer.Start != samsa.StartEarliest
	}
	return pos.Offset > 0 && pos.Epoch < 0 && pos.Metadata == ""
}

// needsForwardingToOtherMember reports whether an item is a requeued dead letter from a topic that
// this member does not handle.
func (q *requeuer) needsForwardingToOtherMember(s *partitionState, it *window.Item) bool {
	return s.isRequeueTopic && it.Record.Topic != s.tp.Topic && !topics.MatchAny(q.cfg.Topics, it.Record.Topic)
}

// forwardDeadLetter moves a requeued dead letter to the forward topic of its original topic. A
// failure counts as a failed attempt, so the record eventually becomes a dead letter again.
//
// The copy is the attempt's output, so a crash cannot repeat it. If the member may not use
// transactions, or the topic's batch limit must be raised first, it is appended directly.
func (q *requeuer) forwardDeadLetter(s *partitionState, it *window.Item, committer *outputCommitter) attemptResult {
	ctx, cancel := context.WithTimeout(s.ctx, deadLetterWriteTimeout)
	defer cancel()
	source := it.Record.Topic
	l := Letter{Record: it.Record, Returns: it.Returns}
	err := q.ensureForwardTopic(ctx, source)
	res := attemptResult{forwardedToOtherMember: true}
	if err == nil {
		rec := l.encode(q.cfg.Group)
		rec.Topic = topics.ForwardTopic(q.cfg.Group, source)
		res.output, err = committer.prepareOutput(ctx, []samsa.Record{rec})
		if isRefusal(err) || errors.Is(err, samsa.ErrTooLarge) {
			err = q.deadLetters.appendTo(ctx, rec.Topic, &l)
		}
	}
	if err == nil {
		return res
	}
	err = fmt.Errorf("forward the letter to a handler of topic %q: %w", source, err)
	if errors.Is(err, samsa.ErrDenied) || errors.Is(err, samsa.ErrInvalidTopic) {
		err = Permanent(err)
	}
	return resultOf(err)
}

// ensureForwardTopic creates the forward topic for a source topic, and warns if no member consumes
// the source topic.
func (q *requeuer) ensureForwardTopic(ctx context.Context, source string) error {
	q.mu.Lock()
	checked := q.checkedAt[source]
	q.mu.Unlock()
	if time.Since(checked) < forwardTopicCheckInterval {
		return nil
	}
	name := topics.ForwardTopic(q.cfg.Group, source)
	if err := claimTopic(ctx, q.client, name, source); err != nil && !errors.Is(err, samsa.ErrTopicExists) { // with state, it has more partitions
		return err
	}
	q.mu.Lock()
	first := !q.checkedAt[source].After(checked)
	maps.DeleteFunc(q.checkedAt, func(_ string, at time.Time) bool { return time.Since(at) > forwardTopicCheckInterval })
	q.checkedAt[source] = time.Now()
	q.mu.Unlock()
	if !first {
		return nil
	}
	disableRetentionOrWarn(ctx, q.client, q.cfg, name)
	info, err := q.client.Group(q.cfg.Group).Info(ctx)
	if err == nil && !slices.ContainsFunc(info.Members, func(m samsa.MemberInfo) bool {
		return slices.ContainsFunc(m.Target, func(p samsa.TopicPartition) bool { return p.Topic == source })
	}) {
		q.cfg.Logger.Warn("letters that were sent back wait for a handler of their topic", "group", q.cfg.Group, "topic", source, "kept_in", name)
	}
	return nil
}
