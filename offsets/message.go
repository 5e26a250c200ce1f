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

// Encode appends the message to w.
func (m *CommitRequest) Encode(w *wire.Writer) {
	w.String(m.Group)
	w.String(m.Member)
	w.Int32(int32(m.MemberEpoch))
	w.Int64(m.Sequence)
	w.Count(len(m.Partitions))
	for i := range m.Partitions {
		p := &m.Partitions[i]
		p.ID.Encode(w)
		w.Int64(int64(p.Offset))
		w.Int32(int32(p.Epoch))
		w.String(p.Metadata)
	}
	w.Field(1, func(w *wire.Writer) {
		if m.Mode != CommitHeld {
			w.Uint8(uint8(m.Mode))
		}
	})
	if m.Began != 0 {
		w.Field(2, func(w *wire.Writer) { w.Int64(int64(m.Began)) })
	}
}

// DecodeCommitRequest decodes a whole message.
func DecodeCommitRequest(b []byte) (CommitRequest, error) {
	return readCommitRequest(wire.NewReader(b))
}

// readCommitRequest reads the rest of a message, including its optional fields.
func readCommitRequest(r *wire.Reader) (CommitRequest, error) {
	m := CommitRequest{
		Group:       r.String(maxNameBytes),
		Member:      r.String(maxNameBytes),
		MemberEpoch: MemberEpoch(r.Int32()),
		Sequence:    r.Int64(),
	}
	m.Partitions = wire.List(r, maxPartitions, 33, func() PartitionCommit {
		return PartitionCommit{
			ID:       partition.DecodeID(r),
			Offset:   log.Offset(r.Int64()),
			Epoch:    log.Epoch(r.Int32()),
			Metadata: r.String(MaxMetadata),
		}
	})
	err := r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Mode = CommitMode(r.Uint8())
		case 2:
			m.Began = log.Offset(r.Int64())
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *RestoreRequest) Encode(w *wire.Writer) {
	w.String(m.Mark)
	m.CommitRequest.Encode(w)
}

// DecodeRestoreRequest decodes a whole message.
func DecodeRestoreRequest(b []byte) (m RestoreRequest, err error) {
	r := wire.NewReader(b)
	m.Mark = r.String(partition.MaxRestoreMark)
	m.CommitRequest, err = readCommitRequest(r)
	return m, err
}

// Encode appends the message to w.
func (m *CommitResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Count(len(m.Partitions))
	for _, code := range m.Partitions {
		w.Int16(int16(code))
	}
}

// DecodeCommitResponse decodes a whole message.
func DecodeCommitResponse(b []byte) (CommitResponse, error) {
	r := wire.NewReader(b)
	m := CommitResponse{Code: partition.Code(r.Int16())}
	m.Partitions = wire.List(r, maxPartitions, 2, func() partition.Code { return partition.Code(r.Int16()) })
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *FetchRequest) Encode(w *wire.Writer) {
	w.String(m.Group)
	w.String(m.Member)
	w.Int32(int32(m.MemberEpoch))
	w.Bool(m.Partitions != nil)
	partition.EncodeIDs(w, m.Partitions)
	if len(m.CreationOf) > 0 {
		w.Field(1, func(w *wire.Writer) { partition.EncodeIDs(w, m.CreationOf) })
	}
	if m.AcceptPending {
		w.Field(2, func(w *wire.Writer) { w.Bool(true) })
	}
}

// DecodeFetchRequest decodes a whole message.
func DecodeFetchRequest(b []byte) (FetchRequest, error) {
	r := wire.NewReader(b)
	m := FetchRequest{
		Group:       r.String(maxNameBytes),
		Member:      r.String(maxNameBytes),
		MemberEpoch: MemberEpoch(r.Int32()),
	}
	hasPartitions := r.Bool()
	m.Partitions = partition.DecodeIDs(r, maxPartitions)
	if hasPartitions && m.Partitions == nil {
		m.Partitions = []partition.ID{}
	} else if !hasPartitions {
		m.Partitions = nil
	}
	err := r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.CreationOf = partition.DecodeIDs(r, maxPartitions)
		case 2:
			m.AcceptPending = r.Bool()
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *FetchResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Count(len(m.Partitions))
	for i := range m.Partitions {
		m.Partitions[i].Encode(w)
	}
	if len(m.Pending) > 0 {
		w.Field(1, func(w *wire.Writer) { partition.EncodeIDs(w, m.Pending) })
	}
	if len(m.Created) > 0 {
		w.Field(2, func(w *wire.Writer) {
			w.Count(len(m.Created))
			for _, at := range m.Created {
				w.Int64(int64(at))
			}
		})
	}
}

// DecodeFetchResponse decodes a whole message.
func DecodeFetchResponse(b []byte) (FetchResponse, error) {
	r := wire.NewReader(b)
	m := FetchResponse{Code: partition.Code(r.Int16())}
	m.Partitions = wire.List(r, maxPartitions, 43, func() FetchAnswer { return ReadFetchAnswer(r) })
	err := r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Pending = partition.DecodeIDs(r, maxPartitions)
		case 2:
			m.Created = wire.List(r, maxPartitions, 8, func() log.Offset { return log.Offset(r.Int64()) })
		}
	})
	return m, err
}

// Encode appends the result to w.
func (a *FetchAnswer) Encode(w *wire.Writer) {
	a.ID.Encode(w)
	w.Bool(a.Found)
	w.Bool(a.Younger)
	w.Int64(int64(a.Commit.Offset))
	w.Int32(int32(a.Commit.Epoch))
	w.String(a.Commit.Metadata)
	w.Int64(a.Commit.Timestamp)
}

// ReadFetchAnswer decodes one FetchAnswer from r, as part of a larger message.
func ReadFetchAnswer(r *wire.Reader) FetchAnswer {
	return FetchAnswer{
		ID:      partition.DecodeID(r),
		Found:   r.Bool(),
		Younger: r.Bool(),
		Commit: Commit{
			Offset:    log.Offset(r.Int64()),
			Epoch:     log.Epoch(r.Int32()),
			Metadata:  r.String(MaxMetadata),
			Timestamp: r.Int64(),
		},
	}
}
