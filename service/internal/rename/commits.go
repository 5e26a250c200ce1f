package rename

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
)

// FinalCommits returns a stopped group's commits in its sources. If it has unfinished jobs, which those
// do not reflect, it returns a topic that holds one instead.
func FinalCommits(ctx context.Context, client *samsa.Client, group string, sources []string) (final []window.Commit, jobTopic string, _ error) {
	var queues []string
	for _, source := range sources {
		queues = append(queues, topics.Queues(group, source)...)
	}
	commits, err := StableCommits(ctx, client, group, slices.Compact(slices.Sorted(slices.Values(queues)))...)
	if err != nil || !slices.ContainsFunc(commits, func(c window.Commit) bool { return c.Offset >= 0 }) {
		return nil, "", err // another member has deleted the group
	}
	unfinished, err := parallel.Map(ctx, commits, func(ctx context.Context, c window.Commit) (bool, error) {
		if _, ok := c.ForAnotherGroup(); !ok || slices.Contains(sources, c.Topic) {
			return false, nil
		}
		return HasUnfinished(ctx, client, c, func(samsa.Record) bool { return true })
	})
	if err != nil {
		return nil, "", err
	}
	for i, c := range commits {
		switch _, ok := c.ForAnotherGroup(); {
		case !ok:
			return nil, topics.WaitTopic(group, c.Topic), nil
		case unfinished[i]:
			return nil, c.Topic, nil
		case c.Offset >= 0 && slices.Contains(sources, c.Topic):
			final = append(final, c)
		}
	}
	return final, "", nil
}

// HasUnfinished reports whether the partition of c has an unfinished record for which counts is true.
func HasUnfinished(ctx context.Context, client *samsa.Client, c window.Commit, counts func(samsa.Record) bool) (bool, error) {
	part := client.Topic(c.Topic).Partition(c.Partition)
	start, end, err := part.Bounds(ctx)
	if err != nil {
		return false, err
	}
	from := min(max(start, c.ResumeOffset()), end.Offset)
	for rec, err := range part.Range(ctx, from, -1) {
		if err != nil {
			return false, err
		}
		if c.Unfinished(rec.Offset) && counts(rec) {
			return true, nil
		}
	}
	return false, nil
}

// StableCommits returns a group's commit, or offset -1, for each partition of the topics that exist. It
// fails while a transaction may still change one.
func StableCommits(ctx context.Context, client *samsa.Client, group string, names ...string) ([]window.Commit, error) {
	router := unexported.Router(client)
	if err := router.Sync(ctx); err != nil {
		return nil, err
	}
	topicOf := make(map[partition.ID]string)
	for _, name := range names {
		if err := router.ReadDenial(ctx, name); err != nil {
			return nil, err
		}
		t, _ := router.View.Topic(name)
		for p := range t.Partitions {
			topicOf[partition.ID{Topic: t.ID, Partition: samsa.PartitionID(p)}] = name
		}
	}
	answers, err := cluster.StableOffsets(ctx, router, group, slices.Collect(maps.Keys(topicOf)))
	if err != nil {
		return nil, err
	}
	var commits []window.Commit
	for _, a := range answers {
		pos := samsa.Position{Topic: topicOf[a.ID], Partition: a.ID.Partition, Offset: -1}
		if a.Found {
			pos.Offset = a.Commit.Offset
			pos.Epoch = a.Commit.Epoch
			pos.Metadata = a.Commit.Metadata
		}
		commits = append(commits, window.ParseCommit(pos))
	}
	return commits, nil
}

// CommitMoved commits positions that another group has reached. Unlike [samsa.Group.Commit], it keeps an
// epoch that precedes a loss of records, so the group continues at the first lost offset.
func CommitMoved(ctx context.Context, client *samsa.Client, group string, positions []samsa.Position) error {
	router := unexported.Router(client)
	op := fmt.Sprintf("group %.32q", group)
	commits := make([]offsets.PartitionCommit, len(positions))
	for i, p := range positions {
		id, err := router.ResolvePartition(ctx, p.Topic, p.Partition)
		if err != nil {
			return cluster.WrapError(op, err)
		}
		commits[i] = offsets.PartitionCommit{ID: id, Offset: p.Offset, Epoch: max(p.Epoch, log.NoEpoch), Metadata: p.Metadata}
	}
	if len(commits) == 0 {
		return nil
	}
	return cluster.WrapError(op, router.Groups().CommitFor(ctx, group, commits))
}
