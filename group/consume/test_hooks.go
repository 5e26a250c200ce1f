package consume

import (
	"fmt"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// testHooks connects a consumer to package samsatest. It is zero outside a test cluster.
type testHooks struct {
	registry   *testhook.Registry
	unregister func()
	reader     int64 // see testhook.ConsumerState.Reader; guarded by the consumer's mu

	observer      testhook.Observer       // nil unless the client belongs to a deployed service
	observesCalls bool                    // the records go to the application, not to handlers or a scheduler
	endPoll       func(error) bool        // ends the call that the latest Poll has begun; nil if there is none
	lags          map[*partitionState]lag // guarded by the consumer's mu
}

func (c *Consumer) registerTestHooks() {
	r := c.cluster.TestHooks()
	if r == nil {
		return
	}
	c.testHooks.registry = r
	c.testHooks.observer = c.cluster.TestObserver()
	c.testHooks.observesCalls = c.testHooks.observer != nil && !c.belongsToHandler()
	hook := testhook.Consumer{
		Observer: c.testHooks.observer,
		State:    c.stateForTest,
		Seek: func(p testhook.Partition, offset int64) error {
			return c.Seek(TopicPartition{p.Topic, partition.PartitionID(p.Number)}, log.Offset(offset))
		},
	}
	if c.cfg.Matcher != nil {
		hook.SyncMetadata = c.cfg.Matcher.Sync
	}
	c.testHooks.unregister = r.Consumers.Add(hook)
}

func (c *Consumer) unregisterTestHooks() {
	if c.testHooks.registry != nil {
		c.testHooks.unregister()
	}
}

// reportRead records that the calling goroutine begins a loop or Poll. The caller must hold mu.
func (c *Consumer) reportRead() {
	if c.testHooks.registry == nil {
		return
	}
	if c.testHooks.reader == 0 {
		c.reportMissingTopics()
	}
	c.testHooks.reader = testhook.GoroutineID()
}

// reportMissingTopics reports each configured topic that the metadata lacks, until it appears.
func (c *Consumer) reportMissingTopics() {
	names := slices.DeleteFunc(slices.Clone(c.cfg.Topics), topics.IsPattern)
	for _, tp := range c.cfg.Partitions {
		names = append(names, tp.Topic)
	}
	slices.Sort(names)
	who := "a consumer"
	if c.cfg.Group != "" {
		who = fmt.Sprintf("group %q", c.cfg.Group)
	}
	for _, name := range slices.Compact(names) {
		found, changed := c.cluster.Topics([]string{name})
		if found[0].Partitions > 0 {
			continue
		}
		done := c.testHooks.registry.AwaitTopic(testhook.TopicWait{Topic: name, Who: who, Abort: c.abortRead})
		c.goroutines.Go(func() {
			defer done()
			for found[0].Partitions == 0 {
				select {
				case <-changed:
					found, changed = c.cluster.Topics([]string{name})
				case <-c.ctx.Done():
					return
				}
			}
		})
	}
}

// abortRead makes the current or next loop or Poll fail with err.
func (c *Consumer) abortRead(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pendingErr = err
	chans.Notify(c.wakeDelivery)
}

func (c *Consumer) stateForTest() testhook.ConsumerState {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := &c.membership
	s := testhook.ConsumerState{
		Group: c.cfg.Group, Member: c.cfg.Member, Topics: c.subscription.names, Uncommitted: c.cfg.Uncommitted,
		Reader: c.testHooks.reader, Reading: c.loopOrPollActive, Processing: c.appProcessingRecords,
		Rebalancing: c.closing || m.rebalanceWorkerRunning || m.session != nil && !m.sessionEnded && m.session.Epoch() == group.Join,
	}
	if c.cfg.Matcher != nil && c.started && (c.subscription.pending || !c.cfg.Matcher.MatchesSettled()) {
		s.Topics, s.Rebalancing = nil, true
	}
	for _, tp := range c.cfg.Partitions {
		s.Partitions = append(s.Partitions, testhook.Partition{Topic: tp.Topic, Number: int(tp.Partition)})
	}
	for _, p := range c.partitions {
		pos := testhook.Position{Topic: p.name.Topic, Number: int(p.name.Partition), TopicID: p.id.Topic, Next: -1, Paused: p.paused}
		if p.hasPosition {
			pos.Next = int64(p.nextOffset)
		}
		s.Positions = append(s.Positions, pos)
		s.Rebalancing = s.Rebalancing || p.revoking && c.cfg.Drainer != nil // no job runs while it is drained
	}
	return s
}

func (c *Consumer) belongsToHandler() bool {
	return slices.ContainsFunc(c.testHooks.registry.Handlers.All(), func(h testhook.Handler) bool { return h.Group == c.cfg.Group })
}

// interceptCommit runs a commit that the application has requested, subject to the faults that a
// test has armed. The commits of package handle are exempt, because it repeats a failed one and the
// application never sees the error.
func (c *Consumer) interceptCommit(commit func() error) (err error) {
	r := c.testHooks.registry
	if r == nil || c.belongsToHandler() {
		return commit()
	}
	fault, triggered := r.Intercept(c.testHooks.observer, testhook.Write{Group: c.cfg.Group}, func() bool {
		err = commit()
		return err == nil
	})
	if triggered {
		err = &CommitError{Group: c.cfg.Group, Unknown: fault.Unknown, Err: testhook.ErrInjected}
		c.countCommitError(err)
	}
	return err
}
