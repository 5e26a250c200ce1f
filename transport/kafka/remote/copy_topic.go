package remote

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"golang.org/x/sync/errgroup"
)

// concurrentPartitions is the number of partitions that Copy works on at a time. It bounds the
// memory, because each of them holds a fetch response from either cluster and one batch.
const concurrentPartitions = 4

// A topicCopy is the plan for copying one topic.
type topicCopy struct {
	from, to   *cluster.Router
	name       string
	source     partition.Topic
	target     partition.Topic // has only a Config if mustCreate is set
	mustCreate bool
	plannedAt  time.Time
	partitions []*partitionCopy
	groups     []*groupCopy // sorted by name
}

// planTopic reads a topic in both clusters, and returns an error unless it can be copied without
// loss. groups describes all groups of the source cluster.
func (m *migration) planTopic(ctx context.Context, name string, groups []group.Info) (*topicCopy, error) {
	t := &topicCopy{from: m.from, to: m.to, name: name, plannedAt: time.Now()}
	err := t.findTopics(ctx, name != m.topic)
	if err != nil {
		return nil, err
	}
	if t.groups, err = m.readGroups(ctx, t.source, groups); err != nil {
		return nil, err
	}
	for _, g := range t.groups {
		if g.wait, err = planWaitTopic(ctx, t, g); err != nil {
			return nil, fmt.Errorf("group %q: %w", g.name, err)
		}
	}
	for i := range t.source.Partitions {
		t.partitions = append(t.partitions, &partitionCopy{topic: t, id: partition.PartitionID(i), offsets: newOffsetMap(t.groups, i)})
	}
	if err := t.forEachPartition(ctx, (*partitionCopy).scan); err != nil {
		return nil, err
	}
	var all recordSummary
	for _, p := range t.partitions {
		all.merge(p.summary)
	}
	problems := checkTarget(t.source.Config, t.target.Config, t.to.IsKafka(), all, time.Now())
	for _, g := range t.groups {
		if err := g.check(ctx, t); err != nil {
			problems = append(problems, fmt.Errorf("group %q: %w", g.name, err))
		}
	}
	return t, errors.Join(problems...)
}

// findTopics looks up the topic in both clusters. If it holds dead letters or jobs, the target may lack it.
func (t *topicCopy) findTopics(ctx context.Context, mayCreate bool) (err error) {
	if t.source, err = t.from.TopicAdmin().FindUserTopic(ctx, "source cluster", t.name); err != nil {
		return err
	}
	t.target, err = t.to.Find(ctx, t.name)
	switch want := len(t.source.Partitions); {
	case errors.Is(err, partition.UnknownTopic) && mayCreate:
		t.target.Config, t.mustCreate = initialConfig(t.source.Config), true
		if !t.to.IsKafka() {
			t.target.Config = t.target.Config.WithKeyHashOf(t.source.Config)
		}
	case errors.Is(err, partition.UnknownTopic):
		return fmt.Errorf("target cluster: %w; create it with %d partitions", err, want)
	case err != nil:
		return fmt.Errorf("target cluster: %w", err)
	case t.target.ID == t.source.ID:
		return errors.New("both clients belong to the same cluster")
	case len(t.target.Partitions) != want:
		return fmt.Errorf("it has %d partitions in the other cluster; create it with %d", len(t.target.Partitions), want)
	}
	return nil
}

// copyRecords appends the records that the target lacks, and verifies them. It then moves the
// groups' waiting records.
func (t *topicCopy) copyRecords(ctx context.Context, to *samsa.Client) (err error) {
	if err := t.forEachWaitTopic(func(w *waitTopicCopy) error { return w.prepareTarget(ctx, to) }); err != nil {
		return err
	}
	if t.mustCreate {
		if err := t.to.TopicAdmin().CreateUserTopic(ctx, t.target.Config); err != nil {
			return err
		}
		if t.target, err = t.to.Find(ctx, t.name); err != nil {
			return err
		}
	}
	if err := t.forEachPartition(ctx, (*partitionCopy).appendMissing); err != nil {
		return err
	}
	if err := t.forEachPartition(ctx, (*partitionCopy).verify); err != nil {
		return err
	}
	return t.forEachWaitTopic(func(w *waitTopicCopy) error { return w.copyJobs(ctx, to) })
}

func (t *topicCopy) forEachWaitTopic(do func(*waitTopicCopy) error) error {
	for _, g := range t.groups {
		if g.wait == nil {
			continue
		}
		if err := do(g.wait); err != nil {
			return fmt.Errorf("group %q: wait topic %q: %w", g.name, g.wait.name, err)
		}
	}
	return nil
}

// checkNoNewRecords returns an error if the source topic has grown since it was planned.
func (t *topicCopy) checkNoNewRecords(ctx context.Context) error {
	now, err := t.from.Find(ctx, t.name)
	if err != nil {
		return err
	}
	if now.ID != t.source.ID || len(now.Partitions) != len(t.partitions) {
		return errors.New("it was recreated or got more partitions during the copy; call Copy again")
	}
	return t.forEachPartition(ctx, (*partitionCopy).checkNoNewRecords)
}

// forEachPartition calls do for several partitions at a time, and returns the first error.
func (t *topicCopy) forEachPartition(ctx context.Context, do func(*partitionCopy, context.Context) error) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(concurrentPartitions)
	for _, p := range t.partitions {
		all.Go(func() error {
			err := ctx.Err()
			if err == nil {
				err = do(p, ctx)
			}
			if err != nil {
				return fmt.Errorf("partition %d: %w", p.id, err)
			}
			return nil
		})
	}
	return all.Wait()
}

// deadLetterTopics returns the topics in which package handle keeps a group's dead letters and
// requeued records, except for empty ones.
func deadLetterTopics(ctx context.Context, r *cluster.Router, groupName string) ([]string, error) {
	var names []string
	for _, t := range r.View.Topics() {
		name := t.Config.Name
		isDead := topics.HoldsDeadLetters(groupName, t.Config)
		// If a reader has created one of the group's first two topics, it has further partitions, which stay empty.
		if !isDead && name != topics.RequeueTopic(groupName) && (len(t.Partitions) != 1 || !group.IsRequeueTopic(groupName, name)) {
			continue
		}
		_, start, end, err := r.Bounds(ctx, name, 0)
		if err != nil {
			return nil, err
		}
		if start < end {
			names = append(names, name)
		}
	}
	return names, nil
}

// handlerTopicConfig returns the configuration for the copy of a dead-letter, requeue or wait topic.
// As in package handle, its records never expire.
func handlerTopicConfig(source partition.TopicConfig) partition.TopicConfig {
	c := partition.TopicConfig{Name: source.Name, Partitions: source.Partitions, MaxBatchBytes: source.MaxBatchBytes, Compact: source.Compact}
	if c.Compact {
		c.MinCompactionLag, c.TombstoneRetention = source.MinCompactionLag, source.TombstoneRetention
	} else {
		c.Retention, c.RetentionBytes = -1, -1
	}
	return c
}
