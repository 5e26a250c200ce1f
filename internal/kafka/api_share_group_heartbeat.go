package kafka

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareGroupHeartbeat, version 1.
//
// Joins, stays in or leaves a share group (KIP-932), and requires OpJoin on the group.

func (c *conn) handleShareGroupHeartbeat(ctx context.Context, req *kmsg.ShareGroupHeartbeatRequest) kmsg.Response {
	resp := kmsg.NewPtrShareGroupHeartbeatResponse()
	if resp.ErrorCode, resp.ErrorMessage = c.validateShareHeartbeat(req); resp.ErrorCode != 0 {
		return resp
	}
	m := share.Member{Epoch: req.MemberEpoch, Topics: req.SubscribedTopicNames, Client: c.clientID[:min(len(c.clientID), group.MaxName)]}
	m.Host, _, _ = net.SplitHostPort(c.peer.Remote) // unknown on a Unix socket
	if req.RackID != nil {
		m.Rack = *req.RackID
	}
	if req.MemberEpoch == share.Join {
		c.listener.refreshMetadata(ctx) // all existing topics are older than a new group
	}
	var result share.Response
	result, resp.ErrorCode, resp.ErrorMessage = c.callShareGroup(ctx, share.Request{Op: share.Heartbeat, Group: req.GroupID, MemberID: req.MemberID, Member: m})
	if resp.ErrorCode != 0 {
		if req.MemberEpoch == share.Join && resp.ErrorMessage != nil && !groups.NameTooLong(req.GroupID) && c.listener.shouldWarn(*resp.ErrorMessage, req.GroupID) {
			// Some clients retry in silence, or replace the message with their own.
			c.log(slog.LevelWarn, "member of a share group refused", "group", req.GroupID, "error", *resp.ErrorMessage)
		}
		return resp
	}
	if resp.MemberID, resp.MemberEpoch = &req.MemberID, result.Epoch; result.Epoch != share.Leave {
		resp.HeartbeatIntervalMillis = int32(result.Settings.Config().HeartbeatInterval.Milliseconds())
	}
	if result.Assignment != nil {
		resp.Assignment = new(kmsg.NewShareGroupHeartbeatResponseAssignment())
	}
	for _, t := range result.Assignment {
		assigned := kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: t.ID}
		for n := range t.Partitions {
			assigned.Partitions = append(assigned.Partitions, n)
		}
		resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions, assigned)
	}
	return resp
}

func (c *conn) validateShareHeartbeat(req *kmsg.ShareGroupHeartbeatRequest) (int16, *string) {
	if needed := onGroup(acl.Read, req.GroupID); c.authorize(needed) != 0 {
		return c.deny(needed)
	}
	for _, name := range req.SubscribedTopicNames {
		if needed := onTopic(acl.Describe, name); c.checkACL(needed) != 0 {
			return c.deny(needed)
		}
	}
	switch names := req.SubscribedTopicNames; {
	case strings.TrimSpace(req.GroupID) == "":
		return errcode.WithMessage(errcode.InvalidRequest, "the request names no group")
	case !isShareMemberID(req.MemberID):
		return errcode.WithMessage(errcode.InvalidRequest, invalidShareMemberID)
	case req.RackID != nil && (*req.RackID == "" || groups.NameTooLong(*req.RackID)):
		return errcode.WithMessage(errcode.InvalidRequest, "the rack is empty or too long")
	case len(names) > share.MaxTopics || slices.ContainsFunc(names, func(name string) bool { return len(name) > share.MaxTextBytes }):
		return errcode.WithMessage(errcode.InvalidRequest, "the subscription has too many topics, or too long a name")
	}
	return 0, nil
}
