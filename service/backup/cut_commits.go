package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/backup/internal/archive"
)

// readCommits returns the sorted commits of all groups.
func readCommits(ctx context.Context, r *cluster.Router) ([]archive.Commit, error) {
	names, err := listGroups(ctx, r)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		err := cluster.ValidateGroupName(name) // Kafka allows longer names
		if err != nil {
			r.Logger.Warn("group not backed up", "group", name, "error", err)
		}
		return err != nil
	})
	byGroup := make([][]archive.Commit, len(names))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(cutParallelism)
	for i, name := range names {
		g.Go(func() (err error) {
			if byGroup[i], err = readGroupCommits(ctx, r, name); err != nil && !errors.Is(err, partition.UnknownGroup) {
				return fmt.Errorf("group %q: %w", name, err)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return slices.SortedFunc(slices.Values(slices.Concat(byGroup...)), archive.Commit.Compare), nil
}

// listGroups is [cluster.GroupClient.CompleteNames] in one round trip.
func listGroups(ctx context.Context, r *cluster.Router) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	t, known := r.View.Topic(topics.Offsets)
	if !known || r.IsKafka() {
		return r.Groups().CompleteNames(ctx)
	}
	names := make([][]string, len(t.Partitions))
	g, ctx := errgroup.WithContext(ctx)
	for i := range names {
		g.Go(func() (err error) {
			names[i], err = r.Groups().NamesIn(ctx, []partition.PartitionID{partition.PartitionID(i)})
			return err
		})
	}
	err := g.Wait()
	return slices.Sorted(slices.Values(slices.Concat(names...))), err
}

func readGroupCommits(ctx context.Context, r *cluster.Router, group string) ([]archive.Commit, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	info, err := r.Groups().Describe(ctx, group)
	if err != nil {
		return nil, err
	}
	if info.Share && r.IsKafka() { // its commits would restore a consumer group, which would take its name
		return nil, nil
	}
	answers := info.Commits
	if uncommitted := uncommittedPartitions(r, answers); len(uncommitted) > 0 {
		more, err := fetchOffsets(ctx, r, offsets.FetchRequest{Group: group, MemberEpoch: offsets.NoMember, Partitions: uncommitted})
		if err != nil {
			return nil, err
		}
		answers = slices.Concat(answers, more.Partitions)
	}
	var commits []archive.Commit
	for _, a := range answers {
		if a.Found {
			commits = append(commits, archive.Commit{Group: group, ID: a.ID, Offset: a.Commit.Offset, Epoch: a.Commit.Epoch, Metadata: a.Commit.Metadata})
		} else if a.Younger {
			commits = append(commits, archive.Commit{Group: group, ID: a.ID, Offset: archive.FromStart, Epoch: log.NoEpoch})
		}
	}
	for i := range commits {
		commits[i].GroupCreated = info.Began
	}
	return commits, nil
}

// uncommittedPartitions returns the other partitions of the topics that have commits. It omits topics
// that are being restored, because a fetch of their offsets would wait.
func uncommittedPartitions(r *cluster.Router, commits []offsets.FetchAnswer) []partition.ID {
	committed, seen := make(map[partition.ID]bool), make(map[partition.UUID]bool)
	for _, c := range commits {
		committed[c.ID] = true
	}
	var others []partition.ID
	for _, c := range commits {
		if seen[c.ID.Topic] || r.RestoreMark(c.ID.Topic) != "" {
			continue
		}
		seen[c.ID.Topic] = true
		t, _ := r.View.TopicByID(c.ID.Topic)
		for i := range t.Partitions {
			if id := (partition.ID{Topic: t.ID, Partition: partition.PartitionID(i)}); !committed[id] {
				others = append(others, id)
			}
		}
	}
	return others
}

func fetchOffsets(ctx context.Context, r *cluster.Router, req offsets.FetchRequest) (offsets.FetchResponse, error) {
	for {
		_, changed := r.View.Changed()
		resp, err := r.FetchOffsets(ctx, req)
		if err != nil && resp.Code == partition.Denied {
			return resp, err
		}
		if err == nil && !resp.Code.Retriable() {
			return resp, resp.Code.Err()
		}
		if err := r.Pause(ctx, changed); err != nil {
			return resp, err
		}
	}
}
