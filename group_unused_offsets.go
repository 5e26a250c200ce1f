package samsa

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/broker/leftover"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// deleteUnusedOffsets deletes offsets of a group that has members. notEmpty is the error that names them.
func (g *Group) deleteUnusedOffsets(ctx context.Context, ps []Position, deletions []offsets.PartitionCommit, notEmpty error) error {
	info, err := g.router.Groups().Describe(ctx, g.name)
	if err != nil {
		return fmt.Errorf("%w; look for waiting records: %w", notEmpty, err)
	}
	topicOf := make(map[partition.ID]string, len(ps))
	for i, d := range deletions {
		topicOf[d.ID] = ps[i].Topic
	}
	if err := checkUnassigned(info.Members, ps, deletions); err != nil {
		return fmt.Errorf("%w; %w", notEmpty, err)
	}
	if err := g.checkNoWaitingRecords(ctx, info, topicOf); err != nil {
		return fmt.Errorf("%w; %w", ErrGroupNotEmpty, err)
	}
	err = g.router.Groups().DeleteUnusedOffsets(ctx, g.name, deletions)
	if errors.Is(err, ErrUnknownGroup) { // a coordinator of 0.10.0 for a share group
		return notEmpty
	}
	return err
}

// checkUnassigned fails if a member holds a partition of one of the topics. The coordinator checks
// that too, but by then the member may have left, with a last commit that has waiting records.
func checkUnassigned(members []group.MemberInfo, ps []Position, deletions []offsets.PartitionCommit) error {
	names := make(map[partition.UUID]string)
	for i, d := range deletions {
		names[d.ID.Topic] = ps[i].Topic
	}
	for _, m := range members {
		for _, id := range slices.Concat(m.Assigned, m.Revoking) {
			if name, ok := names[id.Topic]; ok {
				return fmt.Errorf("%s reads topic %q", m.ID, name)
			}
		}
	}
	return nil
}

// checkNoWaitingRecords fails if the group's handlers keep records that depend on its offsets in the
// partitions of topicOf. They keep them in topics of their own, and in the metadata of the commits.
func (g *Group) checkNoWaitingRecords(ctx context.Context, info group.Info, topicOf map[partition.ID]string) error {
	hasMetadata := false
	for _, c := range info.Commits {
		topic, deleted := topicOf[c.ID]
		if !deleted {
			continue
		}
		unfinished, ok := handlercommit.CountUnfinished(c.Commit.Metadata, c.Commit.Offset)
		if !ok {
			return fmt.Errorf("%s/%d may have waiting records, because the metadata of its handler's commit is unreadable; "+
				"stop the group, and then delete the offsets", topic, c.ID.Partition)
		}
		if unfinished > 0 {
			return waitingRecordsError(topic)
		}
		hasMetadata = hasMetadata || c.Commit.CommitterMetadata() != ""
	}
	return g.checkEmptyQueues(ctx, topicOf, hasMetadata)
}

func waitingRecordsError(topic string) error {
	return fmt.Errorf("topic %q has waiting records; let a handler of the topic finish them, or stop the group", topic)
}

// checkEmptyQueues fails if a topic of the group's handlers holds records that depend on the offsets.
// It skips those that it may not read, unless a commit has metadata, as any with a wait log does.
func (g *Group) checkEmptyQueues(ctx context.Context, topicOf map[partition.ID]string, hasMetadata bool) error {
	sources := make(map[string]string) // by the name of the queue
	for _, topic := range topicOf {
		sources[topics.WaitTopic(g.name, topic)] = topic
		if _, role := topics.ParseName(topic); role.OfProcess() || group.IsRequeueTopic(g.name, topic) {
			sources[topic] = topic
		}
	}
	return parallel.Do(ctx, slices.Sorted(maps.Keys(sources)), func(ctx context.Context, name string) error {
		t, err := g.router.Find(ctx, name)
		if errors.Is(err, ErrUnknownTopic) {
			return nil
		}
		if errors.Is(err, ErrDenied) && !hasMetadata { // the ACLs do not reveal whether it exists
			return nil
		}
		var occupied string
		if err == nil {
			occupied, err = leftover.Occupied(ctx, g.router, topics.Leftover{Topics: []partition.Topic{t}})
		}
		if err != nil {
			return fmt.Errorf("look for waiting records: %w", err)
		}
		if occupied != "" {
			return waitingRecordsError(sources[name])
		}
		return nil
	})
}
