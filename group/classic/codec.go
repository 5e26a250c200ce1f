package classic

import (
	"bytes"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// Limits that the decoders enforce.
const (
	MaxString     = 1024    // bytes in a name or ID
	MaxList       = 1 << 16 // protocols or topics of a member, or members of a group
	maxPartitions = 1 << 20
)

// Encode appends the message to w.
func (m *Request) Encode(w *wire.Writer) {
	w.Uint8(uint8(m.Op))
	w.String(m.Group)
	m.Member.Encode(w)
	w.Int32(m.Generation)
	w.String(m.ProtocolType)
	w.String(m.Protocol)
	w.String(m.NewID)
	w.Bool(m.RequireID)
	w.Bool(m.CanSkipAssignment)
	w.Int32(m.InitialDelayMs)
	w.Int64(int64(m.Seen))
	writeList(w, m.Assignments, func(a MemberAssignment) {
		w.String(a.ID)
		a.Assignment.encode(w)
	})
	writeList(w, m.Leaving, func(id Identity) { id.encode(w) })
	writeList(w, m.Commits, func(c offsets.PartitionCommit) {
		c.ID.Encode(w)
		w.Int64(int64(c.Offset))
		w.Int32(int32(c.Epoch))
		w.String(c.Metadata)
	})
}

// DecodeRequest decodes a whole message.
func DecodeRequest(b []byte) (Request, error) {
	r := wire.NewReader(b)
	m := Request{
		Op: Op(r.Uint8()), Group: r.String(MaxString), Member: *ReadMember(r), Generation: r.Int32(),
		ProtocolType: r.String(MaxString), Protocol: r.String(MaxString),
		NewID: r.String(MaxString), RequireID: r.Bool(), CanSkipAssignment: r.Bool(), InitialDelayMs: r.Int32(), Seen: log.Offset(r.Int64()),
	}
	m.Assignments = wire.List(r, MaxList, 3, func() MemberAssignment {
		return MemberAssignment{ID: r.String(MaxString), Assignment: readAssignment(r)}
	})
	m.Leaving = wire.List(r, MaxList, 2, func() Identity { return readIdentity(r) })
	m.Commits = wire.List(r, maxPartitions, 33, func() offsets.PartitionCommit {
		return offsets.PartitionCommit{
			ID: partition.DecodeID(r), Offset: log.Offset(r.Int64()), Epoch: log.Epoch(r.Int32()), Metadata: r.String(offsets.MaxMetadata),
		}
	})
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *Response) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Int16(int16(m.Error))
	w.String(m.ProtocolType)
	w.String(m.Protocol)
	w.String(m.MemberID)
	w.Int32(m.Generation)
	w.String(m.Leader)
	writeList(w, m.Members, func(member MemberMetadata) {
		member.encode(w)
		w.Blob(member.Metadata)
	})
	w.Bool(m.SkipAssignment)
	m.Assignment.encode(w)
	w.Bool(m.Translated)
	w.Int16(m.Version)
	writeList(w, m.Left, func(e Error) { w.Int16(int16(e)) })
	writeList(w, m.Committed, func(c partition.Code) { w.Int16(int16(c)) })
}

// DecodeResponse decodes a whole message.
func DecodeResponse(b []byte) (Response, error) {
	r := wire.NewReader(b)
	m := Response{
		Code: partition.Code(r.Int16()), Error: Error(r.Int16()), ProtocolType: r.String(MaxString), Protocol: r.String(MaxString),
		MemberID: r.String(MaxString), Generation: r.Int32(), Leader: r.String(MaxString),
	}
	m.Members = wire.List(r, MaxList, 3, func() MemberMetadata { return MemberMetadata{Identity: readIdentity(r), Metadata: readBlob(r)} })
	m.SkipAssignment, m.Assignment, m.Translated, m.Version = r.Bool(), readAssignment(r), r.Bool(), r.Int16()
	m.Left = wire.List(r, MaxList, 2, func() Error { return Error(r.Int16()) })
	m.Committed = wire.List(r, maxPartitions, 2, func() partition.Code { return partition.Code(r.Int16()) })
	return m, r.Rest(nil)
}

// Encode appends the member to w. This is also the stored format.
func (m *Member) Encode(w *wire.Writer) {
	m.encode(w)
	w.String(m.Client)
	w.String(m.Host)
	w.Int32(m.SessionMs)
	w.Int32(m.RebalanceMs)
	writeList(w, m.Protocols, func(p Protocol) {
		w.String(p.Name)
		w.Blob(p.Metadata)
	})
	s := &m.Subscription
	w.Int16(s.Version)
	writeList(w, s.Topics, w.String)
	partition.EncodeIDs(w, s.Owned)
	w.String(s.Rack)
	w.Bool(s.Translatable)
	w.String(s.Assignor)
	m.Assignment.encode(w)
}

// ReadMember reads what [Member.Encode] has written.
func ReadMember(r *wire.Reader) *Member {
	m := &Member{Identity: readIdentity(r), Client: r.String(MaxString), Host: r.String(MaxString), SessionMs: r.Int32(), RebalanceMs: r.Int32()}
	m.Protocols = wire.List(r, MaxList, 2, func() Protocol { return Protocol{Name: r.String(MaxString), Metadata: readBlob(r)} })
	m.Subscription = Subscription{
		Version: r.Int16(), Topics: wire.List(r, MaxList, 1, func() string { return r.String(MaxString) }),
		Owned: partition.DecodeIDs(r, maxPartitions), Rack: r.String(MaxString), Translatable: r.Bool(), Assignor: r.String(MaxString),
	}
	m.Assignment = readAssignment(r)
	return m
}

// Encode appends the header to w. This is also the stored format.
func (h *Header) Encode(w *wire.Writer) {
	w.Uint8(uint8(h.State))
	w.Int32(h.Generation)
	w.String(h.ProtocolType)
	w.String(h.Protocol)
	w.String(h.Leader)
}

// ReadHeader reads what [Header.Encode] has written.
func ReadHeader(r *wire.Reader) *Header {
	return &Header{State: State(r.Uint8()), Generation: r.Int32(), ProtocolType: r.String(MaxString), Protocol: r.String(MaxString), Leader: r.String(MaxString)}
}

// Encode appends the description to w.
func (d *Description) Encode(w *wire.Writer) {
	w.Bool(d.Translated)
	d.Header.Encode(w)
	writeList(w, d.Members, func(m *Member) { m.Encode(w) })
}

// ReadDescription reads what [Description.Encode] has written.
func ReadDescription(r *wire.Reader) *Description {
	return &Description{Translated: r.Bool(), Header: *ReadHeader(r), Members: wire.List(r, MaxList, 20, func() *Member { return ReadMember(r) })}
}

func (id Identity) encode(w *wire.Writer) {
	w.String(id.ID)
	w.String(id.Instance)
}

func readIdentity(r *wire.Reader) Identity {
	return Identity{ID: r.String(MaxString), Instance: r.String(MaxString)}
}

func (a *Assignment) encode(w *wire.Writer) {
	w.Blob(a.Data)
	writeList(w, a.Topics, func(t TopicPartitions) {
		w.String(t.Topic)
		writeList(w, t.Partitions, w.Int32)
	})
}

func readAssignment(r *wire.Reader) Assignment {
	return Assignment{Data: readBlob(r), Topics: wire.List(r, MaxList, 2, func() TopicPartitions {
		return TopicPartitions{Topic: r.String(MaxString), Partitions: wire.List(r, maxPartitions, 4, r.Int32)}
	})}
}

// readBlob returns a copy, because a group retains metadata and assignments.
func readBlob(r *wire.Reader) []byte { return bytes.Clone(r.Blob(maxGroupBytes)) }

func writeList[T any](w *wire.Writer, all []T, write func(T)) {
	w.Count(len(all))
	for _, x := range all {
		write(x)
	}
}
