package broker

import (
	"context"
	"slices"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
)

// authorizeCommit leaves the topics of a member's commit to [Server.handleCommitUnderACLs].
func (s *Server) authorizeCommit(ctx context.Context, a *authorizer, req offsets.CommitRequest) authorizationDecision[offsets.CommitResponse] {
	op := opJoin
	if deletesOffsets(req) {
		op = opDeleteOffsets
	}
	code, _ := a.checkPermission(op, "", req.Group)
	if code == partition.OK && req.MemberEpoch <= offsets.NoMember && !deletesGroup(req) {
		code = s.checkCommittedTopics(ctx, a, req.Partitions)
	}
	return allowOrReject(code, offsets.CommitResponse{Code: code})
}

// deletesOffsets reports whether req is Kafka's OffsetDelete or DeleteGroups.
func deletesOffsets(req offsets.CommitRequest) bool {
	return req.MemberEpoch <= offsets.NoMember && req.Mode != offsets.CommitAny &&
		!slices.ContainsFunc(req.Partitions, func(p offsets.PartitionCommit) bool { return p.Offset != -1 })
}

// deletesGroup reports whether req is Kafka's DeleteGroups, which needs no permission for the topics.
func deletesGroup(req offsets.CommitRequest) bool {
	return deletesOffsets(req) && req.Mode == offsets.CommitHeld
}

// checkCommittedTopics requires Read on the topics of all commits, except for deleted topics.
func (s *Server) checkCommittedTopics(ctx context.Context, a *authorizer, commits []offsets.PartitionCommit) partition.Code {
	if !s.awaitCommittedTopics(ctx, a, commits) {
		return partition.CoordinatorLoading
	}
	if slices.ContainsFunc(commits, a.deniesCommit) {
		return partition.Denied
	}
	return partition.OK
}

func (a *authorizer) deniesCommit(c offsets.PartitionCommit) bool {
	return a.checkTopicACL(acl.Read, c.ID.Topic) == partition.Denied
}

// awaitCommittedTopics makes sure that no topic escapes the ACLs by being too new for this broker.
func (s *Server) awaitCommittedTopics(ctx context.Context, a *authorizer, commits []offsets.PartitionCommit) bool {
	isUnknown := func(c offsets.PartitionCommit) bool { _, ok := a.metadata.TopicByID(c.ID.Topic); return !ok }
	return a.acls == nil || !slices.ContainsFunc(commits, isUnknown) || s.cfg.Groups.peers.Sync(ctx) == nil
}

// handleCommitUnderACLs stores the permitted offsets of a member, so that the loss of one topic does not
// stop its progress in the others.
func (s *Server) handleCommitUnderACLs(ctx context.Context, a *authorizer, req offsets.CommitRequest) offsets.CommitResponse {
	switch {
	case deletesGroup(req):
		return s.deleteGroupWithHiddenOffsets(ctx, a, req)
	case req.MemberEpoch <= offsets.NoMember:
		return s.cfg.Groups.Commit(ctx, req)
	case !s.awaitCommittedTopics(ctx, a, req.Partitions):
		return offsets.CommitResponse{Code: partition.CoordinatorLoading}
	}
	all, codes := req.Partitions, make([]partition.Code, len(req.Partitions))
	var indexes []int
	req.Partitions = nil
	for i, c := range all {
		if codes[i] = partition.Denied; !a.deniesCommit(c) {
			req.Partitions, indexes = append(req.Partitions, c), append(indexes, i)
		}
	}
	resp := s.cfg.Groups.Commit(ctx, req)
	if resp.Code != partition.OK {
		a.denial = nil // the client must act on the code
		return resp
	}
	for i, code := range resp.Partitions {
		codes[indexes[i]] = code
	}
	return offsets.CommitResponse{Partitions: codes}
}

// deleteGroupWithHiddenOffsets expands [protocol.HiddenPartitions].
func (s *Server) deleteGroupWithHiddenOffsets(ctx context.Context, a *authorizer, req offsets.CommitRequest) offsets.CommitResponse {
	requested := len(req.Partitions)
	if requested > 0 && req.Partitions[requested-1].ID == protocol.HiddenPartitions {
		stored := s.cfg.Groups.Fetch(ctx, offsets.FetchRequest{Group: req.Group, MemberEpoch: offsets.NoMember})
		if stored.Code != partition.OK {
			return offsets.CommitResponse{Code: stored.Code}
		}
		for _, c := range stored.Partitions {
			if a.hidesCommit(c) {
				req.Partitions = append(req.Partitions, offsets.PartitionCommit{ID: c.ID, Offset: -1})
			}
		}
	}
	resp := s.cfg.Groups.Commit(ctx, req)
	if len(resp.Partitions) > requested {
		resp.Partitions = append(resp.Partitions[:requested-1], slices.Max(resp.Partitions[requested-1:]))
	}
	return resp
}
