package txn

import (
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// Limits that the decoders enforce, and the minimum encoded sizes of list elements.
const (
	maxNameBytes  = partition.MaxTransactionalID // also for groups, members, clients and texts
	maxListLength = 1 << 20

	minParticipantBytes = 2
	minInfoBytes        = 57
	minCommitBytes      = 33
	minTargetBytes      = 21
)

func (i Identity) encode(w *wire.Writer) {
	w.Int64(i.ID)
	w.Int16(i.Epoch)
}

func readIdentity(r *wire.Reader) Identity { return Identity{ID: r.Int64(), Epoch: r.Int16()} }

// Encode appends h to w.
func (h Home) Encode(w *wire.Writer) {
	w.Int32(int32(h.Broker))
	w.ID(h.Directory)
	w.ID(h.Incarnation)
}

// ReadHome is the inverse of [Home.Encode].
func ReadHome(r *wire.Reader) Home {
	return Home{Broker: partition.BrokerID(r.Int32()), Directory: r.ID(), Incarnation: r.ID()}
}

// encode writes the group's name, followed by the partition if that name is empty.
func (p Participant) encode(w *wire.Writer) {
	if w.String(p.Group); p.Group == "" {
		p.Partition.Encode(w)
	}
}

func readParticipant(r *wire.Reader) (p Participant) {
	if p.Group = r.String(maxNameBytes); p.Group == "" {
		p.Partition = partition.DecodeID(r)
	}
	return p
}

func encodeParticipants(w *wire.Writer, all []Participant) {
	w.Count(len(all))
	for _, p := range all {
		p.encode(w)
	}
}

func readParticipants(r *wire.Reader) []Participant {
	return wire.List(r, maxListLength, minParticipantBytes, func() Participant { return readParticipant(r) })
}

// EncodeCommits appends a list of commits to w.
func EncodeCommits(w *wire.Writer, all []offsets.PartitionCommit) {
	w.Count(len(all))
	for _, p := range all {
		p.ID.Encode(w)
		w.Int64(int64(p.Offset))
		w.Int32(int32(p.Epoch))
		w.String(p.Metadata)
	}
}

// ReadCommits is the inverse of [EncodeCommits].
func ReadCommits(r *wire.Reader) []offsets.PartitionCommit {
	return wire.List(r, maxListLength, minCommitBytes, func() offsets.PartitionCommit {
		return offsets.PartitionCommit{
			ID: partition.DecodeID(r), Offset: log.Offset(r.Int64()), Epoch: log.Epoch(r.Int32()), Metadata: r.String(offsets.MaxMetadata),
		}
	})
}

func readCode(r *wire.Reader) partition.Code { return partition.Code(r.Int16()) }

// encodeFlag writes an optional field that is true, and omits one that is false.
func encodeFlag(w *wire.Writer, field int, set bool) {
	if set {
		w.Field(field, func(w *wire.Writer) { w.Bool(true) })
	}
}

// readFlag returns the reader of the optional fields of a message whose only one is a flag.
func readFlag(set *bool) func(int, *wire.Reader) {
	return func(field int, r *wire.Reader) {
		if field == 1 {
			*set = r.Bool()
		}
	}
}

// Encode appends the message to w.
func (m *InitRequest) Encode(w *wire.Writer) {
	w.String(m.Name)
	w.ID(m.Owner)
	m.Previous.encode(w)
	w.Bool(m.NewID)
	w.Int32(m.TimeoutMs)
	w.String(m.Client[:min(len(m.Client), maxNameBytes)])
	m.Home.Encode(w)
}

// DecodeInitRequest decodes a whole message.
func DecodeInitRequest(b []byte) (InitRequest, error) {
	r := wire.NewReader(b)
	m := InitRequest{
		Name: r.String(maxNameBytes), Owner: r.ID(), Previous: readIdentity(r), NewID: r.Bool(),
		TimeoutMs: r.Int32(), Client: r.String(maxNameBytes), Home: ReadHome(r),
	}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *InitResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.String(m.Text[:min(len(m.Text), maxNameBytes)])
	m.Producer.encode(w)
	encodeFlag(w, 1, m.MayDefer)
}

// DecodeInitResponse decodes a whole message.
func DecodeInitResponse(b []byte) (InitResponse, error) {
	r := wire.NewReader(b)
	m := InitResponse{Code: readCode(r), Text: r.String(maxNameBytes), Producer: readIdentity(r)}
	err := r.Rest(readFlag(&m.MayDefer))
	return m, err
}

// Encode appends the message to w.
func (m *JoinRequest) Encode(w *wire.Writer) {
	w.String(m.Name)
	m.Producer.encode(w)
	w.Bool(m.Add)
	encodeParticipants(w, m.Participants)
	if m.AgeMs != 0 {
		w.Field(1, func(w *wire.Writer) { w.Int64(m.AgeMs) })
	}
}

// DecodeJoinRequest decodes a whole message.
func DecodeJoinRequest(b []byte) (JoinRequest, error) {
	r := wire.NewReader(b)
	m := JoinRequest{Name: r.String(maxNameBytes), Producer: readIdentity(r), Add: r.Bool(), Participants: readParticipants(r)}
	err := r.Rest(func(field int, r *wire.Reader) {
		if field == 1 {
			m.AgeMs = r.Int64()
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *JoinResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Int64(m.Serial)
}

// DecodeJoinResponse decodes a whole message.
func DecodeJoinResponse(b []byte) (JoinResponse, error) {
	r := wire.NewReader(b)
	m := JoinResponse{Code: readCode(r), Serial: r.Int64()}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *EndRequest) Encode(w *wire.Writer) {
	w.String(m.Name)
	m.Producer.encode(w)
	w.Bool(m.Commit)
	w.Bool(m.Bump)
	w.Bool(m.AwaitMarkers)
	encodeFlag(w, 1, m.UntilReadable)
	if m.Unjoined != nil {
		w.Field(2, func(w *wire.Writer) { encodeParticipants(w, *m.Unjoined) })
	}
}

// DecodeEndRequest decodes a whole message.
func DecodeEndRequest(b []byte) (EndRequest, error) {
	r := wire.NewReader(b)
	m := EndRequest{Name: r.String(maxNameBytes), Producer: readIdentity(r), Commit: r.Bool(), Bump: r.Bool(), AwaitMarkers: r.Bool()}
	err := r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.UntilReadable = r.Bool()
		case 2:
			m.Unjoined = new(readParticipants(r))
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *EndResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	m.Producer.encode(w)
	w.Uint8(uint8(m.Verdict))
	encodeFlag(w, 1, m.MayDefer)
}

// DecodeEndResponse decodes a whole message.
func DecodeEndResponse(b []byte) (EndResponse, error) {
	r := wire.NewReader(b)
	m := EndResponse{Code: readCode(r), Producer: readIdentity(r), Verdict: Verdict(r.Uint8())}
	err := r.Rest(readFlag(&m.MayDefer))
	return m, err
}

// Encode appends the message to w.
func (m *AbortRequest) Encode(w *wire.Writer) {
	w.String(m.Name)
	w.Int64(m.Serial)
}

// DecodeAbortRequest decodes a whole message.
func DecodeAbortRequest(b []byte) (AbortRequest, error) {
	r := wire.NewReader(b)
	m := AbortRequest{Name: r.String(maxNameBytes), Serial: r.Int64()}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *Response) Encode(w *wire.Writer) { w.Int16(int16(m.Code)) }

// DecodeResponse decodes a whole message.
func DecodeResponse(b []byte) (Response, error) {
	r := wire.NewReader(b)
	m := Response{Code: readCode(r)}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *ResolveRequest) Encode(w *wire.Writer) {
	w.Int64(m.ProducerID)
	m.Participant.encode(w)
}

// Encode appends the message to w.
func (m *OrphanRequest) Encode(w *wire.Writer) {
	m.ResolveRequest.Encode(w)
	if m.MayBeUnjoined {
		w.Field(1, func(w *wire.Writer) {
			w.Int16(m.Epoch)
			w.Int64(m.AgeMs)
			w.String(m.Name)
		})
	}
}

// DecodeOrphanRequest decodes a whole message.
func DecodeOrphanRequest(b []byte) (OrphanRequest, error) {
	r := wire.NewReader(b)
	m := OrphanRequest{ResolveRequest: ResolveRequest{ProducerID: r.Int64(), Participant: readParticipant(r)}}
	err := r.Rest(func(field int, r *wire.Reader) {
		if field == 1 {
			m.MayBeUnjoined, m.Epoch, m.AgeMs, m.Name = true, r.Int16(), r.Int64(), r.String(maxNameBytes)
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *ResolveResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Bool(m.Owed)
}

// DecodeResolveResponse decodes a whole message.
func DecodeResolveResponse(b []byte) (ResolveResponse, error) {
	r := wire.NewReader(b)
	m := ResolveResponse{Code: readCode(r), Owed: r.Bool()}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *ListRequest) Encode(w *wire.Writer) {
	w.Int32(int32(m.Partition))
	w.String(m.Name)
	w.Bool(m.Unfinished)
}

// DecodeListRequest decodes a whole message.
func DecodeListRequest(b []byte) (ListRequest, error) {
	r := wire.NewReader(b)
	m := ListRequest{Partition: partition.PartitionID(r.Int32()), Name: r.String(maxNameBytes), Unfinished: r.Bool()}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *ListResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Count(len(m.Transactions))
	for i := range m.Transactions {
		t := &m.Transactions[i]
		w.String(t.Name)
		t.Producer.encode(w)
		w.String(t.Client)
		w.Int32(int32(t.Broker))
		w.Int32(t.TimeoutMs)
		w.Uint8(uint8(t.Phase))
		w.Int64(t.Serial)
		t.Writer.encode(w)
		w.Uint8(uint8(t.Verdict))
		w.Int64(t.StartedMs)
		w.Int64(t.AgeMs)
		encodeParticipants(w, t.Participants)
	}
	if slices.ContainsFunc(m.Transactions, func(t Info) bool { return t.Inherited }) {
		w.Field(1, func(w *wire.Writer) {
			for i := range m.Transactions {
				w.Bool(m.Transactions[i].Inherited)
			}
		})
	}
	if slices.ContainsFunc(m.Transactions, func(t Info) bool { return t.Claim != Home{} }) {
		w.Field(2, func(w *wire.Writer) {
			for i := range m.Transactions {
				m.Transactions[i].Claim.Encode(w)
			}
		})
	}
}

// DecodeListResponse decodes a whole message.
func DecodeListResponse(b []byte) (ListResponse, error) {
	r := wire.NewReader(b)
	m := ListResponse{Code: readCode(r)}
	m.Transactions = wire.List(r, maxListLength, minInfoBytes, func() Info {
		return Info{
			Name: r.String(maxNameBytes), Producer: readIdentity(r), Client: r.String(maxNameBytes), Broker: partition.BrokerID(r.Int32()), TimeoutMs: r.Int32(),
			Phase: Phase(r.Uint8()), Serial: r.Int64(), Writer: readIdentity(r), Verdict: Verdict(r.Uint8()),
			StartedMs: r.Int64(), AgeMs: r.Int64(), Participants: readParticipants(r),
		}
	})
	return m, r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			for i := range m.Transactions {
				m.Transactions[i].Inherited = r.Bool()
			}
		case 2:
			for i := range m.Transactions {
				m.Transactions[i].Claim = ReadHome(r)
			}
		}
	})
}

// Encode appends the message to w.
func (m *MarkRequest) Encode(w *wire.Writer) {
	m.Participant.encode(w)
	w.Int32(int32(m.Epoch))
	w.Int64(m.Marker.ProducerID)
	w.Int16(m.Marker.ProducerEpoch)
	w.Int64(m.Marker.Serial)
	w.Bool(m.Marker.Commit)
	encodeFlag(w, 1, m.EndsEpoch)
	encodeFlag(w, 2, m.UntilReadable)
	if m.More != nil {
		w.Field(3, func(w *wire.Writer) {
			w.Count(len(*m.More))
			for _, t := range *m.More {
				t.Partition.Encode(w)
				w.Int32(int32(t.Epoch))
			}
		})
	}
}

// DecodeMarkRequest decodes a whole message.
func DecodeMarkRequest(b []byte) (MarkRequest, error) {
	r := wire.NewReader(b)
	m := MarkRequest{
		Participant: readParticipant(r), Epoch: log.Epoch(r.Int32()),
		Marker: log.Marker{ProducerID: r.Int64(), ProducerEpoch: r.Int16(), Serial: r.Int64(), Commit: r.Bool()},
	}
	err := r.Rest(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.EndsEpoch = r.Bool()
		case 2:
			m.UntilReadable = r.Bool()
		case 3:
			m.More = new(wire.List(r, maxListLength, minTargetBytes, func() MarkTarget {
				return MarkTarget{Partition: partition.DecodeID(r), Epoch: log.Epoch(r.Int32())}
			}))
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *CommitRequest) Encode(w *wire.Writer) {
	w.String(m.Name)
	m.Producer.encode(w)
	w.Bool(m.Add)
	w.String(m.Group)
	w.String(m.Member)
	w.String(m.Instance)
	w.Int32(int32(m.MemberEpoch))
	w.Int64(m.Sequence)
	w.Bool(m.Kafka)
	EncodeCommits(w, m.Partitions)
}

// DecodeCommitRequest decodes a whole message.
func DecodeCommitRequest(b []byte) (CommitRequest, error) {
	r := wire.NewReader(b)
	m := CommitRequest{
		Name: r.String(maxNameBytes), Producer: readIdentity(r), Add: r.Bool(),
		Group: r.String(maxNameBytes), Member: r.String(maxNameBytes), Instance: r.String(maxNameBytes),
		MemberEpoch: offsets.MemberEpoch(r.Int32()), Sequence: r.Int64(), Kafka: r.Bool(), Partitions: ReadCommits(r),
	}
	return m, r.Rest(nil)
}
