package kafka

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetFetch, versions 1 to 9.
//
// Returns a group's committed offsets, or -1 for a partition without one, and requires OpDescribe
// on the group. Version 8 asks for several groups at once; earlier versions are converted to its
// form. Version 9 identifies the sender if it is a member of the consumer protocol. With RequireStable
// (version 7), a partition whose offset is pending in a transaction gets UNSTABLE_OFFSET_COMMIT.

func (c *conn) handleOffsetFetch(ctx context.Context, req *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := kmsg.NewPtrOffsetFetchResponse()
	if req.Version >= 8 {
		for _, g := range distinctBy(req.Groups, func(g kmsg.OffsetFetchRequestGroup) string { return g.Group }) {
			resp.Groups = append(resp.Groups, c.fetchGroupOffsets(ctx, req, g))
		}
		return resp
	}
	reqGroup := kmsg.NewOffsetFetchRequestGroup()
	reqGroup.Group = req.Group
	if req.Topics != nil {
		reqGroup.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, t := range req.Topics {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic, topic.Partitions = t.Topic, t.Partitions
		reqGroup.Topics = append(reqGroup.Topics, topic)
	}
	g := c.fetchGroupOffsets(ctx, req, reqGroup)
	resp.ErrorCode = g.ErrorCode
	for _, t := range g.Topics {
		topic := kmsg.NewOffsetFetchResponseTopic()
		topic.Topic, topic.Partitions = t.Topic, make([]kmsg.OffsetFetchResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			respPart := &topic.Partitions[i]
			respPart.Default()
			respPart.Partition = p.Partition
			respPart.Offset = p.Offset
			respPart.LeaderEpoch = p.LeaderEpoch
			respPart.Metadata = p.Metadata
			respPart.ErrorCode = p.ErrorCode
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// fetchGroupOffsets returns a group's committed offsets for the requested partitions, or for all
// partitions if Topics is nil. Version 1 has no error code for the group, so there the partitions
// carry it.
func (c *conn) fetchGroupOffsets(ctx context.Context, whole *kmsg.OffsetFetchRequest, req kmsg.OffsetFetchRequestGroup) kmsg.OffsetFetchResponseGroup {
	resp := kmsg.NewOffsetFetchResponseGroup()
	var result offsets.FetchResponse
	resp.Group = req.Group
	if result, resp.ErrorCode = c.committedOffsets(ctx, req); resp.ErrorCode != 0 && whole.Version >= 2 {
		return resp
	}
	view := c.listener.router.View
	found := slices.DeleteFunc(result.Partitions, func(p offsets.FetchAnswer) bool { return !p.Found || share.IsPosition(p.Commit.Metadata) })
	isUnknown := func(id partition.ID) bool { _, known := view.TopicByID(id.Topic); return !known }
	if slices.ContainsFunc(found, func(p offsets.FetchAnswer) bool { return isUnknown(p.ID) }) || slices.ContainsFunc(result.Pending, isUnknown) {
		c.listener.refreshMetadata(ctx) // the topic is deleted, or too new for the cache
	}
	if req.Topics == nil {
		req.Topics = c.topicsOfCommits(found)
	}
	commits := make(map[partition.ID]offsets.Commit, len(found))
	for _, p := range found {
		commits[p.ID] = decodeReset(decodeNegativeCommit(p.Commit))
	}
	unstable := make(map[partition.ID]bool, len(result.Pending))
	for _, id := range result.Pending {
		unstable[id] = whole.RequireStable
	}
	for _, t := range req.Topics {
		entry := kmsg.NewOffsetFetchResponseGroupTopic()
		entry.Topic = t.Topic
		entry.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, len(t.Partitions))
		var topic partition.Topic // if it stays zero, no commit matches
		code := cmp.Or(resp.ErrorCode, c.checkACL(onTopic(acl.Describe, t.Topic)))
		if code == 0 {
			topic, _ = view.Topic(t.Topic)
		}
		for i, p := range t.Partitions {
			id := partition.ID{Topic: topic.ID, Partition: partition.PartitionID(p)}
			commit, ok := commits[id]
			if !ok || unstable[id] {
				commit = offsets.Commit{Offset: noOffset, Epoch: log.NoEpoch}
			}
			respPart := &entry.Partitions[i]
			respPart.Default()
			respPart.Partition, respPart.ErrorCode = p, code
			if unstable[id] {
				respPart.ErrorCode = errcode.UnstableOffsetCommit
			}
			respPart.Offset, respPart.LeaderEpoch, respPart.Metadata = int64(commit.Offset), int32(commit.Epoch), new(commit.Metadata)
		}
		resp.Topics = append(resp.Topics, entry)
	}
	return resp
}

// committedOffsets returns at least the requested commits of a group, or an error code. If the request names
// no topics, they are sorted by partition.
func (c *conn) committedOffsets(ctx context.Context, req kmsg.OffsetFetchRequestGroup) (result offsets.FetchResponse, code int16) {
	switch {
	case c.authorize(onGroup(acl.Describe, req.Group)) != 0:
		return result, errcode.GroupAuthorizationFailed
	case cluster.ValidateGroupName(req.Group) != nil:
		return result, errcode.InvalidGroupID
	case slices.ContainsFunc(req.Topics, func(t kmsg.OffsetFetchRequestGroupTopic) bool {
		topic, _ := c.listener.router.View.Topic(t.Topic)
		return c.aclAllows(onTopic(acl.Describe, t.Topic)) && c.listener.isRestoring(topic) // before the fetch, because the commits are complete only afterwards
	}):
		return result, errcode.CoordinatorLoadInProgress
	case req.MemberID != nil && *req.MemberID != "" && req.MemberEpoch >= 0:
		if code := c.listener.validateFetchingMember(ctx, req.Group, *req.MemberID, req.MemberEpoch); code != 0 {
			return result, code
		}
	}
	last := c.listener.retryCoordinatorCall(ctx, func(ctx context.Context) (_ partition.Code, err error) {
		result, err = c.listener.router.FetchOffsets(ctx, offsets.FetchRequest{Group: req.Group, MemberEpoch: offsets.NoMember, Partitions: c.requestedPartitions(req.Topics)})
		return result.Code, err
	})
	return result, errcode.FromSamsaGroupCode(last)
}

// maxNamedPartitions is the size of a request above which reading all of a group's commits costs no more.
const maxNamedPartitions = 10_000

// requestedPartitions returns the partitions of a request that the client may see. It returns nil, which
// selects all commits, if the request does, or if the cached metadata may be too old to resolve it.
func (c *conn) requestedPartitions(topics []kmsg.OffsetFetchRequestGroupTopic) []partition.ID {
	if topics == nil {
		return nil
	}
	ids := []partition.ID{}
	for _, t := range topics {
		if !c.aclAllows(onTopic(acl.Describe, t.Topic)) {
			continue
		}
		topic, _ := c.listener.router.View.Topic(t.Topic)
		for _, p := range t.Partitions {
			if p < 0 || int(p) >= len(topic.Partitions) || len(ids) == maxNamedPartitions {
				return nil
			}
			ids = append(ids, partition.ID{Topic: topic.ID, Partition: partition.PartitionID(p)})
		}
	}
	return ids
}

// validateFetchingMember returns an error code if a group of the consumer protocol lacks the member.
// It accepts an older epoch, because a member's proxy may be ahead of its client.
func (l *Listener) validateFetchingMember(ctx context.Context, name, member string, epoch int32) int16 {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	// A fetch of no partitions confirms a member. Only a refusal needs the whole group's description.
	probe := offsets.FetchRequest{
		Group: name, Member: member, MemberEpoch: group.MemberEpoch(epoch), Partitions: []partition.ID{},
	}
	if resp, err := l.router.FetchOffsets(ctx, probe); err == nil && resp.Code == partition.OK {
		return 0
	}
	info, err := l.router.Groups().Describe(ctx, name)
	i := slices.IndexFunc(info.Members, func(m group.MemberInfo) bool { return m.ID == member })
	switch {
	case errors.Is(err, partition.UnknownGroup):
		return 0
	case err != nil:
		return groupError(err)
	case groups.Summarize(info).Type != "consumer":
	case i < 0:
		return errcode.UnknownMemberID
	case group.MemberEpoch(epoch) > info.Members[i].Epoch:
		return errcode.StaleMemberEpoch
	}
	return 0
}

// topicsOfCommits lists the partitions of commits, which are sorted by partition. It omits deleted topics,
// and those that ACLs hide from the client.
func (c *conn) topicsOfCommits(commits []offsets.FetchAnswer) []kmsg.OffsetFetchRequestGroupTopic {
	var all []kmsg.OffsetFetchRequestGroupTopic
	for _, p := range commits {
		t, ok := c.listener.router.View.TopicByID(p.ID.Topic)
		if !ok || !c.aclAllows(onTopic(acl.Describe, t.Config.Name)) {
			continue
		}
		if len(all) == 0 || all[len(all)-1].Topic != t.Config.Name {
			all = append(all, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Config.Name})
		}
		last := &all[len(all)-1]
		last.Partitions = append(last.Partitions, int32(p.ID.Partition))
	}
	return all
}
