package offsets

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Messages between a client and its group's coordinator.
type (
	// CommitRequest commits offsets for one group. A member sends its ID and current epoch. A
	// non-member sends the epoch NoMember, and may commit only while the group is empty. Mode can
	// relax both rules.
	CommitRequest struct {
		Group       string
		Member      string
		MemberEpoch MemberEpoch
		// Sequence increases with each commit of one member. A commit that arrives after a newer
		// one is rejected with TimedOut and changes nothing. Zero disables this check.
		Sequence   int64
		Partitions []PartitionCommit
		Mode       CommitMode
		// Began is used only in a RestoreRequest. Unless it is 0, the group counts as created at this
		// metadata offset at the latest.
		Began log.Offset
	}
	// PartitionCommit is the commit for one partition. Offset is the next record to read, and Epoch
	// is the leader epoch of the last record read. If a non-member sends an Offset of -1, the
	// commit is deleted.
	PartitionCommit struct {
		ID       partition.ID
		Offset   log.Offset
		Epoch    log.Epoch
		Metadata string
	}

	// RestoreRequest commits a group's offsets for topics that have the restore mark Mark, whether or
	// not the group has members. Only Group, Partitions and Began of the CommitRequest are used. The
	// response is a CommitResponse.
	RestoreRequest struct {
		Mark string
		CommitRequest
	}

	// CommitResponse is the response to a CommitRequest. If Code is OK, Partitions has one code per
	// partition, in request order; StaleMember there means that the member has not held the
	// partition continuously since the request's epoch. NotCoordinator and TimedOut leave the
	// outcome unknown. Any other Code means that nothing was committed.
	CommitResponse struct {
		Code       partition.Code
		Partitions []partition.Code
	}

	// FetchRequest requests a group's commits for Partitions, or all of its commits if Partitions
	// is nil. Member and MemberEpoch are as in CommitRequest. The epoch NoMember skips the
	// membership check.
	FetchRequest struct {
		Group       string
		Member      string
		MemberEpoch MemberEpoch
		Partitions  []partition.ID
		// CreationOf lists the partitions for FetchResponse.Created.
		CreationOf []partition.ID
		// AcceptPending promises that the member ignores the commits of the partitions in
		// FetchResponse.Pending. Coordinators up to release 0.7.0 ignore it.
		AcceptPending bool
	}
	// FetchResponse lists the commits in request order. If the request's Partitions was nil, it
	// lists all existing commits, sorted by partition ID.
	FetchResponse struct {
		Code       partition.Code
		Partitions []FetchAnswer
		// Pending lists the requested partitions for which an unfinished transaction has stored an
		// offset. A member gets CoordinatorLoading instead, unless it has set AcceptPending.
		Pending []partition.ID
		// Created has the metadata offset at which each partition of the request's CreationOf was created,
		// or -1 if the broker does not know the partition. Releases up to 0.3.0 leave it empty.
		Created []log.Offset
	}
	// FetchAnswer is the result of a fetch for one partition. Commit is the zero value unless Found
	// is set. Younger means that there is no commit and that the partition was created after the
	// group, so all of its records are new to the group.
	FetchAnswer struct {
		ID      partition.ID
		Found   bool
		Younger bool
		Commit  Commit
	}
)

// A CommitMode selects the partitions whose commits a [CommitRequest] may change. A coordinator
// treats a mode that it does not know as CommitHeld, which permits the least.
type CommitMode uint8

const (
	// CommitHeld lets a member commit the partitions that it holds, and a non-member those of an
	// empty group.
	CommitHeld CommitMode = iota

	// CommitAny also lets a member commit partitions that it does not hold, and delete commits, as
	// Kafka does. The sender must have validated that its client knows the current assignment.
	CommitAny

	// DeleteUnsubscribed also lets a non-member delete commits while the group has members. A
	// partition gets GroupNotEmpty if a member subscribes to its topic.
	DeleteUnsubscribed

	// DeleteIfUnused is DeleteUnsubscribed for all of the partitions or none. The request also gets
	// GroupNotEmpty if a member still holds one of them, or a transaction has a commit pending for one.
	// Releases up to 0.7.0 do not know it.
	DeleteIfUnused
)

// Limits that the decoders enforce.
const (
	maxNameBytes  = 1024    // bytes in a group name or member ID
	maxPartitions = 1 << 20 // partitions in one message
)

// Minimum encoded sizes of list elements.
const (
	minCommitBytes = 33
	minAnswerBytes = 43
)

// Layout implements [wire.Message].
func (m *CommitRequest) Layout(c *wire.Codec) {
	c.String(&m.Group, maxNameBytes)
	c.String(&m.Member, maxNameBytes)
	c.Int32(&m.MemberEpoch)
	c.Int64(&m.Sequence)
	LayOutCommits(&m.Partitions, c)
	c.Field(1, func() { c.Uint8(&m.Mode) })
	c.OptionalInt64(2, &m.Began)
}

// LayOutCommits codes a list of commits. Transactions also store this encoding.
func LayOutCommits(all *[]PartitionCommit, c *wire.Codec) {
	for p := range c.List(all, maxPartitions, minCommitBytes) {
		p.ID.Layout(c)
		c.Int64(&p.Offset)
		c.Int32(&p.Epoch)
		c.String(&p.Metadata, MaxMetadata)
	}
}

// Layout implements [wire.Message].
func (m *RestoreRequest) Layout(c *wire.Codec) {
	c.String(&m.Mark, partition.MaxRestoreMark)
	m.CommitRequest.Layout(c)
}

// Layout implements [wire.Message].
func (m *CommitResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int16s(&m.Partitions, maxPartitions)
}

// Layout implements [wire.Message].
func (m *FetchRequest) Layout(c *wire.Codec) {
	c.String(&m.Group, maxNameBytes)
	c.String(&m.Member, maxNameBytes)
	c.Int32(&m.MemberEpoch)
	c.HasList(&m.Partitions)
	partition.LayOutIDs(&m.Partitions, c)
	c.Field(1, func() { partition.LayOutIDs(&m.CreationOf, c) })
	c.Flag(2, &m.AcceptPending)
}

// Layout implements [wire.Message].
func (m *FetchResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	LayOutAnswers(&m.Partitions, c)
	c.Field(1, func() { partition.LayOutIDs(&m.Pending, c) })
	c.Field(2, func() {
		for at := range c.List(&m.Created, maxPartitions, 8) {
			c.Int64(at)
		}
	})
}

// LayOutAnswers codes a list of committed offsets, as part of a message.
func LayOutAnswers(all *[]FetchAnswer, c *wire.Codec) {
	for a := range c.List(all, maxPartitions, minAnswerBytes) {
		a.ID.Layout(c)
		c.Bool(&a.Found)
		c.Bool(&a.Younger)
		c.Int64(&a.Commit.Offset)
		c.Int32(&a.Commit.Epoch)
		c.String(&a.Commit.Metadata, MaxMetadata)
		c.Int64(&a.Commit.Timestamp)
	}
}
