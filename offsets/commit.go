package offsets

import (
	"cmp"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A MemberEpoch is the epoch of one member of a consumer group. It increases each time the member
// moves to a newer assignment, and fences the member's older requests.
type MemberEpoch int32

// NoMember is the epoch of a request that does not come from a group member, for example one from
// an operator.
const NoMember MemberEpoch = -1

// A Key identifies a committed offset by group and partition.
type Key struct {
	Group     string
	Partition partition.ID
}

// A Commit is a group's committed position in one partition.
//
// An Epoch below log.NoEpoch is unknown too. It holds the negative offset that a Kafka client has
// committed, for the Kafka listener to return. Offset is then the start of the log at that time.
type Commit struct {
	Offset    log.Offset // offset of the next record to read
	Epoch     log.Epoch  // leader epoch of the last record read, or log.NoEpoch if unknown
	Metadata  string     // opaque text supplied by the committer
	Timestamp int64      // commit time on the coordinator's clock, in Unix milliseconds
}

// ResetMetadata marks a commit that was made with neither an epoch nor metadata, as by an offset reset.
// Its Epoch is the partition's leader epoch at that time. Applications never see the mark.
const ResetMetadata = "samsa-reset"

// IsReset reports whether the commit was made with neither an epoch nor metadata.
func (c Commit) IsReset() bool {
	return c.Metadata == ResetMetadata || (c.Epoch < 0 && c.Metadata == "")
}

// CommitterMetadata returns the metadata that the committer has supplied.
func (c Commit) CommitterMetadata() string {
	if c.Metadata == ResetMetadata {
		return ""
	}
	return c.Metadata
}

// MaxMetadata is the maximum length of a commit's Metadata, in bytes.
const MaxMetadata = 4096

// CompareID orders partitions by topic ID, then by partition number. This package and package group
// use that order for all partition lists in records, messages and outputs.
func CompareID(a, b partition.ID) int { return a.Compare(b) }

func compareKey(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), CompareID(a.Partition, b.Partition))
}
