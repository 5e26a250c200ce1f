package samsatest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// A missing topic counts as forgotten once nothing is active that could be about to create it. A
// service that is blocked outside Samsa may still be starting, and has Config.Timeout for that.

// forgottenTopicError returns the error for a topic that nobody has created. It matches
// samsa.ErrUnknownTopic.
func forgottenTopicError(client *samsa.Client, name string) error {
	return fmt.Errorf("%w: nobody has created %q; pass it to Setup or add it to Config.Topics (the cluster has %q)", samsa.ErrUnknownTopic, name, userTopics(client))
}

// requireTopic returns a topic's metadata, and ends the test if the topic has been forgotten.
func (k *call) requireTopic(name string) (topic partition.Topic) {
	k.t.Helper()
	k.must(partition.CheckName(name))
	k.poll(func() (err error) {
		router := routerOf(k.client)
		if err := router.Sync(k.ctx); err != nil { // the test may just have changed the topic
			return err
		}
		if topic, err = router.Find(k.ctx, name); !errors.Is(err, samsa.ErrUnknownTopic) {
			return err
		}
		if err := k.checkTopicWaits(); errors.As(err, new(finalError)) {
			return err
		}
		if _, err := k.stableSurvey(); err != nil {
			return fmt.Errorf("%w; %w", forgottenTopicError(k.client, name), err)
		}
		if k.cluster.mayCreateTopics(k.begun) {
			return forgottenTopicError(k.client, name)
		}
		if topic, err = router.Find(k.ctx, name); !errors.Is(err, samsa.ErrUnknownTopic) {
			return err
		}
		return finalError{forgottenTopicError(k.client, name)}
	})
	return topic
}

// mayCreateTopics reports whether one of the test's goroutines may be about to create a topic.
func (c *Cluster) mayCreateTopics(begun time.Time) bool {
	dump := c.goroutines()
	return len(dump.working(c.origin, begun)) > 0 || dump.hasBlockedService(c.origin)
}

// unhashedRoles are the roles whose names an application may also choose for its own topics.
var unhashedRoles = []topics.Role{topics.Application, topics.DeadLetters, topics.Requeue, topics.Receipts}

// topicWaits returns the waits for topics that the test may have forgotten. It omits the topics that Samsa
// names and creates itself: a write may still be in flight when the brokers remove one as a leftover.
func (c *Cluster) topicWaits() []testhook.TopicWait {
	return slices.DeleteFunc(c.hooks.TopicWaits.All(), func(w testhook.TopicWait) bool {
		_, role := topics.ParseName(w.Topic)
		return !slices.Contains(unhashedRoles, role)
	})
}

// checkTopicWaits returns an error if a producer or consumer is waiting for a topic. The error is
// final if the topic has been forgotten.
func (k *call) checkTopicWaits() error {
	waits := k.cluster.topicWaits()
	if len(waits) == 0 {
		return nil
	}
	if !k.cluster.mayCreateTopics(k.begun) {
		if err := abortForgottenTopicWaits(k.ctx, k.client, waits, nil); err != nil {
			return finalError{err}
		}
	}
	return fmt.Errorf("%s is waiting for topic %q: %w", waits[0].Who, waits[0].Topic, forgottenTopicError(k.client, waits[0].Topic))
}

// abortForgottenTopicWaits aborts the waits whose topics do not exist, and returns the reason for the
// first. If report is not nil, it receives each reason before the wait ends.
func abortForgottenTopicWaits(ctx context.Context, client *samsa.Client, waits []testhook.TopicWait, report func(error)) (first error) {
	for _, w := range waits {
		if _, err := routerOf(client).Find(ctx, w.Topic); !errors.Is(err, samsa.ErrUnknownTopic) {
			continue
		}
		err := fmt.Errorf("%s needs a topic: %w", w.Who, forgottenTopicError(client, w.Topic))
		if report != nil {
			report(err)
		}
		if w.Abort(err); first == nil {
			first = err
		}
	}
	return first
}

// watchTopicWaits fails the test if a producer or consumer waits for a forgotten topic while the
// test is blocked, for example in that very send. It returns when ctx ends.
func (c *Cluster) watchTopicWaits(ctx context.Context, t testing.TB) {
	for {
		select {
		case <-c.hooks.TopicWaitAdded:
		case <-ctx.Done():
			return
		}
		for begun := time.Now(); ctx.Err() == nil; sleep.For(ctx, c.nextPollDelay(begun)) {
			waits := c.topicWaits()
			if len(waits) == 0 {
				break
			}
			dump := c.goroutines()
			if len(dump.active(c.origin, begun)) > 0 || c.pauses.since(begun) < c.cfg.Timeout && dump.hasBlockedService(c.origin) {
				continue
			}
			client, err := c.dialUnobserved(ctx)
			if err != nil {
				return
			}
			err = abortForgottenTopicWaits(ctx, client, waits, func(err error) { c.failInBackground(t, err) })
			if _ = client.Close(); err != nil {
				break
			}
		}
	}
}
