package group

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// A coordinator reserves the growth that a request can cause before it handles the request, and reports
// its actual usage after each step. See package limits.

// These are estimates of memory, in bytes.
const (
	listEntryBytes         = 48  // an element of a member's lists, without its text
	assignedPartitionBytes = 176 // a subscribed partition in the target, the assignment and the index of owners
	pendingIDBytes         = 128 // the ID of a classic client that has yet to repeat its Join
	markerBytes            = 128 // a groupTransaction
	emptyGroupBytes        = 2 << 10
	commitRecordBytes      = 64 // a commit's record, without the group's name and the metadata
)

// usageCounters holds the parts of the usage that are too costly to recount in each step.
type usageCounters struct {
	account limits.Account
	offsets int64 // the weight of all commits, and the growth that pending ones will cause
}

// currentUsage returns the group's share of the limits.
func (c *Coordinator) currentUsage() (u limits.Amounts) {
	markers := len(c.transactions) * markerBytes
	if !c.isStateless() {
		u[limits.Groups] = 1
	} else if markers > 0 {
		markers += emptyGroupBytes
	}
	u[limits.Transactions] = limits.Transactions.Weight(markers)
	u[limits.Offsets] = c.usage.offsets
	u[limits.Members] = assignmentWeight(c.topics) + limits.Members.Weight(c.classic.PendingIDs()*pendingIDBytes)
	u[limits.Members] += c.cachedMemberSummary().weight
	if c.share != nil {
		members, positions := c.share.Usage()
		u[limits.Members] += members
		u[limits.Offsets] += positions
	}
	return u
}

// admit returns in, unless it is a request that would exceed a limit, or is for the other kind of group.
// It then replies, and returns refused.
func (c *Coordinator) admit(in Input) Input {
	if c.share.Exists() && c.refuseConsumer(in) {
		return refused{}
	}
	var code partition.Code
	switch in := in.(type) {
	case Heartbeat:
		if code = c.reserveForHeartbeat(&in.Request, in.Topics); code != partition.OK {
			c.rejectHeartbeat(in.Token, code)
		}
	case Commit:
		if code = c.reserveForCommits(in.Request.Member, in.Request.Partitions, false); code != partition.OK {
			// Earlier releases retry an unknown code of the whole response, but not one of a partition.
			c.reply(in.Token, offsets.CommitResponse{Partitions: slices.Repeat([]partition.Code{code}, len(in.Request.Partitions))})
		}
	case transactionalCommit:
		if code = c.reserveForCommits(in.request.Member, in.request.Partitions, true); code != partition.OK {
			c.reply(in.token, txn.Response{Code: code})
		}
	case classicInput:
		if code = c.reserveForClassic(&in.request, in.topics); code != partition.OK {
			c.reply(in.token, classic.Response{Code: code})
		}
	}
	if code != partition.OK {
		return refused{}
	}
	return in
}

// refused replaces an input that admit has replied to.
type refused struct{}

func (refused) input() {}

func (c *Coordinator) reserveForHeartbeat(r *HeartbeatRequest, topics []Topic) partition.Code {
	if r.Topics == nil || r.Epoch < Join || r.Epoch > Join && c.members[r.Member] == nil {
		return partition.OK
	}
	return c.reserveForMember(classic.Identity{ID: r.Member, Instance: r.Instance}, r.Home, memberWeight(r.Topics, nil), topics)
}

func (c *Coordinator) reserveForClassic(r *classic.Request, topics []Topic) partition.Code {
	switch r.Op {
	case classic.Join:
		return c.reserveForMember(r.Member.Identity, Home{}, memberWeight(r.Member.Subscription.Topics, &r.Member), topics)
	case classic.Commit:
		return c.reserveForCommits(r.Member.ID, r.Commits, false)
	case classic.Sync:
		var growth int64
		for _, a := range r.Assignments {
			growth += classicAssignmentWeight(a.Assignment)
		}
		for _, m := range c.classicMembers() {
			growth -= classicAssignmentWeight(m.Assignment)
		}
		return c.usage.account.Reserve(limits.Amounts{limits.Members: growth}, limits.Established)
	default:
		return partition.OK
	}
}

// reserveForMember admits a member that joins or changes its subscription. topics are those of the whole group.
func (c *Coordinator) reserveForMember(id classic.Identity, home Home, weight int64, topics []Topic) partition.Code {
	previous := c.members[id.ID]
	if previous == nil && id.Instance != "" {
		if i := slices.IndexFunc(c.memberIDs, func(other string) bool { return c.members[other].instanceID() == id.Instance }); i >= 0 {
			previous = c.members[c.memberIDs[i]]
		}
	}
	if previous != nil {
		weight -= memberWeight(previous.record.Topics, previous.classic)
	}
	subscribed := c.Names(nil) // the growth of these is a matter for limitTopicGrowth
	added := slices.DeleteFunc(slices.Clone(topics), func(t Topic) bool {
		_, found := slices.BinarySearch(subscribed, t.Name)
		return found
	})
	growth := limits.Amounts{limits.Members: weight + assignmentWeight(added)}
	if c.Gone() {
		growth[limits.Groups] = 1
	}
	return c.usage.account.Reserve(growth, c.priority(limits.Members, home, previous != nil))
}

// limitTopicGrowth returns the latest topics without the new partitions that exceed the limit. Later heartbeats
// try again. The controller cannot refuse those partitions, because it does not know how many groups subscribe.
// In classic mode, the leader's assignment is refused instead.
func (c *Coordinator) limitTopicGrowth(latest []Topic) (admitted []Topic) {
	isHost := func(id string) bool { return c.members[id].record.Home != Home{} }
	if slices.Equal(latest, c.topics) || c.inClassicMode() || slices.ContainsFunc(c.memberIDs, isHost) {
		return latest
	}
	findStored := sequentialSearch(c.topics, compareTopicName)
	admitted = slices.Grow(admitted, len(latest))
	c.usage.account.Set(c.currentUsage()) // a join has reserved its topics already
	for _, t := range latest {
		stored, _ := findStored(t.Name)
		growth := partitionsWeight(t.Partitions) - partitionsWeight(stored.Partitions)
		if c.usage.account.Reserve(limits.Amounts{limits.Members: growth}, limits.Established) != partition.OK {
			if t.Partitions = stored.Partitions; t.Partitions == 0 {
				continue
			}
		}
		admitted = append(admitted, t)
	}
	return admitted
}

// reserveForCommits admits all of the commits or none. While commits are pending, even deletions take memory.
func (c *Coordinator) reserveForCommits(memberID string, commits []offsets.PartitionCommit, pending bool) partition.Code {
	var growth limits.Amounts
	onlyDeletes, onlyReplaces := true, true
	for _, p := range commits {
		growth[limits.CommitBytes] += int64(commitRecordBytes + len(c.group) + len(p.Metadata))
		if p.Offset != deleteCommitOffset || pending {
			stored := c.storedCommitWeight(p.ID)
			if owner, assigned := c.memberIDByPartition[p.ID]; assigned && owner == memberID && c.commits.Len() > 0 {
				// A partition's first record must not stop a running consumer's commits. Members bounds assignments.
				stored = max(stored, 1)
			}
			growth[limits.Offsets] += max(commitWeight(p.Metadata)-stored, 0)
			onlyDeletes, onlyReplaces = false, onlyReplaces && stored > 0
		}
	}
	var home Home
	if m := c.members[memberID]; m != nil {
		home = m.record.Home
	}
	switch {
	case onlyDeletes && len(commits) <= c.commits.Len():
		return partition.OK // a group of any size can be deleted
	case onlyReplaces && home != Home{}:
		growth[limits.Offsets] = 0 // handlers make no progress unless their metadata can grow
	case !onlyDeletes && c.Gone():
		growth[limits.Groups] = 1
	}
	return c.usage.account.Reserve(growth, c.priority(limits.Offsets, home, onlyReplaces))
}

// priority returns the priority of a request that adds to kind. replaces means that it only changes existing
// members or commits.
func (c *Coordinator) priority(kind limits.Kind, home Home, replaces bool) limits.Priority {
	switch {
	case !replaces && c.usage.account.Dominates(kind):
		return limits.Ordinary
	case home != Home{}:
		return limits.Host
	case replaces || c.commits.Len() > 0:
		return limits.Established
	}
	return limits.Ordinary
}

func commitWeight(metadata string) int64 { return 1 + limits.Offsets.Weight(len(metadata)) }

// storedCommitWeight returns the weight of a partition's commit, or 0 if it has none.
func (c *Coordinator) storedCommitWeight(id partition.ID) int64 {
	if commit, ok := c.commits.Get(c.commitKey(id)); ok {
		return commitWeight(commit.Metadata)
	}
	return 0
}

// pendingGrowth returns the weight that pending commits add to the stored ones.
func (c *Coordinator) pendingGrowth(commits []offsets.PartitionCommit) (growth int64) {
	for _, p := range commits {
		growth += max(commitWeight(p.Metadata)-c.storedCommitWeight(p.ID), 0)
	}
	return growth
}

func (m *member) weight() int64 {
	weight := memberWeight(m.record.Topics, m.classic)
	if m.classic != nil {
		weight += classicAssignmentWeight(m.classic.Assignment)
	}
	return weight
}

// memberWeight returns the weight of a member without its assignment. client is nil unless it is a classic one.
func memberWeight(topics []string, client *classic.Member) int64 {
	bytes := 0
	for _, name := range topics {
		bytes += listEntryBytes + len(name)
	}
	if client != nil {
		bytes += len(client.Client) + len(client.Subscription.Owned)*listEntryBytes
		for _, p := range client.Protocols {
			bytes += listEntryBytes + len(p.Name) + len(p.Metadata)
		}
	}
	return 1 + limits.Members.Weight(bytes)
}

// classicAssignmentWeight counts both the encoded and the decoded form.
func classicAssignmentWeight(a classic.Assignment) int64 {
	return limits.Members.Weight(2*len(a.Data) + len(a.Topics)*listEntryBytes)
}

func assignmentWeight(topics []Topic) int64 {
	partitions := 0
	for _, t := range topics {
		partitions += t.Partitions
	}
	return partitionsWeight(partitions)
}

func partitionsWeight(n int) int64 { return limits.Members.Weight(n * assignedPartitionBytes) }

// unusedGroupGrace is how long a group without members and commits is kept while groups are under pressure.
const unusedGroupGrace = 10 * time.Minute

// reclaimUnusedGroups deletes the groups that have neither members nor commits, if the limit is near. No
// listing shows them, so an operator could not. It runs in a task, before a request that may create a group.
func (s *Service) reclaimUnusedGroups(t *coordinatorTerm, now time.Time, requested string) {
	if t.groups[requested] != nil || now.Before(t.nextReclaim) || !t.meter.UnderPressure(limits.Groups) {
		return
	}
	t.nextReclaim = now.Add(time.Second)
	for name, c := range t.groups {
		if c.Used() || now.Sub(c.expiryClock.epochSeenAt) < unusedGroupGrace {
			continue
		}
		if version, idle := c.idleVersion(); idle {
			s.stepCoordinator(t, name, c, expireIfIdle{version: version})
		}
	}
}

// releaseUsage removes a term that has ended from the broker's usage.
func (t *coordinatorTerm) releaseUsage() {
	for _, c := range t.groups {
		c.usage.account.Close()
	}
	t.transactions.ReleaseUsage()
}
