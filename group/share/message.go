package share

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Codes with a meaning of their own in share groups.
const (
	NotAcquired = partition.StaleMember  // the member has no lease on an acknowledged record
	SessionLost = partition.FencedMember // see rule S4
	InvalidName = partition.InvalidTopic // the group could have no dead-letter topic
)

// The reasons for the code Unsupported.
const (
	ConsumerRefusal = "it is a share group of Kafka clients; use another group name"
)

// An Op selects the action of a [Request].
type Op uint8

// The operations.
const (
	Heartbeat Op = iota + 1
	DescribeSettings
	ChangeSettings
	SetOffsets
	DeleteOffsets
	DescribeLeaseHolders
)

// The special epochs of a heartbeat.
const (
	Join  = 0
	Leave = -1
)

// A Request is any request to a share group that carries no acknowledgements.
type Request struct {
	Op    Op
	Group string
	Seen  log.Offset // the sender's metadata offset. If the request creates the group, later partitions are younger

	MemberID string
	Member   Member // of a heartbeat, without Assignment. Nil Topics and an empty Rack mean no change
	Changes  []Change
	Offsets  []PartitionOffset

	// LeaderEpochs has those of the partitions in Offsets. It is not sent: the coordinator's broker sets it.
	LeaderEpochs map[partition.ID]log.Epoch
}

// A PartitionOffset is the offset at which a group continues in a partition. A negative one deletes the position.
type PartitionOffset struct {
	ID     partition.ID
	Offset log.Offset
}

// A Response is the response to a [Request].
type Response struct {
	Code       partition.Code
	Reason     string // explains Code to the user; may be empty
	Settings   Settings
	Epoch      int32   // of the member
	Assignment []Topic // nil if it has not changed

	LeaseHolders []string // see [Group.LeaseHolders]
}

// A Holder identifies the request that holds a lease.
type Holder struct {
	Member  string
	Session int64 // chosen by the listener
	Serial  int64 // numbers the requests of the session, from 1
}

// A FetchRequest acknowledges records, and then either acquires more or closes its session.
type FetchRequest struct {
	Group string
	Holder
	Term        int64 // from the session's earlier responses, or 0
	Undelivered int64 // the Serial from which on the listener has passed no records to the member, or 0
	Renews      bool  // the request may renew leases
	Close       bool
	Partitions  []PartitionRequest

	MaxWaitMs  int32
	MaxRecords int32 // 0 acquires nothing
	MaxBytes   int32
	Strict     bool // see [Quota], also for RangeSize
	RangeSize  int32
}

// A PartitionRequest is one partition of a [FetchRequest].
type PartitionRequest struct {
	ID    partition.ID
	Fetch bool
	Added bool // the partition is new in the session
	Acks  []Ack
}

// An Ack acknowledges the offsets from First to Last, with one type for all or for each.
type Ack struct {
	First, Last log.Offset
	Types       []AckType
}

func (a *Ack) typeOf(offset log.Offset) AckType {
	if len(a.Types) == 1 {
		return a.Types[0]
	}
	return a.Types[offset-a.First]
}

// An AckType is the outcome of a delivery.
type AckType = byte

// The types have Kafka's numbers.
const (
	Gap AckType = iota // the offset has no record
	Accept
	Release
	Reject
	Renew
)

// A FetchResponse is the response to a [FetchRequest]. If Code is OK, it has a result for each partition of the
// request, and the frame's data has their batches.
type FetchResponse struct {
	Code       partition.Code
	Term       int64
	LockMs     int32
	Partitions []PartitionResult
	Released   int // leases that have ended because the request closed their session, or moved their partition
}

// A PartitionResult is one partition of a [FetchResponse].
type PartitionResult struct {
	Code, AckCode partition.Code
	Acquired      []Range
}

// A Range is a run of acquired offsets.
type Range struct {
	First, Last log.Offset
	Deliveries  int16 // including this one
}
