package group

import (
	"time"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A MemberEpoch is the epoch of one member. Member epochs are derived from the group's assignment
// epoch, so they are comparable across the members of a group.
type MemberEpoch = offsets.MemberEpoch

// Special epochs in a heartbeat request.
const (
	Join  MemberEpoch = 0  // the sender holds no partitions and wants to join
	Leave MemberEpoch = -1 // the sender has released its partitions and is leaving
	// LeaveForNow is Leave for a static member. Its partitions stay reserved for its instance ID.
	LeaveForNow MemberEpoch = -2
)

// A Version numbers the assignments of one member. It increases whenever the member's epoch or
// partitions change. A member echoes the latest version that it has applied, and its report of
// owned partitions proves a revocation only if that version is current.
type Version int64

type (
	// HeartbeatRequest is the single request with which a member joins, stays in and leaves its
	// group (KIP-848). If there is no update for the member, the coordinator delays the response
	// for up to the heartbeat interval. A newer request from the same member replaces a delayed
	// one, which then gets an empty response.
	HeartbeatRequest struct {
		Group  string
		Member string      // ID chosen by the member and never reused
		Epoch  MemberEpoch // Join, Leave, LeaveForNow, or the member's current epoch
		// Sequence starts at 1 and increases with each request of one member. It lets the
		// coordinator detect late and duplicated requests.
		Sequence int64
		Version  Version // latest assignment version that the member has applied; 0 with Join

		// Owned lists the partitions that the member holds, including those that it is still
		// revoking. It includes at least all partitions that Version assigned. Nil means that the
		// member does not report them.
		Owned []partition.ID

		Topics      []string // subscription; nil means unchanged
		SessionMs   int32    // session timeout; 0 means the coordinator's default, -1 unchanged
		RebalanceMs int32    // rebalance timeout; 0 and -1 as for SessionMs
		Instance    string   // static instance ID, if any; sent only with Join, like Assignor
		Assignor    string   // empty means the coordinator's default
		Rack        string
		Client      string // human-readable client name
		Home        Home   // broker process in which the member's client is embedded
		// Seen is the latest metadata offset that the client knew when the member was created. If
		// this member creates the group, partitions created after that offset are younger than the
		// group.
		Seen log.Offset
		// RetentionMs is how long commits are kept after the group becomes empty. Zero keeps them
		// as long as their topics exist. The value in the latest join applies.
		// A negative value is like zero, and makes the group Info.Disposable.
		RetentionMs int64
		// Diagnostics describes the member's current trouble, in at most MaxDiagnostics bytes. The
		// coordinator keeps the latest value in memory for MemberInfo, and does not interpret it.
		Diagnostics string
		// Host is the name or address of the member's machine. Every heartbeat has it, because the
		// coordinator does not store it.
		Host string
		// Patterns are those from which the member has derived its Topics. One that begins with "^" is a
		// regular expression. Like StartTime, they are in every heartbeat.
		Patterns []string
		// StartTime is the timestamp, in Unix milliseconds, at which the member starts in a partition
		// without a commit. It is 0 if the member does not start by time.
		StartTime int64
		// Incremental asks the coordinator to move the member's partitions one by one; see Assignment. Like
		// Stopping, it is in every heartbeat, and is not stored.
		Incremental bool
		// Stopping means that an incremental member starts no more work, and will leave. It keeps its
		// subscription, and has no rebalance timeout. Unless it is static, all its partitions are revoked.
		Stopping bool
	}

	// HeartbeatResponse is the response to a HeartbeatRequest. If Code is OK, Epoch is the member's
	// epoch. Assignment is nil if it has not changed since the request's Version.
	HeartbeatResponse struct {
		Code       partition.Code
		Epoch      MemberEpoch
		IntervalMs int32 // longest time for which a heartbeat is delayed
		// SessionMs is the length of the member's lease, counted from when it sent the request.
		SessionMs int32
		// RebalanceMs is positive while the coordinator is waiting for a revocation, and zero
		// otherwise. Within this time the member must learn that the coordinator has received its
		// report of the revocation. The time counts from the sending of the request whose response
		// first announced the revocation.
		RebalanceMs int32
		Assignment  *Assignment
		Reason      string // explains an error Code to the user; may be empty
		Incremental bool   // confirms HeartbeatRequest.Incremental, which Kafka ignores
	}

	// Assignment lists the partitions that a member may hold. The member must revoke all others,
	// and report that, before it gets more. An incremental member may report each revocation by itself. It
	// gets more meanwhile, and that can include a partition which it is still revoking.
	Assignment struct {
		Version    Version
		Partitions []partition.ID // sorted by offsets.CompareID
	}

	// DescribeRequest requests the state of one group from its coordinator.
	DescribeRequest struct{ Group string }
	// DescribeResponse is the response to a DescribeRequest. Code may be UnknownGroup.
	DescribeResponse struct {
		Code partition.Code
		Info Info
	}
	// Info describes a group for operators.
	Info struct {
		Group           string
		Status          Status
		Epoch           GroupEpoch
		AssignmentEpoch GroupEpoch
		Assignor        string
		Members         []MemberInfo          // sorted by member ID
		Commits         []offsets.FetchAnswer // sorted by partition ID
		Classic         *classic.Description  // the state of Kafka's classic protocol; nil if the group has none
		Began           log.Offset            // the metadata offset at the group's creation; 0 if unknown
		// Disposable means that the group is empty, and that its last member has consented to its removal.
		// The requeue topic of its handlers, which keeps it from expiring with its sources, may then go.
		Disposable bool
		// Share means that this is a share group, whose members all have the same partitions.
		Share bool
		// Unstarted lists the partitions without a commit that the group will read: those added to its
		// topics and, while it is stopped, those of its subscriptions that are new or whose topic has
		// other commits. It is sorted.
		// Only Service.Describe sets it.
		Unstarted []partition.ID
		// StartTime is the earliest HeartbeatRequest.StartTime of the members, or of the last ones.
		StartTime int64
		// Subscription has the topics and patterns of a stopped group's last members. It is empty if
		// they are unknown. Only Service.Describe sets it.
		Subscription []string
		// MembersHidden accompanies the code Denied from Apache Kafka, if a member has a topic that the
		// client may not describe. Commits then has the offsets in the other topics.
		MembersHidden bool
	}
	// MemberInfo describes a member for operators.
	MemberInfo struct {
		ID       string
		Instance string // static instance ID, if any
		Away     bool   // the static member has stopped, and its partitions are reserved
		Client   string
		Rack     string
		Epoch    MemberEpoch
		State    State
		Topics   []string
		Assigned []partition.ID // partitions that it may hold now
		Revoking []partition.ID // partitions that it has yet to revoke
		Target   []partition.ID // partitions that it should eventually hold

		Diagnostics string // from its latest heartbeat
		Host        string // name or address of its machine; empty if unknown

		// DownBroker is the member's Home if that broker is fenced and the member has no heartbeat
		// pending. The member is then removed after SessionLeft. Only Service.Describe sets these.
		DownBroker  partition.BrokerID
		SessionLeft time.Duration
	}

	// ListRequest requests the groups stored in one partition of __consumer_offsets.
	ListRequest struct {
		Partition partition.PartitionID
		// Complete makes the request fail unless all groups have a coordinator. Only Apache Kafka needs that,
		// because it lists the others without an error.
		Complete bool
	}
	// ListResponse lists the group names in sorted order.
	ListResponse struct {
		Code   partition.Code
		Groups []string
	}
)

// MaxName is the maximum length in bytes of a group name or client name.
const MaxName = 249

// MaxDiagnostics is the maximum length in bytes of HeartbeatRequest.Diagnostics.
const MaxDiagnostics = 4096

// Limits that the decoders and the coordinator enforce.
const (
	maxDecodedNameBytes = 1024
	maxTopics           = 1 << 16
	maxMembers          = 1 << 16
	maxListLength       = 1 << 20
)

// Layout implements [wire.Message].
func (m *HeartbeatRequest) Layout(c *wire.Codec) {
	c.String(&m.Group, maxDecodedNameBytes)
	c.String(&m.Member, maxDecodedNameBytes)
	c.Int32(&m.Epoch)
	c.Int64(&m.Sequence)
	c.Int64(&m.Version)
	c.HasList(&m.Owned)
	partition.LayOutIDs(&m.Owned, c)
	c.HasList(&m.Topics)
	layOutTopicNames(&m.Topics, c)
	c.Int32(&m.SessionMs)
	c.Int32(&m.RebalanceMs)
	c.String(&m.Instance, maxDecodedNameBytes)
	c.String(&m.Assignor, maxDecodedNameBytes)
	c.String(&m.Rack, maxDecodedNameBytes)
	c.String(&m.Client, maxDecodedNameBytes)
	layOutHome(&m.Home, c)
	c.Int64(&m.Seen)
	c.Int64(&m.RetentionMs)
	c.OptionalString(1, &m.Diagnostics, MaxDiagnostics)
	c.OptionalString(2, &m.Host, maxDecodedNameBytes)
	c.Field(3, func() { layOutTopicNames(&m.Patterns, c) })
	c.OptionalInt64(4, &m.StartTime)
	c.FieldWith(5, &m.Incremental, func() { c.Bool(&m.Stopping) })
}

// Layout implements [wire.Message].
func (m *HeartbeatResponse) Layout(c *wire.Codec) {
	// A client that does not know this code would silently retry it, but reports Unsupported with its reason.
	code, reason := &m.Code, &m.Reason
	hasFallback := m.Code.Is(partition.LimitExceeded) && m.Reason == ""
	if hasFallback {
		code, reason = new(partition.Unsupported), new(m.Code.Error())
	}
	c.Int16(code)
	c.Int32(&m.Epoch)
	c.Int32(&m.IntervalMs)
	c.Int32(&m.SessionMs)
	c.Int32(&m.RebalanceMs)
	if c.HasValue(&m.Assignment) {
		c.Int64(&m.Assignment.Version)
		partition.LayOutIDs(&m.Assignment.Partitions, c)
	}
	c.OptionalString(1, reason, maxDecodedNameBytes)
	c.FieldIf(2, hasFallback, func() {
		c.Int16(&m.Code)
		if c.Decoding() {
			m.Reason = ""
		}
	})
	c.Flag(3, &m.Incremental)
}

// Layout implements [wire.Message].
func (m *DescribeRequest) Layout(c *wire.Codec) { c.String(&m.Group, maxDecodedNameBytes) }

// Layout implements [wire.Message].
func (m *DescribeResponse) Layout(c *wire.Codec) {
	info := &m.Info
	c.Int16(&m.Code)
	c.String(&info.Group, maxDecodedNameBytes)
	c.Uint8(&info.Status)
	c.Int32(&info.Epoch)
	c.Int32(&info.AssignmentEpoch)
	for member := range c.List(&info.Members, maxMembers, 12) {
		layOutMemberInfo(member, c)
	}
	offsets.LayOutAnswers(&info.Commits, c)
	c.FieldIf(1, info.Assignor != "", func() {
		c.String(&info.Assignor, maxDecodedNameBytes)
		for i := range info.Members {
			c.String(&info.Members[i].Instance, maxDecodedNameBytes)
			c.Bool(&info.Members[i].Away)
		}
	})
	c.FieldIf(2, info.Classic != nil, func() { c.New(&info.Classic).Layout(c) })
	for member := range c.Column(3, info.Members, func(m *MemberInfo) bool { return m.Diagnostics != "" }) {
		c.String(&member.Diagnostics, MaxDiagnostics)
	}
	c.OptionalInt64(4, &info.Began)
	c.Flag(5, &info.Disposable)
	for member := range c.Column(6, info.Members, func(m *MemberInfo) bool { return m.Host != "" }) {
		c.String(&member.Host, maxDecodedNameBytes)
	}
	c.Flag(7, &info.Share)
	for member := range c.Column(8, info.Members, func(m *MemberInfo) bool { return m.DownBroker != partition.NoBroker }) {
		c.Int32(&member.DownBroker)
		c.Int64(&member.SessionLeft)
	}
	c.Field(9, func() { partition.LayOutIDs(&info.Unstarted, c) })
	c.OptionalInt64(10, &info.StartTime)
	c.Field(11, func() { layOutTopicNames(&info.Subscription, c) })
	c.Flag(12, &info.MembersHidden)
}

func layOutMemberInfo(m *MemberInfo, c *wire.Codec) {
	c.String(&m.ID, maxDecodedNameBytes)
	c.String(&m.Client, maxDecodedNameBytes)
	c.String(&m.Rack, maxDecodedNameBytes)
	c.Int32(&m.Epoch)
	c.Uint8(&m.State)
	layOutTopicNames(&m.Topics, c)
	partition.LayOutIDs(&m.Assigned, c)
	partition.LayOutIDs(&m.Revoking, c)
	partition.LayOutIDs(&m.Target, c)
}

// Layout implements [wire.Message].
func (m *ListRequest) Layout(c *wire.Codec) {
	c.Int32(&m.Partition)
	c.Flag(1, &m.Complete)
}

// Layout implements [wire.Message].
func (m *ListResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Grow(len(m.Groups) * usualNameBytes)
	c.Strings(&m.Groups, maxListLength, maxDecodedNameBytes)
}

// usualNameBytes estimates an encoded name, so that a long list is not copied as it grows.
const usualNameBytes = 24

func layOutTopicNames(names *[]string, c *wire.Codec) {
	c.Grow(len(*names) * usualNameBytes)
	c.Strings(names, maxTopics, maxDecodedNameBytes)
}
