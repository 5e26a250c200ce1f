package group

import (
	"slices"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A name belongs either to a consumer group or to a share group. For the latter, the coordinator hosts a share.Group,
// whose positions are the group's commits. Commits from outside, as of a reset or a restore, replace those positions.

// shareInput runs one step of the share group.
type shareInput func(*share.Group)

func (shareInput) input() {}

type (
	shareGroupRecord  struct{ header share.Header } // a tombstone if the header is zero
	shareMemberRecord struct {
		id     string
		member *share.Member // nil in a tombstone
	}
)

func (shareGroupRecord) record()  {}
func (shareMemberRecord) record() {}

// shareGroup returns c.share, and creates it if necessary.
func (c *Coordinator) shareGroup() *share.Group {
	if c.share == nil {
		c.share = share.NewGroup(shareHost{c})
	}
	return c.share
}

// hasMembers reports whether the group has members of any protocol.
func (c *Coordinator) hasMembers() bool { return len(c.members) > 0 || c.share.HasMembers() }

// loadSharePositions passes all commits to the share group. A group that no consumer has joined becomes a share group
// by a position, because backups have only commits.
func (c *Coordinator) loadSharePositions() {
	if c.groupEpoch > 0 {
		return
	}
	commits := c.commits.Lookup(c.group, nil)
	if c.share.Exists() || slices.ContainsFunc(commits, func(a offsets.FetchAnswer) bool { return share.IsPosition(a.Commit.Metadata) }) {
		for _, a := range commits {
			c.shareGroup().LoadPosition(a.ID, &a.Commit)
		}
		c.share.Start(c.now)
	}
}

// replaceSharePosition follows a commit that the share group has not written itself.
func (c *Coordinator) replaceSharePosition(rec CommitRecord) {
	if c.share.Exists() {
		c.share.LoadPosition(rec.Partition, rec.Commit)
	} else if rec.Commit != nil && share.IsPosition(rec.Commit.Metadata) {
		c.loadSharePositions()
	}
}

// refuseConsumer replies to a request that would use a share group as a consumer group, and reports whether in is one.
// An operator may still reset or delete the group, delete its unused positions, and evict its members.
func (c *Coordinator) refuseConsumer(in Input) bool {
	switch in := in.(type) {
	case Heartbeat:
		switch {
		case in.Request.Epoch == Join:
			c.reply(in.Token, HeartbeatResponse{Code: partition.Unsupported, Reason: share.ConsumerRefusal})
		case in.Request.Epoch == Leave && c.share.Evict(in.Request.Member):
			c.reply(in.Token, HeartbeatResponse{Epoch: Leave})
		default:
			c.rejectHeartbeat(in.Token, partition.UnknownMember)
		}
	case classicInput:
		resp := classic.Response{Error: classic.UnknownMemberID}
		switch in.request.Op {
		case classic.Join:
			resp.Error = classic.InconsistentGroupProtocol
		case classic.Commit:
			resp.Error = classic.GroupIDNotFound
		case classic.Leave:
			resp = classic.Response{Left: slices.Repeat([]classic.Error{resp.Error}, len(in.request.Leaving))}
		default:
		}
		c.reply(in.token, resp)
	case transactionalCommit:
		c.reply(in.token, txn.Response{Code: partition.UnknownGroup})
	case Commit:
		if in.Request.Mode == offsets.CommitHeld || (in.Request.Mode == offsets.DeleteIfUnused && deletesUnsubscribed(&in.Request)) {
			return false
		}
		c.reply(in.Token, offsets.CommitResponse{Code: partition.UnknownGroup})
	default:
		return false
	}
	return true
}

// describeShareGroup completes the description of a share group.
func (c *Coordinator) describeShareGroup(info *Info) {
	epoch := GroupEpoch(c.share.Header().Epoch)
	info.Share, info.Assignor, info.Epoch, info.AssignmentEpoch = true, share.AssignorName, epoch, epoch
	for id, m := range c.share.Members() {
		var assigned []partition.ID
		for _, t := range m.Assignment {
			for n := range partition.PartitionID(t.Partitions) {
				assigned = append(assigned, partition.ID{Topic: t.ID, Partition: n})
			}
		}
		assigned = sortedPartitionSet(assigned)
		info.Status, info.Members = Settled, append(info.Members, MemberInfo{
			ID: id, Client: m.Client, Host: m.Host, Rack: m.Rack, Epoch: MemberEpoch(m.Epoch), Topics: m.Topics, Assigned: assigned, Target: assigned,
		})
	}
}

// shareHost implements [share.Host]. The share.Group has already applied the records that it writes.
type shareHost struct{ c *Coordinator }

func (h shareHost) WriteHeader(header share.Header) {
	if h.c.groupEpoch == 0 {
		h.c.expiryClock.epochSeenAt = h.c.now // see reclaimUnusedGroups
	}
	h.c.stepOutput.Records = append(h.c.stepOutput.Records, shareGroupRecord{header})
}

func (h shareHost) WriteMember(id string, m *share.Member) {
	h.c.stepOutput.Records = append(h.c.stepOutput.Records, shareMemberRecord{id, m})
}

func (h shareHost) WritePosition(p offsets.PartitionCommit) { h.c.writeRecord(h.c.commitRecord(p)) }

func (h shareHost) NameTaken() bool { return !h.c.share.Exists() && !h.c.Gone() }

func (h shareHost) Begin(seen log.Offset) { h.c.updateGroupRecord(seen, 0) }

func (h shareHost) Predates(at log.Offset) bool {
	return h.c.groupRecord != nil && h.c.groupRecord.Began < at
}

func (h shareHost) Reserve(kind limits.Kind, weight int64) partition.Code {
	var growth limits.Amounts
	if growth[kind] = weight; h.c.isStateless() {
		growth[limits.Groups] = 1
	}
	return h.c.usage.account.Reserve(growth, h.c.priority(kind, Home{}, false))
}
