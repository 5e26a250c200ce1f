package samsatest

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa/internal/base/testhook"
)

// This file connects an instance to the Kafka listener that package kafkatest opens for it.

var _ testhook.Process = (*instance)(nil)

func (in *instance) endpoint() (_ testhook.Endpoint, ok bool) {
	for _, e := range in.deployment.cluster.hooks.Endpoints.All() {
		if e.Process == testhook.Process(in) {
			return e, true
		}
	}
	return testhook.Endpoint{}, false
}

// evictKafkaClients ends the sessions and transactions of the instance's Kafka clients, as their timeouts would.
func (in *instance) evictKafkaClients() {
	if e, ok := in.endpoint(); ok {
		c := in.deployment.cluster
		ctx, cancel := c.pauses.withTimeout(context.Background(), c.cfg.Timeout)
		defer cancel()
		e.Evict(ctx, "")
	}
}

// IsDead implements [testhook.Process].
func (in *instance) IsDead() bool { return in.exited.Err() != nil && !in.deployment.reaping.Load() }

// AwaitTurn implements [testhook.Process].
func (in *instance) AwaitTurn(isCommit bool) {
	if held := in.commitsHeld.Load(); held != nil && isCommit {
		<-*held
	}
	_ = in.checkRunning()
}

// NoteProgress implements [testhook.Process].
func (in *instance) NoteProgress(event string) {
	d := in.deployment
	d.cluster.activity.progress.touch()
	in.note("%s", event)
	if e, ok := in.endpoint(); ok {
		d.withLock(func() { d.kafkaGroups = max(d.kafkaGroups, e.State().Groups) })
	}
}

// NeedsRealTime implements [testhook.Process].
func (in *instance) NeedsRealTime(reason string) bool {
	d, c := in.deployment, in.deployment.cluster
	if c.exploration != nil && c.failure.Load() == nil {
		c.failInBackground(d.t, errors.New(reason))
	}
	return c.exploration != nil
}

// bypassesEndpoints reports whether all Kafka clients have used the test's own endpoint, although services have theirs.
func (c *Cluster) bypassesEndpoints() bool {
	used := slices.DeleteFunc(c.hooks.Endpoints.All(), func(e testhook.Endpoint) bool { return !e.State().Used })
	return c.hasKafkaServices() && len(used) == 1 && used[0].Process == nil
}
