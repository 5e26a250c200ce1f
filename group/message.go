package group

import (
	"slices"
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

// Encode appends the message to w.
func (m *HeartbeatRequest) Encode(w *wire.Writer) {
	w.String(m.Group)
	w.String(m.Member)
	w.Int32(int32(m.Epoch))
	w.Int64(m.Sequence)
	w.Int64(int64(m.Version))
	w.Bool(m.Owned != nil)
	partition.EncodeIDs(w, m.Owned)
	w.Bool(m.Topics != nil)
	encodeStrings(w, m.Topics)
	w.Int32(m.SessionMs)
	w.Int32(m.RebalanceMs)
	w.String(m.Instance)
	w.String(m.Assignor)
	w.String(m.Rack)
	w.String(m.Client)
	m.Home.encode(w)
	w.Int64(int64(m.Seen))
	w.Int64(m.RetentionMs)
	if m.Diagnostics != "" {
		w.Field(1, func(w *wire.Writer) { w.String(m.Diagnostics) })
	}
	if m.Host != "" {
		w.Field(2, func(w *wire.Writer) { w.String(m.Host) })
	}
	if len(m.Patterns) > 0 {
		w.Field(3, func(w *wire.Writer) { encodeStrings(w, m.Patterns) })
	}
	if m.StartTime != 0 {
		w.Field(4, func(w *wire.Writer) { w.Int64(m.StartTime) })
	}
	if m.Incremental {
		w.Field(5, func(w *wire.Writer) { w.Bool(m.Stopping) })
	}
}

// DecodeHeartbeatRequest decodes a whole message.
func DecodeHeartbeatRequest(b []byte) (HeartbeatRequest, error) {
	r := wire.NewReader(b)
	m := HeartbeatRequest{
		Group:    r.String(maxDecodedNameBytes),
		Member:   r.String(maxDecodedNameBytes),
		Epoch:    MemberEpoch(r.Int32()),
		Sequence: r.Int64(),
		Version:  Version(r.Int64()),
	}
	m.Owned = listIfPresent(r.Bool(), partition.DecodeIDs(r, maxListLength))
	m.Topics = listIfPresent(r.Bool(), decodeStrings(r, maxTopics))
	m.SessionMs = r.Int32()
	m.RebalanceMs = r.Int32()
	m.Instance = r.String(maxDecodedNameBytes)
	m.Assignor = r.String(maxDecodedNameBytes)
	m.Rack = r.String(maxDecodedNameBytes)
	m.Client = r.String(maxDecodedNameBytes)
	m.Home = decodeHome(r)
	m.Seen = log.Offset(r.Int64())
	m.RetentionMs = r.Int64()
	err := r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Diagnostics = r.String(MaxDiagnostics)
		case 2:
			m.Host = r.String(maxDecodedNameBytes)
		case 3:
			m.Patterns = decodeStrings(r, maxTopics)
		case 4:
			m.StartTime = r.Int64()
		case 5:
			m.Incremental, m.Stopping = true, r.Bool()
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *HeartbeatResponse) Encode(w *wire.Writer) {
	if m.Code.Is(partition.LimitExceeded) && m.Reason == "" {
		// Earlier releases silently retry a code that they do not know, but report this one with its reason.
		fallback := *m
		fallback.Code, fallback.Reason = partition.Unsupported, m.Code.Error()
		fallback.Encode(w)
		w.Field(2, func(w *wire.Writer) { w.Int16(int16(m.Code)) })
		return
	}
	w.Int16(int16(m.Code))
	w.Int32(int32(m.Epoch))
	w.Int32(m.IntervalMs)
	w.Int32(m.SessionMs)
	w.Int32(m.RebalanceMs)
	w.Bool(m.Assignment != nil)
	if m.Assignment != nil {
		w.Int64(int64(m.Assignment.Version))
		partition.EncodeIDs(w, m.Assignment.Partitions)
	}
	w.Field(1, func(w *wire.Writer) {
		if m.Reason != "" {
			w.String(m.Reason)
		}
	})
	if m.Incremental {
		w.Field(3, func(w *wire.Writer) { w.Bool(true) })
	}
}

// DecodeHeartbeatResponse decodes a whole message.
func DecodeHeartbeatResponse(b []byte) (HeartbeatResponse, error) {
	r := wire.NewReader(b)
	m := HeartbeatResponse{
		Code:        partition.Code(r.Int16()),
		Epoch:       MemberEpoch(r.Int32()),
		IntervalMs:  r.Int32(),
		SessionMs:   r.Int32(),
		RebalanceMs: r.Int32(),
	}
	if r.Bool() {
		m.Assignment = &Assignment{Version: Version(r.Int64()), Partitions: partition.DecodeIDs(r, maxListLength)}
	}
	err := r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Reason = r.String(maxDecodedNameBytes)
		case 2:
			m.Code, m.Reason = partition.Code(r.Int16()), ""
		case 3:
			m.Incremental = r.Bool()
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *DescribeRequest) Encode(w *wire.Writer) { w.String(m.Group) }

// DecodeDescribeRequest decodes a whole message.
func DecodeDescribeRequest(b []byte) (DescribeRequest, error) {
	r := wire.NewReader(b)
	m := DescribeRequest{Group: r.String(maxDecodedNameBytes)}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *DescribeResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.String(m.Info.Group)
	w.Uint8(uint8(m.Info.Status))
	w.Int32(int32(m.Info.Epoch))
	w.Int32(int32(m.Info.AssignmentEpoch))
	w.Count(len(m.Info.Members))
	for i := range m.Info.Members {
		encodeMember(w, &m.Info.Members[i])
	}
	w.Count(len(m.Info.Commits))
	for i := range m.Info.Commits {
		m.Info.Commits[i].Encode(w)
	}
	w.Field(1, func(w *wire.Writer) {
		if m.Info.Assignor == "" {
			return
		}
		w.String(m.Info.Assignor)
		for i := range m.Info.Members {
			w.String(m.Info.Members[i].Instance)
			w.Bool(m.Info.Members[i].Away)
		}
	})
	if m.Info.Classic != nil {
		w.Field(2, m.Info.Classic.Encode)
	}
	if slices.ContainsFunc(m.Info.Members, func(m MemberInfo) bool { return m.Diagnostics != "" }) {
		w.Field(3, func(w *wire.Writer) {
			for i := range m.Info.Members {
				w.String(m.Info.Members[i].Diagnostics)
			}
		})
	}
	if m.Info.Began != 0 {
		w.Field(4, func(w *wire.Writer) { w.Int64(int64(m.Info.Began)) })
	}
	if m.Info.Disposable {
		w.Field(5, func(w *wire.Writer) { w.Bool(true) })
	}
	if slices.ContainsFunc(m.Info.Members, func(m MemberInfo) bool { return m.Host != "" }) {
		w.Field(6, func(w *wire.Writer) {
			for i := range m.Info.Members {
				w.String(m.Info.Members[i].Host)
			}
		})
	}
	if m.Info.Share {
		w.Field(7, func(w *wire.Writer) { w.Bool(true) })
	}
	w.Field(8, func(w *wire.Writer) { encodeDownMembers(w, m.Info.Members) })
	if len(m.Info.Unstarted) > 0 {
		w.Field(9, func(w *wire.Writer) { partition.EncodeIDs(w, m.Info.Unstarted) })
	}
	if m.Info.StartTime != 0 {
		w.Field(10, func(w *wire.Writer) { w.Int64(m.Info.StartTime) })
	}
	if len(m.Info.Subscription) > 0 {
		w.Field(11, func(w *wire.Writer) { encodeStrings(w, m.Info.Subscription) })
	}
	if m.Info.MembersHidden {
		w.Field(12, func(w *wire.Writer) { w.Bool(true) })
	}
}

// DecodeDescribeResponse decodes a whole message.
func DecodeDescribeResponse(b []byte) (DescribeResponse, error) {
	r := wire.NewReader(b)
	m := DescribeResponse{Code: partition.Code(r.Int16())}
	m.Info.Group = r.String(maxDecodedNameBytes)
	m.Info.Status = Status(r.Uint8())
	m.Info.Epoch = GroupEpoch(r.Int32())
	m.Info.AssignmentEpoch = GroupEpoch(r.Int32())
	m.Info.Members = wire.List(r, maxMembers, 12, func() MemberInfo { return decodeMember(r) })
	m.Info.Commits = wire.List(r, maxListLength, 43, func() offsets.FetchAnswer { return offsets.ReadFetchAnswer(r) })
	err := r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Info.Assignor = r.String(maxDecodedNameBytes)
			for i := range m.Info.Members {
				m.Info.Members[i].Instance, m.Info.Members[i].Away = r.String(maxDecodedNameBytes), r.Bool()
			}
		case 2:
			m.Info.Classic = classic.ReadDescription(r)
		case 3:
			for i := range m.Info.Members {
				m.Info.Members[i].Diagnostics = r.String(MaxDiagnostics)
			}
		case 4:
			m.Info.Began = log.Offset(r.Int64())
		case 5:
			m.Info.Disposable = r.Bool()
		case 6:
			for i := range m.Info.Members {
				m.Info.Members[i].Host = r.String(maxDecodedNameBytes)
			}
		case 7:
			m.Info.Share = r.Bool()
		case 8:
			decodeDownMembers(r, m.Info.Members)
		case 9:
			m.Info.Unstarted = partition.DecodeIDs(r, maxListLength)
		case 10:
			m.Info.StartTime = r.Int64()
		case 11:
			m.Info.Subscription = decodeStrings(r, maxTopics)
		case 12:
			m.Info.MembersHidden = r.Bool()
		}
	})
	return m, err
}

func encodeMember(w *wire.Writer, m *MemberInfo) {
	w.String(m.ID)
	w.String(m.Client)
	w.String(m.Rack)
	w.Int32(int32(m.Epoch))
	w.Uint8(uint8(m.State))
	encodeStrings(w, m.Topics)
	partition.EncodeIDs(w, m.Assigned)
	partition.EncodeIDs(w, m.Revoking)
	partition.EncodeIDs(w, m.Target)
}

func decodeMember(r *wire.Reader) MemberInfo {
	return MemberInfo{
		ID:       r.String(maxDecodedNameBytes),
		Client:   r.String(maxDecodedNameBytes),
		Rack:     r.String(maxDecodedNameBytes),
		Epoch:    MemberEpoch(r.Int32()),
		State:    State(r.Uint8()),
		Topics:   decodeStrings(r, maxTopics),
		Assigned: partition.DecodeIDs(r, maxListLength),
		Revoking: partition.DecodeIDs(r, maxListLength),
		Target:   partition.DecodeIDs(r, maxListLength),
	}
}

// Encode appends the message to w.
func (m *ListRequest) Encode(w *wire.Writer) {
	w.Int32(int32(m.Partition))
	if m.Complete {
		w.Field(1, func(w *wire.Writer) { w.Bool(true) })
	}
}

// DecodeListRequest decodes a whole message.
func DecodeListRequest(b []byte) (ListRequest, error) {
	r := wire.NewReader(b)
	m := ListRequest{Partition: partition.PartitionID(r.Int32())}
	err := r.Rest(func(field int, r *wire.Reader) {
		if field == 1 {
			m.Complete = r.Bool()
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *ListResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	encodeStrings(w, m.Groups)
}

// DecodeListResponse decodes a whole message.
func DecodeListResponse(b []byte) (ListResponse, error) {
	r := wire.NewReader(b)
	m := ListResponse{Code: partition.Code(r.Int16()), Groups: decodeStrings(r, maxListLength)}
	return m, r.Rest(nil)
}

// usualNameBytes estimates an encoded topic name, so that a long list is not copied as it grows.
const usualNameBytes = 24

func encodeStrings(w *wire.Writer, all []string) {
	w.Grow(len(all) * usualNameBytes)
	w.Count(len(all))
	for _, s := range all {
		w.String(s)
	}
}

func decodeStrings(r *wire.Reader, limit int) []string {
	return wire.List(r, limit, 1, func() string { return r.String(maxDecodedNameBytes) })
}

// listIfPresent returns nil for an absent list and a non-nil slice for a present one, even if it is
// empty.
func listIfPresent[T any](present bool, list []T) []T {
	if !present {
		return nil
	}
	if list == nil {
		return []T{}
	}
	return list
}
