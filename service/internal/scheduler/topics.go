package scheduler

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// maxBatchBytes is the highest limit that a broker accepts, so any record of the topic fits.
const maxBatchBytes = partition.LargestBatch

// names identifies the parts of one topic's scheduler.
type names struct{ topic, commands, table, group string }

func namesOf(topic string) names {
	return names{topic, topics.JobCommandTopic(topic), topics.JobTableTopic(topic), topics.SchedulerGroup(topic)}
}

// topicIDs changes if one of a scheduler's topics is recreated.
type topicIDs struct{ commands, table partition.UUID }

// lookUp reports whether both topics are in service, according to the cached metadata. A table is not
// compacted while remote.Copy fills it.
func (n names) lookUp(router *cluster.Router) (ids topicIDs, ok bool) {
	commands, hasCommands := router.View.Topic(n.commands)
	table, hasTable := router.View.Topic(n.table)
	complete := table.Config.Compact || table.Config.MaxBatchBytes == 0 // Kafka may hide the settings
	return topicIDs{commands.ID, table.ID}, hasCommands && hasTable && complete && router.RestoreMark(table.ID) == ""
}

// isUsed reports whether a job has ever been sent.
func (n names) isUsed(ctx context.Context, router *cluster.Router) (bool, error) {
	_, err := router.Find(ctx, n.table)
	if errors.Is(err, samsa.ErrUnknownTopic) && !router.AwaitsRestore(n.table) {
		return false, nil
	}
	return err == nil, err
}

// ensureTopics creates the missing topics, and rejects existing ones that could lose jobs.
func (n names) ensureTopics(ctx context.Context, router *cluster.Router) error {
	if len(n.topic) > topics.MaxScheduledNameBytes {
		return fmt.Errorf("%w: the name of a topic with jobs may have %d bytes", samsa.ErrInvalidTopic, topics.MaxScheduledNameBytes)
	}
	if err := n.ensureTopic(ctx, router, topics.JobCommands, n.commands); err != nil {
		return err
	}
	return n.ensureTopic(ctx, router, topics.JobTable, n.table)
}

func (n names) ensureTopic(ctx context.Context, router *cluster.Router, role topics.Role, name string) error {
	want := role.Settings(name)
	err := router.TopicAdmin().EnsureSupporting(ctx, role, want, n.topic)
	if have, exists := router.TopicConfig(name); exists && err == nil {
		err = checkSettings(have, want.Compact)
	}
	if err != nil {
		return fmt.Errorf("jobs need topic %q: %w", name, err)
	}
	return nil
}

func checkSettings(c samsa.TopicConfig, compact bool) error {
	switch {
	case c.Partitions > 1:
		return fmt.Errorf("%w: it must have one partition", samsa.ErrInvalidTopic)
	case c.MaxBatchBytes == 0: // Kafka hides the settings from this client
	case compact && (!c.Compact || c.CompactAndDelete):
		return fmt.Errorf("%w: it must have Compact, and not CompactAndDelete; if remote.Copy was interrupted, call it again", samsa.ErrInvalidTopic)
	case !compact && (c.Compact || c.Retention > 0 || c.RetentionBytes > 0):
		return fmt.Errorf("%w: it must have a Retention and RetentionBytes of -1, and no compaction", samsa.ErrInvalidTopic)
	}
	return nil
}

// trimDelay is the minimum time for which applied commands stay. A backup that has read a commit must
// still find the commands after it.
const trimDelay = time.Minute

// A trimmer decides when to delete applied commands.
type trimmer struct {
	before samsa.Offset
	at     time.Time // when the commands below before may be deleted; zero if they have been
}

// step returns the offset below which to delete now, or 0.
func (t *trimmer) step(now time.Time, committed samsa.Offset) (before samsa.Offset) {
	if !t.at.IsZero() && !now.Before(t.at) {
		before, t.at = t.before, time.Time{}
	}
	if t.at.IsZero() && committed > t.before {
		t.before, t.at = committed, now.Add(trimDelay)
	}
	return before
}
