package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/service/handle/window"
)

// copiedCommitMetadata replaces empty metadata where a commit must be recognizable as Copy's.
const copiedCommitMetadata = "samsa.copied"

// A groupCopy holds the positions of one group in a source topic.
type groupCopy struct {
	name      string
	named     bool
	store     samsa.ExternalOffsets // nil if the group resumes at its commits
	positions []samsa.Position      // by partition; only Offset and Metadata are set
	wait      *waitTopicCopy        // nil if the group has no wait topic for the topic
}

func (g *groupCopy) equal(other *groupCopy) bool {
	return g.name == other.name && slices.Equal(g.positions, other.positions)
}

// describeGroups describes all groups of the source cluster. Afterwards, the router's view has all
// topics that they refer to.
func describeGroups(ctx context.Context, r *cluster.Router) ([]group.Info, error) {
	names, err := r.Groups().CompleteNames(ctx)
	if err != nil {
		return nil, fmt.Errorf("source cluster: %w", err)
	}
	var all []group.Info
	for _, name := range names {
		switch info, err := r.Groups().Describe(ctx, name); {
		case err == nil:
			all = append(all, info)
		case !errors.Is(err, partition.UnknownGroup):
			return nil, fmt.Errorf("source cluster: group %q: %w", name, err)
		}
	}
	return all, r.Sync(ctx)
}

// readGroups returns the groups that have a position in a source topic, sorted by name. all
// describes the groups of the source cluster.
func (m *migration) readGroups(ctx context.Context, t partition.Topic, all []group.Info) ([]*groupCopy, error) {
	infos := make(map[string]group.Info)
	names := slices.Clone(m.named)
	for _, info := range all {
		infos[info.Group], names = info, append(names, info.Group)
	}
	slices.Sort(names)
	var groups []*groupCopy
	for _, name := range slices.Compact(names) {
		g := &groupCopy{name: name, named: slices.Contains(m.named, name), store: m.external[name]}
		info, exists := infos[name]
		found, err := g.readPositions(ctx, t, info)
		switch {
		case err != nil:
			return nil, fmt.Errorf("group %q: %w", name, err)
		case slices.ContainsFunc(info.Members, func(member group.MemberInfo) bool { return mayRead(member, t, found) }):
			return nil, fmt.Errorf("group %q in the source cluster: %w; stop its consumers, and wait for the sessions of crashed ones to expire",
				name, samsa.ErrGroupNotEmpty)
		case found:
			groups = append(groups, g)
		case !g.named || t.Config.Name != m.topic:
		case !exists && g.store == nil:
			return nil, fmt.Errorf("group %q in the source cluster: %w", name, samsa.ErrUnknownGroup)
		default:
			return nil, fmt.Errorf("group %q has committed nothing in the topic", name)
		}
	}
	return groups, nil
}

// mayRead reports whether a member may be reading a topic. If its subscription is unknown, that is
// assumed of the topics in which its group has offsets.
func mayRead(m group.MemberInfo, t partition.Topic, hasOffsets bool) bool {
	inTopic := func(id partition.ID) bool { return id.Topic == t.ID }
	return !m.Away && (slices.Contains(m.Topics, t.Config.Name) || slices.ContainsFunc(m.Assigned, inTopic) || len(m.Topics) == 0 && hasOffsets)
}

// readPositions sets g.positions, and reports whether the group has any in the topic.
//
// A partition without one gets offset 0. The group has not read it yet, and on Kafka, StartLatest
// would skip the copied records.
func (g *groupCopy) readPositions(ctx context.Context, t partition.Topic, info group.Info) (found bool, err error) {
	g.positions = make([]samsa.Position, len(t.Partitions))
	if g.store != nil {
		stored, err := g.storedOffsets(ctx, t)
		for i, offset := range stored {
			g.positions[i] = samsa.Position{Offset: max(offset, 0), Metadata: consume.ExternalCommitMetadata}
			found = found || offset >= 0
		}
		return found, err
	}
	for _, c := range info.Commits {
		if c.ID.Topic != t.ID || int(c.ID.Partition) >= len(g.positions) {
			continue
		}
		pos := samsa.Position{Offset: c.Commit.Offset, Metadata: c.Commit.CommitterMetadata()}
		switch {
		case info.Share: // its commits would create a consumer group, which would take its name
			return false, errors.New("it is a share group, whose progress cannot be copied; let it finish its records, and delete it")
		case pos.Metadata == consume.ExternalCommitMetadata:
			return false, errors.New("it has ExternalOffsets, and would process all records again; " +
				"pass them to CopyWithExternalOffsets or, if it no longer uses them, commit its offsets again")
		case group.IsRequeueTopic(g.name, t.Config.Name) && pos.Metadata == "" && c.Commit.Epoch < 0:
			pos.Offset = 0 // handlers ignore an offset reset in a requeue topic
		}
		g.positions[c.ID.Partition], found = pos, true
	}
	return found, nil
}

var errPendingOffsets = errors.New("an unfinished transaction may commit its offsets; wait until that has ended, and call Copy again")

// checkNoPendingOffsets returns an error if a transaction may still commit the group's offsets in a
// topic. It can do so after its member has left.
func (g *groupCopy) checkNoPendingOffsets(ctx context.Context, r *cluster.Router, t partition.Topic) error {
	req := offsets.FetchRequest{Group: g.name, MemberEpoch: offsets.NoMember}
	for i := range t.Partitions {
		req.Partitions = append(req.Partitions, partition.ID{Topic: t.ID, Partition: partition.PartitionID(i)})
	}
	policy := cluster.RetryPolicy{Terminal: []error{errPendingOffsets}}
	last, stopped := r.RetryCoordinator(ctx, policy, func(ctx context.Context) (partition.Code, error) {
		resp, err := r.FetchOffsets(ctx, req)
		switch {
		case len(resp.Pending) > 0:
			return resp.Code, errPendingOffsets
		case resp.Code == partition.UnknownGroup:
			return partition.OK, err
		}
		return resp.Code, err
	})
	return cmp.Or(stopped, last)
}

// storedOffsets returns the group's external offsets in a topic by partition, with -1 for none.
func (g *groupCopy) storedOffsets(ctx context.Context, t partition.Topic) ([]log.Offset, error) {
	keys := make([]samsa.StoredPartition, len(t.Partitions))
	for i := range keys {
		keys[i] = storedPartition(t, i)
	}
	stored, err := g.store.Next(ctx, g.name, keys)
	if err == nil && len(stored) != len(keys) {
		err = fmt.Errorf("%d offsets for %d partitions", len(stored), len(keys))
	}
	if err != nil {
		return nil, fmt.Errorf("read external offsets: %w", err)
	}
	return stored, nil
}

func storedPartition(t partition.Topic, i int) samsa.StoredPartition {
	return samsa.StoredPartition{Topic: t.Config.Name, TopicID: t.ID.String(), Partition: partition.PartitionID(i)}
}

// translated returns the group's position in a partition of the target.
func (g *groupCopy) translated(p *partitionCopy) samsa.Position {
	if g.wait != nil {
		return g.wait.logs[p.id].Position(g.wait.destination(p))
	}
	pos := window.Translate(g.positions[p.id], p.offsets.translate)
	// In a requeue topic, handlers would take a commit with neither epoch nor metadata for an offset
	// reset. For a group that is not named, the metadata identifies the commits of an earlier call.
	if pos.Metadata == "" && (group.IsRequeueTopic(g.name, p.topic.name) || !g.named) {
		pos.Metadata = copiedCommitMetadata
	}
	return pos
}

// check returns an error unless the group can be moved. The partitions must have been scanned.
func (g *groupCopy) check(ctx context.Context, t *topicCopy) error {
	for _, p := range t.partitions {
		if offset := g.positions[p.id].Offset; offset > p.source.end {
			return fmt.Errorf("%w: it is at offset %d of partition %d, which ends at %d; reset it", samsa.ErrOutOfRange, offset, p.id, p.source.end)
		}
	}
	if g.wait != nil {
		if err := g.wait.checkOriginals(); err != nil {
			return err
		}
	}
	if g.store != nil && !t.mustCreate {
		stored, err := g.storedOffsets(ctx, t.target)
		if err != nil {
			return err
		}
		for _, p := range t.partitions {
			if stored[p.id] >= 0 {
				if err := g.checkStoredOffset(p, stored[p.id]); err != nil {
					return err
				}
			}
		}
	}
	return g.checkTargetGroup(ctx, t)
}

// checkTargetGroup returns an error if the group is running in the target cluster, or has offsets
// there that Copy must not replace.
func (g *groupCopy) checkTargetGroup(ctx context.Context, t *topicCopy) error {
	info, err := t.to.Groups().Describe(ctx, g.name)
	switch {
	case errors.Is(err, partition.UnknownGroup):
		return nil
	case err != nil:
		return fmt.Errorf("target cluster: %w", err)
	case len(info.Members) > 0:
		return fmt.Errorf("target cluster: %w; stop its consumers until all of its topics are copied", samsa.ErrGroupNotEmpty)
	}
	for _, c := range info.Commits {
		if c.ID.Topic != t.target.ID || int(c.ID.Partition) >= len(t.partitions) {
			continue
		}
		p := t.partitions[c.ID.Partition]
		has, want := samsa.Position{Offset: c.Commit.Offset, Metadata: c.Commit.CommitterMetadata()}, g.translated(p)
		switch {
		case has == want:
		case p.target.isEmpty() && group.IsRequeueTopic(g.name, t.name) && has.Offset > 0 && p.missing > 0: // handlers delete finished records
			return errors.New("it has handled requeued records in the other cluster; to repeat those of the source, delete the target topic")
		case p.target.isEmpty():
		case has.Offset > want.Offset, lastReadOffset(has) > lastReadOffset(want):
			return fmt.Errorf("it has read further in partition %d of the other cluster; to repeat those records, delete its offsets there", p.id)
		case window.IsTransferred(has): // the commit of an earlier call
		case g.wait != nil && g.wait.targetExists() && window.ParseCommit(has).Checkpoint != nil:
			return fmt.Errorf("its handlers have run in partition %d of the other cluster, and may have finished waiting records; "+
				"to repeat those, delete its offsets there", p.id)
		case !g.named && has.Metadata != copiedCommitMetadata:
			return errors.New("the topic has records in the other cluster, and the group has offsets there; name the group to replace them")
		}
	}
	return nil
}

// lastReadOffset returns the highest offset that a position refers to. For a group of package
// handle, that may be far beyond the committed one.
func lastReadOffset(pos samsa.Position) (last log.Offset) {
	window.Translate(pos, func(offset log.Offset) log.Offset {
		last = max(last, offset)
		return offset
	})
	return last
}

// commit stores the group's positions for the target topic.
func (g *groupCopy) commit(ctx context.Context, t *topicCopy) error {
	commits := make([]offsets.PartitionCommit, len(t.partitions))
	for i, p := range t.partitions {
		pos := g.translated(p)
		commits[i] = offsets.PartitionCommit{ID: partition.ID{Topic: t.target.ID, Partition: p.id}, Offset: pos.Offset, Epoch: log.NoEpoch, Metadata: pos.Metadata}
		if g.store == nil {
			continue
		}
		stored, err := g.store.Begin(ctx, g.name, storedPartition(t.target, i), pos.Offset)
		if err != nil {
			return fmt.Errorf("write external offsets: %w", err)
		}
		if err := g.checkStoredOffset(p, stored); err != nil {
			return err
		}
	}
	return t.to.Groups().CommitFor(ctx, g.name, commits)
}

// checkStoredOffset validates an external offset for the target, which cannot be overwritten. One
// from an earlier call may precede records that the source has removed since.
func (g *groupCopy) checkStoredOffset(p *partitionCopy, stored log.Offset) error {
	if want := p.offsets.lookup(g.positions[p.id].Offset); stored < want.afterPrevious || stored > want.next {
		return fmt.Errorf("its external offset in partition %d of the target is %d instead of %d; "+
			"if it has processed nothing there, delete its offsets for topic ID %v", p.id, stored, want.next, p.topic.target.ID)
	}
	return nil
}
