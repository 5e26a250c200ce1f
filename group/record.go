package group

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A Record is one durable change to a group's state. Only this package implements it. Each record
// replaces the previous one of the same kind for the same member or partition, so a later
// coordinator needs only the latest of each, in whatever order compaction has left them. A record
// with Gone set is a tombstone.
type Record interface{ record() }

type (
	// EpochRecord sets the group epoch.
	EpochRecord struct {
		Gone    bool
		Epoch   GroupEpoch
		Changed int64 // time of the change, in Unix milliseconds
	}

	// GroupRecord stores group-wide settings. It is first written by a join or a restore.
	GroupRecord struct {
		Gone        bool
		Began       log.Offset // latest metadata offset when the group was created
		RetentionMs int64      // of the latest member to join; see HeartbeatRequest
	}

	// TopicsRecord stores the metadata of the topics that the group subscribes to.
	TopicsRecord struct {
		Gone   bool
		Topics []Topic // sorted by name
	}

	// MemberRecord stores a member's subscription and settings.
	MemberRecord struct {
		Gone        bool
		Member      string
		Joined      int64 // Sequence of the latest join; lower numbers predate that join
		Topics      []string
		SessionMs   int32
		RebalanceMs int32
		Rack        string
		Client      string
		Home        Home
	}

	// OptionsRecord stores a member's instance ID and assignor, if it has either. Earlier releases
	// skip this record, and treat the member as an ordinary one.
	OptionsRecord struct {
		Gone     bool
		Member   string
		Instance string // static instance ID, if any
		Away     bool   // the member has stopped, and its partitions are reserved for its instance
		Assignor string // empty means the default assignor
	}

	// TargetEpochRecord sets the assignment epoch.
	TargetEpochRecord struct {
		Gone  bool
		Epoch GroupEpoch
	}

	// TargetRecord stores a member's target assignment.
	TargetRecord struct {
		Gone       bool
		Member     string
		Partitions []partition.ID
	}

	// CurrentRecord stores a member's current assignment and reconciliation state. No other member
	// holds the partitions in Assigned and Pending.
	CurrentRecord struct {
		Gone     bool
		Member   string
		Version  Version
		Epoch    MemberEpoch
		Previous MemberEpoch // previous epoch, which the member still uses if it missed a response
		State    State
		Assigned []AssignedPartition // partitions that the member may hold
		Pending  []AssignedPartition // partitions that the member has yet to revoke
	}

	// CommitRecord stores the group's committed offset for a partition. A nil Commit deletes it.
	CommitRecord struct {
		Partition partition.ID
		Commit    *offsets.Commit
	}
)

func (EpochRecord) record()       {}
func (GroupRecord) record()       {}
func (TopicsRecord) record()      {}
func (MemberRecord) record()      {}
func (OptionsRecord) record()     {}
func (TargetEpochRecord) record() {}
func (TargetRecord) record()      {}
func (CurrentRecord) record()     {}
func (CommitRecord) record()      {}

// An AssignedPartition is a partition together with the member epoch since which its owner has held
// it.
type AssignedPartition struct {
	ID    partition.ID
	Epoch MemberEpoch
}

// A Topic is the topic metadata that a coordinator needs.
type Topic struct {
	Name       string
	ID         partition.UUID
	Partitions int
}

// Partition returns the ID of the topic's partition n.
func (t Topic) Partition(n int) partition.ID {
	return partition.ID{Topic: t.ID, Partition: partition.PartitionID(n)}
}
