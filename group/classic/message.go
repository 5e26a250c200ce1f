package classic

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// An Op is the type of a [Request].
type Op uint8

// The requests of the classic protocol.
const (
	Join Op = iota + 1
	Sync
	Heartbeat
	Leave
	Commit
)

// An Error is an error code of the Kafka protocol. Zero means success.
type Error int16

// The errors of the classic protocol, with Kafka's names and numbers.
const (
	CoordinatorLoadInProgress Error = 14
	IllegalGeneration         Error = 22
	InconsistentGroupProtocol Error = 23
	UnknownMemberID           Error = 25
	RebalanceInProgress       Error = 27
	InvalidRequest            Error = 42
	GroupIDNotFound           Error = 69
	MemberIDRequired          Error = 79
	GroupMaxSizeReached       Error = 81
	FencedInstanceID          Error = 82
	StaleMemberEpoch          Error = 113
)

// A Request is a client's request to its group.
type Request struct {
	Op    Op
	Group string

	// Member is the sender. Only Join sets more than its Identity.
	Member     Member
	Generation int32 // for Sync, Heartbeat and Commit

	// ProtocolType is required for Join. For Sync, both must match the group's unless they are empty.
	ProtocolType, Protocol string

	// These fields are for Join.
	NewID             string     // the ID for a sender that has none; unique, and the same in each retry
	RequireID         bool       // a new dynamic member must repeat its request with that ID (KIP-394)
	CanSkipAssignment bool       // the client understands Response.SkipAssignment (KIP-814)
	InitialDelayMs    int32      // how long an empty group waits for more members
	Seen              log.Offset // the latest metadata offset that the listener knows

	Assignments []MemberAssignment        // for the leader's Sync
	Leaving     []Identity                // for Leave
	Commits     []offsets.PartitionCommit // for Commit
}

// A Response is the response to a [Request].
type Response struct {
	// Code is not OK if the request has not reached the group, for example because its coordinator
	// has moved. All other fields are then zero.
	Code  partition.Code
	Error Error

	ProtocolType, Protocol string // for Join and Sync

	// These fields are for Join.
	MemberID       string
	Generation     int32
	Leader         string           // empty if the coordinator assigns
	Members        []MemberMetadata // only for the leader
	SkipAssignment bool             // the leader must keep the current assignment

	// Assignment is for Sync. If Translated is set, the coordinator has assigned, and the listener
	// must encode Assignment.Topics in the given version of the consumer protocol.
	Assignment Assignment
	Translated bool
	Version    int16

	Left      []Error          // one per entry of Request.Leaving
	Committed []partition.Code // one per entry of Request.Commits
}

// An Identity identifies a member. Instance is empty unless the member is static (KIP-345).
type Identity struct{ ID, Instance string }

// A Member is the durable state of a member. A *Member that a [Group] returns is immutable, so a
// change shows as a different pointer.
type Member struct {
	Identity
	Client, Host           string
	SessionMs, RebalanceMs int32
	Protocols              []Protocol // the preferred one first
	Subscription           Subscription
	Assignment             Assignment // from the latest completed rebalance
}

// A Protocol is an assignment strategy that a member supports, with the member's input to it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// A Subscription is the decoded protocol metadata of a consumer. It is zero for other clients.
type Subscription struct {
	Version int16
	Topics  []string
	Owned   []partition.ID // the partitions that the client kept while it joined
	Rack    string

	// Translatable means that the coordinator's assignor with the name Assignor can stand in for the
	// client's, so that the client can share its group with members of other protocols.
	Translatable bool
	Assignor     string
}

// An Assignment is a member's share of the work. Topics is the decoded form of Data for a consumer.
type Assignment struct {
	Data   []byte
	Topics []TopicPartitions
}

// TopicPartitions lists partitions of one topic. Classic clients know topics only by name.
type TopicPartitions struct {
	Topic      string
	Partitions []int32
}

// A MemberAssignment is the leader's assignment for one member.
type MemberAssignment struct {
	ID         string
	Assignment Assignment
}

// MemberMetadata is a member's input to the group's protocol.
type MemberMetadata struct {
	Identity
	Metadata []byte
}

// A State is the rebalance phase of a group. The numbers are stored.
type State uint8

// The states of a group.
const (
	Empty               State = iota // the group has no members
	PreparingRebalance               // waiting for all members to rejoin
	CompletingRebalance              // waiting for the leader's assignment
	Stable                           // the leader has sent the assignment
)

// String returns Kafka's name for the state.
func (s State) String() string {
	if s > Stable {
		return "Unknown"
	}
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"}[s]
}

// A Header is the durable state of a group, apart from its members.
type Header struct {
	State        State
	Generation   int32
	ProtocolType string // for example "consumer" or "connect"
	Protocol     string // chosen by vote for the generation
	Leader       string
}

// A Description describes the classic clients of a group.
type Description struct {
	// Translated means that the coordinator assigns, because the group has or recently had members
	// of other protocols. Header is then zero.
	Translated bool
	Header
	Members []*Member
}

// Metadata returns the member's metadata for a protocol, or nil if it does not support it.
func (m *Member) Metadata(protocol string) []byte {
	for _, p := range m.Protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}
