package samsa

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/broker/leftover"
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// deleteUnusedOffsets deletes offsets of a group that has members. notEmpty is the error that names them.
func (g *Group) deleteUnusedOffsets(ctx context.Context, ps []Position, deletions []offsets.PartitionCommit, notEmpty error) error {
	if err := g.checkNoWaitingRecords(ctx, ps, deletions); err != nil {
		return fmt.Errorf("%w; %w", notEmpty, err)
	}
	err := g.router.DeleteUnusedOffsets(ctx, g.name, deletions)
	if errors.Is(err, ErrUnknownGroup) { // the response of a share group
		return notEmpty
	}
	return err
}

// checkNoWaitingRecords fails if the group's handlers keep records that depend on its offsets in the
// topics of ps.
func (g *Group) checkNoWaitingRecords(ctx context.Context, ps []Position, deletions []offsets.PartitionCommit) error {
	var names []string
	for _, p := range ps {
		names = append(names, topics.WaitTopic(g.name, p.Topic))
		if _, role := topics.ParseName(p.Topic); role.OfProcess() || group.IsRequeueTopic(g.name, p.Topic) {
			names = append(names, p.Topic)
		}
	}
	slices.Sort(names)
	return parallel.Do(ctx, slices.Compact(names), func(ctx context.Context, name string) error {
		t, err := g.router.Find(ctx, name)
		if errors.Is(err, ErrUnknownTopic) {
			return nil
		}
		if errors.Is(err, ErrDenied) && !g.mayHaveMetadata(ctx, deletions) { // the ACLs do not reveal whether it exists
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
			return fmt.Errorf("topic %q has waiting records; let handlers finish them, or delete that topic", name)
		}
		return nil
	})
}

// mayHaveMetadata reports whether one of the commits to delete has metadata, as those of handlers with
// waiting records do.
func (g *Group) mayHaveMetadata(ctx context.Context, deletions []offsets.PartitionCommit) bool {
	req := offsets.FetchRequest{Group: g.name, MemberEpoch: offsets.NoMember}
	for _, d := range deletions {
		req.Partitions = append(req.Partitions, d.ID)
	}
	resp, err := g.router.FetchOffsets(ctx, req)
	hasMetadata := func(c offsets.FetchAnswer) bool { return c.Commit.Metadata != "" }
	return err != nil || resp.Code != partition.OK || slices.ContainsFunc(resp.Partitions, hasMetadata)
}
