package samsatest

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/testhook"
)

// Redeliver delivers all records of a topic to a group again, with their original offsets, as
// happens after a crash that loses the group's commits. Use it to check that the group's consumers
// or handlers are idempotent. It calls [Cluster.WaitIdle] before and after.
//
// If the group has no members, the next one receives the records. The test fails if the group has
// never read the topic. Kafka clients cannot be told to seek, so they lose their sessions, and rejoin after their
// next heartbeat. franz-go reports that as an error of a poll.
//
// A scheduled record that is not due yet is still handled only once. A retry that is due after the
// timeout fails the test, because it often reveals a handler that is not idempotent. If the retry is
// intended, stop the service first.
//
// Redeliver resets the group's offsets, so even exactly-once output is written again, and state counts the records again.
// To test exactly-once processing, use [Cluster.FailNextTransaction].
func (c *Cluster) Redeliver(t testing.TB, group, topic string) {
	t.Helper()
	k, end := c.begin(t, "Redeliver(%q, %q)", group, topic)
	defer end()
	k.requireTopic(topic)
	k.waitIdle()
	info, err := k.client.Group(group).Info(k.ctx)
	k.must(err)
	if !slices.ContainsFunc(info.Partitions, func(p samsa.GroupPartition) bool { return p.Topic == topic }) {
		k.must(errors.New("the group has never read the topic"))
	}
	starts, err := k.client.Group(group).Positions(k.ctx, samsa.StartEarliest, topic)
	k.must(err)
	if len(info.Members) == 0 {
		k.must(k.client.Group(group).Commit(k.ctx, starts...))
		return
	}
	if c.hasKafkaMember(info) {
		c.redeliverByEviction(t, info, starts)
		return
	}
	owners := c.consumersByPartition(group)
	for _, start := range starts {
		p := testhook.Partition{Topic: topic, Number: int(start.Partition)}
		owner, ok := owners[p]
		if !ok {
			k.must(fmt.Errorf("no consumer of the cluster's clients reads %s/%d for the group; start one, or stop the group's other members", topic, p.Number))
		}
		k.must(owner.Seek(p, int64(start.Offset)))
	}
	k.waitIdle()
}

// consumersByPartition returns the consumer that reads each partition for a group.
func (c *Cluster) consumersByPartition(group string) map[testhook.Partition]testhook.Consumer {
	owners := make(map[testhook.Partition]testhook.Consumer)
	for _, consumer := range c.hooks.Consumers.All() {
		if state := consumer.State(); state.Group == group {
			for _, pos := range state.Positions {
				owners[pos.Partition] = consumer
			}
		}
	}
	return owners
}

func (c *Cluster) hasKafkaMember(group samsa.GroupInfo) bool {
	var ids []string
	for _, e := range c.hooks.Endpoints.All() {
		ids = append(ids, e.State().Members...)
	}
	return slices.ContainsFunc(group.Members, func(m samsa.MemberInfo) bool { return slices.Contains(ids, m.ID) })
}

// redeliverByEviction empties a group, resets its offsets, and waits until its members have rejoined and are idle.
func (c *Cluster) redeliverByEviction(t testing.TB, before samsa.GroupInfo, starts []samsa.Position) {
	t.Helper()
	c.allowForRecovery(0)
	k, end := c.begin(t, "Redeliver(%q, %q)", before.Name, starts[0].Topic)
	defer end()
	group := k.client.Group(before.Name)
	k.poll(func() error {
		for _, e := range c.hooks.Endpoints.All() {
			e.Evict(k.ctx, before.Name)
		}
		c.evict(slices.DeleteFunc(c.hooks.Consumers.All(), func(con testhook.Consumer) bool { return con.State().Group != before.Name }))
		return group.Commit(k.ctx, starts...) // fails if a member has rejoined already
	})
	k.poll(func() error {
		now, err := group.Info(k.ctx)
		if err == nil && len(now.Members) == 0 {
			return errors.New("no member has rejoined the group after losing its session")
		}
		return err
	})
	k.waitIdle()
}
