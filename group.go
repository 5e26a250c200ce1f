package samsa

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A Group is a handle of a consumer group. See [Client.Group].
type Group struct {
	c    *cluster.Router
	name string
}

// A GroupInfo shows the members of a group, and how far it has read.
type GroupInfo struct {
	Name       string
	Status     string // empty, assigning, reconciling or stable
	Assignor   string // as in ConsumerConfig; empty: the group's broker is of an older release
	Members    []MemberInfo
	Partitions []GroupPartition // those that a member holds, or that have a commit
}

// A MemberInfo shows one member of a group.
type MemberInfo struct {
	ID         string // new at each start
	InstanceID string // as in ConsumerConfig
	Away       bool   // it has ended, and its partitions wait for its InstanceID
	Client     string
	Assigned   []TopicPartition // what it may hold now
	Target     []TopicPartition // what it shall hold
}

// A TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition PartitionID
}

// A GroupPartition says how far a group has read one partition.
type GroupPartition struct {
	TopicPartition
	Committed Offset // the next record to read; -1: nothing committed
	End       Offset // the high watermark; -1: not known now
	Lag       Offset // from the oldest record that the group has still to read to End
	Metadata  string // of the commit, as in [Position]
}

// Groups returns the names of all groups that have members or commits, in alphabetical order.
// It waits for the coordinators of all groups.
func (c *Client) Groups(ctx context.Context) ([]string, error) { return c.cluster.GroupNames(ctx) }

// Name returns the group's name.
func (g *Group) Name() string { return g.name }

// Info returns the group's members, and how far the group has read. If the group does not
// exist, the error matches [ErrUnknownGroup].
func (g *Group) Info(ctx context.Context) (GroupInfo, error) {
	in, err := g.c.DescribeGroup(ctx, g.name)
	if err != nil {
		return GroupInfo{}, g.wrap(err)
	}
	return g.info(ctx, in)
}

// wrap returns err with the group's name in front, or nil.
func (g *Group) wrap(err error) error { return cluster.Wrap(fmt.Sprintf("group %.32q", g.name), err) }

func (g *Group) info(ctx context.Context, in group.Info) (GroupInfo, error) {
	commits := make(map[partition.ID]offsets.Commit)
	var ids []partition.ID
	for _, c := range in.Commits {
		commits[c.ID] = c.Commit
		ids = append(ids, c.ID)
	}
	for _, m := range in.Members {
		ids = append(append(ids, m.Target...), m.Assigned...)
	}
	if slices.ContainsFunc(ids, g.unknown) { // a new topic, or a deleted one
		if err := g.c.Sync(ctx); err != nil {
			return GroupInfo{}, g.wrap(err)
		}
	}
	out := GroupInfo{Name: in.Group, Status: in.Status.String(), Assignor: in.Assignor}
	for _, m := range in.Members {
		out.Members = append(out.Members, MemberInfo{
			ID: m.ID, InstanceID: m.Instance, Away: m.Away, Client: m.Client, Assigned: g.named(m.Assigned), Target: g.named(m.Target),
		})
	}
	probing, cancel := context.WithTimeout(ctx, gapTimeout)
	defer cancel()
	seen := make(map[partition.ID]bool)
	for _, id := range ids {
		if seen[id] || g.unknown(id) {
			continue
		}
		seen[id] = true
		t, _ := g.c.View.TopicByID(id.Topic)
		tp := TopicPartition{Topic: t.Config.Name, Partition: id.Partition}
		p, err := (&Topic{c: g.c, name: tp.Topic}).Partition(tp.Partition).Info(ctx)
		if errors.Is(err, ErrUnknownTopic) {
			continue
		}
		if err != nil {
			return out, err
		}
		gp := GroupPartition{TopicPartition: tp, Committed: -1, End: p.HighWatermark}
		behind := max(p.Start, 0)
		if c, ok := commits[id]; ok {
			gp.Committed, gp.Metadata, behind = c.Offset, c.Metadata, max(c.Offset, behind)
		}
		if lag := gp.End - behind; lag > 0 && (t.Config.Compact || lag <= maxMarkers) {
			behind = g.nextRecord(probing, tp, behind, gp.End)
		}
		gp.Lag = max(gp.End-behind, 0)
		out.Partitions = append(out.Partitions, gp)
	}
	return out, nil
}

const (
	// maxMarkers is the largest lag that may consist of transaction markers alone. In a topic
	// without compaction, Info does not look for a gap in a larger one.
	maxMarkers = 8
	// gapTimeout is how long one call of Info looks for gaps.
	gapTimeout = 2 * time.Second
)

// nextRecord returns the first offset in [from, end) that has a record, or end. If the partition
// cannot be read, it returns from, which overstates the lag at worst.
func (g *Group) nextRecord(ctx context.Context, tp TopicPartition, from, end Offset) Offset {
	for rec, err := range g.c.Range(ctx, tp.Topic, tp.Partition, from, end) {
		if err != nil {
			return from
		}
		return rec.Offset
	}
	return end
}

// unknown reports whether the client knows no topic of that id.
func (g *Group) unknown(id partition.ID) bool {
	_, ok := g.c.View.TopicByID(id.Topic)
	return !ok
}

// named returns the names of partitions, without those of deleted topics.
func (g *Group) named(ids []partition.ID) []TopicPartition {
	all := make([]TopicPartition, 0, len(ids))
	for _, id := range ids {
		if t, ok := g.c.View.TopicByID(id.Topic); ok {
			all = append(all, TopicPartition{Topic: t.Config.Name, Partition: id.Partition})
		}
	}
	return all
}

// ErrGroupNotEmpty: the group has members, which would overwrite the change. The text names them.
// Close these consumers first.
var ErrGroupNotEmpty error = partition.GroupNotEmpty

// Commit sets where the group continues, in one request: a member that joins meanwhile sees all of
// the new offsets, or none. An Offset of -1 deletes what the group has committed in a partition.
// Above the end of a partition, the group begins where its Start says.
//
// While the group has members, the error matches [ErrGroupNotEmpty], and nothing is changed. If ctx
// ends first, the offsets may or may not be committed: call Commit again.
func (g *Group) Commit(ctx context.Context, ps ...Position) error {
	if err := cluster.CheckGroup(g.name); err != nil {
		return g.wrap(err)
	}
	in := make([]offsets.PartitionCommit, len(ps))
	for i, p := range ps {
		id, err := g.c.Place(ctx, p.Topic, p.Partition)
		switch {
		case err != nil:
			return g.wrap(err)
		case p.Offset < -1:
			return g.wrap(fmt.Errorf("%w: offset %d of %s/%d", ErrOutOfRange, p.Offset, p.Topic, p.Partition))
		case len(p.Metadata) > offsets.MaxMetadata:
			return g.wrap(fmt.Errorf("metadata of %s/%d: %w: %d bytes; the limit is %d", p.Topic, p.Partition, ErrTooLarge, len(p.Metadata), offsets.MaxMetadata))
		}
		if group.IsRequeueTopic(g.name, p.Topic) && p.Metadata == "" {
			p.Epoch = log.NoEpoch // by which handlers recognize a commit that is not theirs
		}
		in[i] = offsets.PartitionCommit{ID: id, Offset: p.Offset, Epoch: p.Epoch, Metadata: p.Metadata}
	}
	if len(in) == 0 {
		return nil
	}
	return g.wrap(g.c.CommitFor(ctx, g.name, in))
}

// Positions returns where start is now in each partition of the topics, and changes nothing. If no
// topic is named, these are the topics in which the group has committed, except those with dead
// letters that were sent back to its handlers. Positions waits for the leaders of the partitions.
func (g *Group) Positions(ctx context.Context, start Start, topics ...string) ([]Position, error) {
	if err := cluster.CheckGroup(g.name); err != nil {
		return nil, g.wrap(err)
	}
	if len(topics) == 0 {
		var err error
		if topics, err = g.c.CommittedTopics(ctx, g.name); err != nil {
			return nil, g.wrap(err)
		}
		topics = slices.DeleteFunc(topics, func(name string) bool { return group.IsRequeueTopic(g.name, name) })
	}
	var all []Position
	for _, name := range topics {
		found, err := g.c.Find(ctx, name)
		if err != nil {
			return nil, g.wrap(err)
		}
		for i := range found.Partitions {
			tp := TopicPartition{Topic: name, Partition: PartitionID(i)}
			at, err := (&Topic{c: g.c, name: name}).Partition(tp.Partition).find(ctx, start)
			if err != nil {
				return nil, err
			}
			all = append(all, Position{TopicPartition: tp, Offset: at, Epoch: log.NoEpoch})
		}
	}
	return all, nil
}

// Reset makes the group continue at start in each partition of the topics. If no topic is named,
// these are the topics in which the group has committed. Reset also removes the metadata of the
// commits, so handlers begin again to count attempts. It never skips dead letters that were sent
// back. Its errors are those of [Group.Commit].
func (g *Group) Reset(ctx context.Context, start Start, topics ...string) error {
	ps, err := g.Positions(ctx, start, topics...)
	if err != nil {
		return err
	}
	return g.Commit(ctx, ps...)
}

// Delete deletes the group with everything that it has committed. If the group does not exist, the
// error matches [ErrUnknownGroup]. While it has members, the error matches [ErrGroupNotEmpty].
func (g *Group) Delete(ctx context.Context) error { return g.wrap(g.c.DeleteGroup(ctx, g.name)) }

// ErrUnknownMember: the group has no member of that id. The text names its members.
var ErrUnknownMember error = partition.UnknownMember

// Evict gives the partitions of a member to the others now. Use it for a member that hangs. member is
// a [MemberInfo.ID]. The evicted consumer calls OnLost, its commits fail, and it joins the group again
// when its loop asks for the next record. If it cannot be reached, it may go on with the records that
// it has, until its SessionTimeout is over.
func (g *Group) Evict(ctx context.Context, member string) error {
	return g.wrap(g.c.Evict(ctx, g.name, member))
}
