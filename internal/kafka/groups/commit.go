package groups

import (
	"context"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A CommitIdentityFunc returns the member ID, member epoch and sequence number for one attempt at an
// offset commit. Each attempt must call it again.
type CommitIdentityFunc func() (memberID string, epoch group.MemberEpoch, sequence int64)

// ValidateCommitSender validates the member and generation of an OffsetCommit request, and extends
// the member's session. It returns the identity to commit with, and the error code with which the
// client's protocol reports a stale generation or epoch. If code is not 0, the commit must be
// rejected with it.
func (mgr *Manager) ValidateCommitSender(ctx context.Context, req *kmsg.OffsetCommitRequest) (identity CommitIdentityFunc, staleCode, code int16) {
	if p := mgr.findGroupProxy(req.Group); p != nil && req.MemberID != "" {
		return p.member.commitIdentity, errcode.IllegalGeneration, 0
	}
	m := mgr.extendMemberSession(req.MemberID, req.Group)
	switch {
	case req.MemberID == "" && req.Generation < 0:
		return func() (string, group.MemberEpoch, int64) { return "", offsets.NoMember, 0 }, errcode.IllegalGeneration, 0
	case m == nil && mgr.isMemberIDFromOtherListener(req.MemberID):
		return func() (string, group.MemberEpoch, int64) { return req.MemberID, group.MemberEpoch(req.Generation), 0 }, errcode.IllegalGeneration, 0
	case m == nil:
		return nil, 0, mgr.unknownMemberError(ctx, req.Group, req.MemberID, req.InstanceID)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.consumer.heartbeatResponseSent:
		return m.commitIdentity, errcode.StaleMemberEpoch, 0
	case req.Generation != m.classic.generation:
		return nil, 0, errcode.IllegalGeneration
	case m.classic.preFailoverMember.id != "":
		old := m.classic.preFailoverMember
		return func() (string, group.MemberEpoch, int64) { return old.id, old.epoch, 0 }, errcode.IllegalGeneration, 0
	}
	return m.commitIdentity, errcode.IllegalGeneration, 0
}

// CommitOffsets calls send, which passes the commits of a request that ValidateCommitSender has
// accepted to the coordinator. It returns the error code for the request as a whole. For a member
// of a client-assigned group, it first validates the generation and acquires the partitions.
func (mgr *Manager) CommitOffsets(ctx context.Context, req *kmsg.OffsetCommitRequest, commits []offsets.PartitionCommit, send func() int16) int16 {
	var code int16
	if p := mgr.findGroupProxy(req.Group); p != nil && req.MemberID != "" {
		code = p.handleOffsetCommit(ctx, req, commits, send)
	} else {
		code = send()
	}
	if code == errcode.UnknownMemberID && req.InstanceID != nil {
		code = mgr.unknownMemberError(ctx, req.Group, req.MemberID, req.InstanceID)
	}
	return code
}

// Commit validates the sender of an OffsetCommit request and stores its commits. It returns one
// error code per commit.
func (mgr *Manager) Commit(ctx context.Context, req *kmsg.OffsetCommitRequest, commits []offsets.PartitionCommit) []int16 {
	var result offsets.CommitResponse
	identity, staleCode, code := mgr.ValidateCommitSender(ctx, req)
	if code == 0 {
		code = mgr.CommitOffsets(ctx, req, commits, func() int16 {
			return errcode.FromSamsaGroupCode(mgr.retry(ctx, func(ctx context.Context) (_ partition.Code, err error) {
				commit := offsets.CommitRequest{Group: req.Group, Partitions: commits, Mode: offsets.CommitAny}
				commit.Member, commit.MemberEpoch, commit.Sequence = identity()
				result, err = mgr.router.Commit(ctx, commit)
				return result.Code, err
			}))
		})
	}
	codes := make([]int16, len(commits))
	for i := range codes {
		if codes[i] = code; code == 0 {
			codes[i] = errcode.FromSamsaGroupCode(result.Partitions[i])
		}
		if codes[i] == errcode.IllegalGeneration && staleCode != 0 {
			codes[i] = staleCode
		}
	}
	return codes
}
