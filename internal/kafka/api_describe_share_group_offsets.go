package kafka

import (
	"context"

	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeShareGroupOffsets, versions 0 to 1.
//
// Returns the offset of the oldest unfinished record in each partition, and from version 1 on the lag. It requires
// OpDescribe on each group. An unknown group has no offsets.

func (c *conn) handleDescribeShareGroupOffsets(ctx context.Context, req *kmsg.DescribeShareGroupOffsetsRequest) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, brokerRequestTimeout)
	defer cancel()
	c.listener.refreshMetadata(ctx)
	resp := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
	requested := distinctBy(req.Groups, func(g kmsg.DescribeShareGroupOffsetsRequestGroup) string { return g.GroupID })
	resp.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(requested))
	forEachParallel(len(requested), func(i int) { resp.Groups[i] = c.describeShareOffsets(ctx, requested[i]) })
	return resp
}

func (c *conn) describeShareOffsets(ctx context.Context, req kmsg.DescribeShareGroupOffsetsRequestGroup) kmsg.DescribeShareGroupOffsetsResponseGroup {
	resp := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: req.GroupID}
	info, code := c.authorizedGroup(ctx, req.GroupID)
	if code != 0 && code != errcode.GroupIDNotFound {
		resp.ErrorCode, resp.ErrorMessage = code, c.denialMessage(onGroup(acl.Describe, req.GroupID))
		return resp
	}
	if !info.Share {
		info.Commits = nil
	}
	commits := make(map[partition.ID]offsets.Commit, len(info.Commits))
	for _, a := range info.Commits {
		commits[a.ID] = a.Commit
	}
	if req.Topics == nil {
		for _, t := range c.topicsOfCommits(info.Commits) {
			req.Topics = append(req.Topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t.Topic, Partitions: t.Partitions})
		}
	}
	var batch requestBatch
	for _, requested := range req.Topics {
		var topic partition.Topic // if it stays zero, no commit matches
		code := c.checkACL(onTopic(acl.Describe, requested.Topic))
		if code == 0 {
			topic, _ = c.listener.router.View.Topic(requested.Topic)
		}
		results := make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition, len(requested.Partitions))
		batch.add(len(results), func(i int) {
			out := &results[i]
			out.Partition, out.StartOffset, out.Lag, out.ErrorCode = requested.Partitions[i], noOffset, -1, code
			if commit, ok := commits[partitionID(topic.ID, out.Partition)]; ok {
				out.StartOffset, out.LeaderEpoch = int64(commit.Offset), int32(max(commit.Epoch, 0))
				out.Lag = c.listener.shareLag(ctx, topic, partition.PartitionID(out.Partition), commit)
			}
		})
		resp.Topics = append(resp.Topics, kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: requested.Topic, TopicID: topic.ID, Partitions: results})
	}
	batch.run()
	return resp
}

// shareLag returns the number of records that a share group has yet to finish, or -1 if the leader does not respond.
func (l *Listener) shareLag(ctx context.Context, t partition.Topic, n partition.PartitionID, commit offsets.Commit) int64 {
	position, _ := share.ParsePosition(commit.Offset, commit.Metadata)
	id := partition.ID{Topic: t.ID, Partition: n}
	info, err := l.router.Info(ctx, l.leaderOf(id), partition.InfoRequest{ID: id, FindNext: true, From: position.End()})
	if err != nil || info.Code != partition.OK {
		return -1
	}
	unread, _ := l.router.Gaps().Lag(ctx, t, n, cluster.Backlog{From: max(position.End(), info.Start), Stable: info.Stable(), End: info.HighWatermark, Visible: info.Next})
	return int64(position.Unfinished(info.Start) + unread)
}
