package remote

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
)

// Copy copies the records of a topic from one cluster to another, for example from Samsa to Kafka.
// Each record keeps its partition, key, value, headers and timestamp, but may get another offset.
// Before calling Copy, stop the producers and the groups, and create the topic in the target
// cluster with the same number of partitions.
//
// # Groups
//
// Every group that has committed offsets in the topic resumes at the same record in the target
// cluster. Each named group must be one of them. Copy replaces offsets that a group has committed in
// the target cluster only if the group is named, and never moves them back. In a partition where
// a group has no offset, it resumes at the first record.
//
// Groups of package service/handle keep their open records, attempt counts and delays. Their
// waiting and scheduled records, dead letters and requeued records are copied too, and Copy creates
// the topics for them. Any other commit metadata is copied unchanged. For groups with
// [samsa.ExternalOffsets], use [CopyWithExternalOffsets].
//
// The topic's pending jobs and remembered IDs, from package service, move with it. Every App in the
// source cluster that may deliver them must be stopped.
//
// # Checks
//
// Copy first reads the whole topic. It writes nothing, and its error names the remedy, if
//
//   - a group is running in either cluster, or the topic is still growing;
//   - the target topic contains records other than those of an earlier call;
//   - the target topic would compact records sooner than the source, or expire the keys of a compacted one;
//   - the target is Kafka, and a record's timestamp is nearly as old as the topic's Retention;
//   - the target topic would reject a record, or replace its timestamp;
//   - the target topic could delete a scheduled record before it is due;
//   - a record that waits for handlers has been removed from the topic, and exists only in their wait topic;
//   - producers would send a key to another partition. See [Kafka.XXHash64].
//
// After writing, Copy reads the new records back, and verifies their count and checksum. It commits
// the groups' offsets last, and only if the source has not changed in the meantime.
//
// # Resuming
//
// If Copy fails, or its process is killed, call it again. It compares the records that the target
// already has with the source, and appends the rest. If retention and compaction have removed so
// many records in the meantime that the comparison is inconclusive, it asks for a new target topic.
func Copy(ctx context.Context, from, to *samsa.Client, topic string, groups ...string) error {
	return CopyWithExternalOffsets(ctx, from, to, topic, nil, groups...)
}

// CopyWithExternalOffsets is like [Copy], but also moves the groups in external, which maps the
// name of a group to its ConsumerConfig.ExternalOffsets. It stores the translated offsets under the
// ID of the target topic, and leaves those of the source topic unchanged.
//
// Both functions fail if a group's commits show that it has external offsets, and external lacks it.
// They cannot recognize a group that never commits or sets its own commit metadata, or that last
// ran with Samsa 0.2.0 or earlier.
func CopyWithExternalOffsets(
	ctx context.Context, from, to *samsa.Client, topic string, external map[string]samsa.ExternalOffsets, groups ...string,
) error {
	m := &migration{
		from: unexported.Router(from), to: unexported.Router(to), target: to,
		topic: topic, named: slices.Concat(groups, slices.Sorted(maps.Keys(external))), external: external,
	}
	if err := m.run(ctx); err != nil {
		return fmt.Errorf("remote: copy topic %q: %w", topic, err)
	}
	return nil
}

// A migration is one call of Copy. It keeps no state outside the process: the records in the target
// are its only checkpoint.
type migration struct {
	from, to *cluster.Router
	target   *samsa.Client // the owner of to
	topic    string
	named    []string // the groups that the caller has named, including the keys of external
	external map[string]samsa.ExternalOffsets
}

func (m *migration) run(ctx context.Context) error {
	if m.from == nil || m.to == nil {
		return errors.New("a client is nil")
	}
	copies, err := m.plan(ctx)
	if err != nil {
		return err
	}
	if err := m.checkSourceUnchanged(ctx, copies); err != nil {
		return err
	}
	for _, t := range copies {
		if err := t.copyRecords(ctx, m.target); err != nil {
			return m.inTopic(t.name, err)
		}
	}
	if err := m.checkSourceUnchanged(ctx, copies); err != nil {
		return err
	}
	for _, t := range copies {
		for _, g := range t.groups {
			if err := g.commit(ctx, t); err != nil {
				return m.inTopic(t.name, fmt.Errorf("group %q: %w", g.name, err))
			}
		}
	}
	return m.releaseJobs(ctx, copies)
}

// plan reads and checks everything that is to be copied: the topic, followed by the topics with its
// jobs and the dead letters of its groups. It writes nothing.
func (m *migration) plan(ctx context.Context) ([]*topicCopy, error) {
	if owner, role := topics.ParseName(m.topic); role == topics.Wait {
		return nil, errors.New("it is a wait topic of handlers; skip it, because its records move with the topic that they came from")
	} else if role.OfScheduler() {
		return nil, fmt.Errorf("it holds the jobs of topic %q; skip it, because they move with that topic", owner)
	}
	if err := m.to.Sync(ctx); err != nil { // the caller may just have altered the topic, with another client
		return nil, fmt.Errorf("target cluster: %w", err)
	}
	groups, err := describeGroups(ctx, m.from)
	if err != nil {
		return nil, err
	}
	var copies []*topicCopy
	for names := append([]string{m.topic}, m.schedulerTopics()...); len(copies) < len(names); {
		name := names[len(copies)]
		t, err := m.planTopic(ctx, name, groups)
		if err != nil {
			return nil, m.inTopic(name, err)
		}
		if t.mustCreate {
			t.target.Config = topics.WithReplicationOf(t.target.Config, m.to.TopicAdmin().ReplicationSources(m.sourcesOf(name, groups)...))
		}
		copies = append(copies, t)
		for _, g := range t.groups {
			more, err := deadLetterTopics(ctx, m.from, g.name)
			if err != nil {
				return nil, err
			}
			names = append(names, slices.DeleteFunc(more, func(name string) bool { return slices.Contains(names, name) })...)
		}
	}
	return copies, nil
}

// sourcesOf returns the topics whose records a dead-letter, requeue, forward or job topic holds.
func (m *migration) sourcesOf(name string, groups []group.Info) (sources []string) {
	owner, role := topics.ParseName(name)
	if role.OfScheduler() {
		return []string{owner}
	}
	for _, g := range groups {
		if g.Group != owner {
			continue
		}
		for _, c := range g.Commits {
			t, ok := m.from.View.TopicByID(c.ID.Topic)
			source := t.Config.Name
			if ok && !group.IsRequeueTopic(owner, source) && (role != topics.Forward || name == topics.ForwardTopic(owner, source)) {
				sources = append(sources, source)
			}
		}
	}
	return sources
}

// checkSourceUnchanged returns an error if a producer or a group has been active in the source
// since the topics were planned.
func (m *migration) checkSourceUnchanged(ctx context.Context, copies []*topicCopy) error {
	groups, err := describeGroups(ctx, m.from)
	if err != nil {
		return err
	}
	for _, t := range copies {
		if err := t.checkNoNewRecords(ctx); err != nil {
			return m.inTopic(t.name, err)
		}
		now, err := m.readGroups(ctx, t.source, groups)
		if err != nil {
			return m.inTopic(t.name, err)
		}
		for _, g := range t.groups {
			if err := g.checkNoPendingOffsets(ctx, m.from, t.source); err != nil {
				return m.inTopic(t.name, fmt.Errorf("group %q: %w", g.name, err))
			}
		}
		if !slices.EqualFunc(now, t.groups, (*groupCopy).equal) {
			return m.inTopic(t.name, errors.New("the offsets of a group changed during the copy; stop all groups, and call Copy again"))
		}
	}
	return nil
}

// inTopic adds the name of a topic to err, unless it is the topic that the caller has named.
func (m *migration) inTopic(name string, err error) error {
	if name == m.topic {
		return err
	}
	if _, role := topics.ParseName(name); role.OfScheduler() {
		return fmt.Errorf("topic %q, which holds its jobs: %w", name, err)
	}
	return fmt.Errorf("topic %q, which holds the dead letters of one of its groups: %w", name, err)
}
