package keystate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/backlog"
	"github.com/samsalog/samsa/service/internal/rename"
)

// ErrProgressLost means that the group's commits no longer say which records the values reflect.
var ErrProgressLost = errors.New("the group's progress is lost")

// A mark is a record of the owner topic. It is part of the first transaction for a partition of the input,
// so it distinguishes a commit that has expired or was deleted from one that never existed.
type mark struct {
	Partition samsa.PartitionID `json:"partition"`
	InputID   string            `json:"input_id"`
	OwnerID   string            `json:"owner_id"`
}

// appliesTo is false for the mark of an input that has been recreated. A restore with new IDs changes both IDs.
func (m mark) appliesTo(current mark) bool {
	return m.Partition == current.Partition && (m.InputID == current.InputID || m.OwnerID != current.OwnerID)
}

func (b *Binding) markOf(p samsa.PartitionID) mark {
	return mark{p, b.input.ID.String(), b.owner.ID.String()}
}

// Mark returns the record that a transaction with a position of tp must include, unless an earlier one has.
func (b *Binding) Mark(tp samsa.TopicPartition) (rec samsa.Record, needed bool) {
	m := b.markOf(tp.Partition)
	if tp.Topic != b.Input || slices.Contains(b.marks, m) {
		return samsa.Record{}, false
	}
	value, _ := json.Marshal(m) // strings and integers cannot fail
	return samsa.Record{Topic: b.owner.Config.Name, Value: value}, true
}

// CheckProgress returns [ErrProgressLost] if handlers that start at these commits would apply records twice.
func (b *Binding) CheckProgress(ctx context.Context, commits ...samsa.Position) error {
	c, marks, err := b.readOwnerTopic(ctx, -1)
	if err == nil && c != nil && c.Group != b.Group {
		return fmt.Errorf("%w: group %q was renamed to %q", ErrProgressLost, b.Group, c.Group)
	}
	if err != nil || len(marks) == 0 {
		return err
	}
	return b.checkCommits(ctx, marks, commits)
}

// checkAdoption fails unless the group has an offset in each partition of the input that has records. Values
// without a claim may have been computed from those, and no mark says so.
func (b *Binding) checkAdoption(ctx context.Context) error {
	if c, _, err := b.readOwnerTopic(ctx, -1); err != nil || c != nil { // restored, or another member was faster
		return err
	}
	commits, err := rename.StableCommits(ctx, b.client, b.Group, b.Input)
	if err != nil {
		return err
	}
	commits = slices.DeleteFunc(commits, func(c window.Commit) bool { return c.Offset >= 0 })
	hasRecords, err := parallel.Map(ctx, commits, func(ctx context.Context, c window.Commit) (bool, error) {
		start, end, err := b.client.Topic(b.Input).Partition(c.Partition).Bounds(ctx)
		return start < end.Offset, err
	})
	if err != nil {
		return err
	}
	var missing []samsa.PartitionID
	for i, c := range commits {
		if hasRecords[i] {
			missing = append(missing, c.Partition)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	return fmt.Errorf("%w: topic %q has values, but group %q has no offsets for partitions %v of topic %q, so it could count records twice; run the group that has computed the values, or reset those partitions to the first records that the values lack",
		ErrConflict, b.State, b.Group, missing, b.Input)
}

// checkGroup is like CheckProgress for all commits of the group.
func (b *Binding) checkGroup(ctx context.Context) error {
	if len(b.marks) == 0 {
		return nil
	}
	info, err := b.router.Groups().Describe(ctx, b.Group)
	if err != nil && !errors.Is(err, samsa.ErrUnknownGroup) {
		return err
	}
	commits := make([]samsa.Position, len(b.input.Partitions))
	for p := range commits {
		commits[p] = samsa.Position{Topic: b.Input, Partition: samsa.PartitionID(p), Offset: -1}
	}
	for _, c := range info.Commits {
		t, _ := b.router.View.TopicByID(c.ID.Topic)
		pos := samsa.Position{Topic: t.Config.Name, Partition: c.ID.Partition, Offset: c.Commit.Offset, Metadata: c.Commit.Metadata}
		switch {
		case c.ID.Topic == b.input.ID && int(pos.Partition) < len(b.input.Partitions):
			commits[pos.Partition] = pos
		case pos.Topic == topics.ForwardTopic(b.Group, b.Input), pos.Topic == topics.RequeueTopic(b.Group):
			commits = append(commits, pos)
		}
	}
	return b.checkCommits(ctx, b.marks, commits)
}

func (b *Binding) checkCommits(ctx context.Context, marks []mark, commits []samsa.Position) error {
	var missing []samsa.PartitionID
	for _, pos := range commits {
		current := b.markOf(pos.Partition)
		if pos.Topic == b.Input && pos.Offset < 0 && slices.ContainsFunc(marks, func(m mark) bool { return m.appliesTo(current) }) {
			missing = append(missing, pos.Partition)
		}
		if err := b.checkWaitTopic(ctx, window.ParseCommit(pos)); err != nil {
			return err
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w: group %q has no offsets for partitions %v of topic %q, whose records state %q has counted; reset those partitions to the time at which the handlers stopped, or restore the whole service from a backup",
			ErrProgressLost, b.Group, missing, b.Input, b.State)
	}
	return nil
}

func (b *Binding) checkWaitTopic(ctx context.Context, c window.Commit) error {
	if !c.NeedsWaitLog() {
		return nil
	}
	name := topics.WaitTopic(b.Group, c.Topic)
	t, err := b.router.Find(ctx, name)
	if errors.Is(err, samsa.ErrUnknownTopic) || err == nil && backlog.Fingerprint(t.ID) != c.Checkpoint.Log {
		return fmt.Errorf("%w: topic %q was deleted, so it is unknown which records of %s/%d from offset %d state %q has counted; restore the whole service from a backup, or reset that partition to skip or repeat them",
			ErrProgressLost, name, c.Topic, c.Partition, c.Offset, b.State)
	}
	return err
}
