package share

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Limits that the decoders enforce.
const (
	MaxTextBytes  = 1024
	MaxTopics     = 1 << 16
	maxListLength = 1 << 22
)

func writeList[T any](w *wire.Writer, all []T, write func(T)) {
	w.Count(len(all))
	for _, element := range all {
		write(element)
	}
}

// writeOptionalList is like writeList, but tells nil from an empty list.
func writeOptionalList[T any](w *wire.Writer, all []T, write func(T)) {
	if w.Bool(all != nil); all != nil {
		writeList(w, all, write)
	}
}

func readOptionalList[T any](r *wire.Reader, minSize int, read func() T) []T {
	if !r.Bool() {
		return nil
	}
	return append([]T{}, wire.List(r, MaxTopics, minSize, read)...)
}

func writeID(w *wire.Writer, id partition.ID) {
	w.ID(id.Topic)
	w.Int32(int32(id.Partition))
}

func readID(r *wire.Reader) partition.ID {
	return partition.ID{Topic: r.ID(), Partition: partition.PartitionID(r.Int32())}
}

func writeAssignment(w *wire.Writer, topics []Topic) {
	writeOptionalList(w, topics, func(t Topic) {
		w.ID(t.ID)
		w.Int32(t.Partitions)
	})
}

func readAssignment(r *wire.Reader) []Topic {
	return readOptionalList(r, 20, func() Topic { return Topic{ID: r.ID(), Partitions: r.Int32()} })
}

// Encode appends the stored form of h to w.
func (h *Header) Encode(w *wire.Writer) {
	w.Int32(h.Epoch)
	w.String(h.Settings.String())
}

// ReadHeader is the inverse of [Header.Encode].
func ReadHeader(r *wire.Reader) Header {
	return Header{Epoch: r.Int32(), Settings: parseSettings(r.String(MaxTextBytes))}
}

// Encode appends the stored form of m to w.
func (m *Member) Encode(w *wire.Writer) {
	w.Int32(m.Epoch)
	w.String(m.Client)
	w.String(m.Host)
	w.String(m.Rack)
	writeOptionalList(w, m.Topics, w.String)
	writeAssignment(w, m.Assignment)
}

// ReadMember is the inverse of [Member.Encode].
func ReadMember(r *wire.Reader) Member {
	text := func() string { return r.String(MaxTextBytes) }
	return Member{Epoch: r.Int32(), Client: text(), Host: text(), Rack: text(), Topics: readOptionalList(r, 1, text), Assignment: readAssignment(r)}
}

// Encode appends the message to w.
func (m *Request) Encode(w *wire.Writer) {
	w.Uint8(uint8(m.Op))
	w.String(m.Group)
	w.Int64(int64(m.Seen))
	w.String(m.MemberID)
	m.Member.Encode(w)
	writeList(w, m.Changes, func(c Change) {
		w.String(c.Name)
		w.String(c.Value)
		w.Bool(c.Reset)
	})
	writeList(w, m.Offsets, func(o PartitionOffset) {
		writeID(w, o.ID)
		w.Int64(int64(o.Offset))
	})
}

// DecodeRequest decodes a whole message.
func DecodeRequest(b []byte) (Request, error) {
	r := wire.NewReader(b)
	text := func() string { return r.String(MaxTextBytes) }
	m := Request{
		Op: Op(r.Uint8()), Group: text(), Seen: log.Offset(r.Int64()), MemberID: text(), Member: ReadMember(r),
		Changes: wire.List(r, MaxTopics, 3, func() Change { return Change{Name: text(), Value: text(), Reset: r.Bool()} }),
		Offsets: wire.List(r, maxListLength, 28, func() PartitionOffset { return PartitionOffset{ID: readID(r), Offset: log.Offset(r.Int64())} }),
	}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *Response) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.String(m.Reason[:min(len(m.Reason), MaxTextBytes)])
	w.String(m.Settings.String())
	w.Int32(m.Epoch)
	writeAssignment(w, m.Assignment)
	if len(m.LeaseHolders) > 0 {
		w.Field(1, func(w *wire.Writer) { writeList(w, m.LeaseHolders, w.String) })
	}
}

// DecodeResponse decodes a whole message.
func DecodeResponse(b []byte) (Response, error) {
	r := wire.NewReader(b)
	m := Response{
		Code: partition.Code(r.Int16()), Reason: r.String(MaxTextBytes), Settings: parseSettings(r.String(MaxTextBytes)),
		Epoch: r.Int32(), Assignment: readAssignment(r),
	}
	err := r.Rest(func(field int, r *wire.Reader) {
		if field == 1 {
			m.LeaseHolders = wire.List(r, maxListLength, 1, func() string { return r.String(MaxTextBytes) })
		}
	})
	return m, err
}

// Encode appends the message to w.
func (m *FetchRequest) Encode(w *wire.Writer) {
	w.String(m.Group)
	w.String(m.Member)
	w.Int64(m.Session)
	w.Int64(m.Serial)
	w.Int64(m.Term)
	w.Int64(m.Undelivered)
	w.Bool(m.Renews)
	w.Bool(m.Close)
	w.Int32(m.MaxWaitMs)
	w.Int32(m.MaxRecords)
	w.Int32(m.MaxBytes)
	w.Bool(m.Strict)
	w.Int32(m.RangeSize)
	writeList(w, m.Partitions, func(p PartitionRequest) {
		writeID(w, p.ID)
		w.Bool(p.Fetch)
		w.Bool(p.Added)
		writeList(w, p.Acks, func(a Ack) {
			w.Int64(int64(a.First))
			w.Int64(int64(a.Last))
			w.Blob(a.Types)
		})
	})
}

// DecodeFetchRequest decodes a whole message.
func DecodeFetchRequest(b []byte) (FetchRequest, error) {
	r := wire.NewReader(b)
	ack := func() Ack {
		return Ack{First: log.Offset(r.Int64()), Last: log.Offset(r.Int64()), Types: r.Blob(maxListLength)}
	}
	m := FetchRequest{
		Group: r.String(MaxTextBytes), Holder: Holder{Member: r.String(MaxTextBytes), Session: r.Int64(), Serial: r.Int64()},
		Term: r.Int64(), Undelivered: r.Int64(), Renews: r.Bool(), Close: r.Bool(),
		MaxWaitMs: r.Int32(), MaxRecords: r.Int32(), MaxBytes: r.Int32(), Strict: r.Bool(), RangeSize: r.Int32(),
		Partitions: wire.List(r, maxListLength, 23, func() PartitionRequest {
			return PartitionRequest{ID: readID(r), Fetch: r.Bool(), Added: r.Bool(), Acks: wire.List(r, maxListLength, 17, ack)}
		}),
	}
	return m, r.Rest(nil)
}

// Encode appends the message to w.
func (m *FetchResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Int64(m.Term)
	w.Int32(m.LockMs)
	writeList(w, m.Partitions, func(p PartitionResult) {
		w.Int16(int16(p.Code))
		w.Int16(int16(p.AckCode))
		writeList(w, p.Acquired, func(a Range) {
			w.Int64(int64(a.First))
			w.Int64(int64(a.Last))
			w.Int16(a.Deliveries)
		})
	})
	if m.Released != 0 {
		w.Field(1, func(w *wire.Writer) { w.Int64(int64(m.Released)) })
	}
}

// DecodeFetchResponse decodes a whole message.
func DecodeFetchResponse(b []byte) (FetchResponse, error) {
	r := wire.NewReader(b)
	acquired := func() Range {
		return Range{First: log.Offset(r.Int64()), Last: log.Offset(r.Int64()), Deliveries: r.Int16()}
	}
	m := FetchResponse{
		Code: partition.Code(r.Int16()), Term: r.Int64(), LockMs: r.Int32(),
		Partitions: wire.List(r, maxListLength, 5, func() PartitionResult {
			return PartitionResult{Code: partition.Code(r.Int16()), AckCode: partition.Code(r.Int16()), Acquired: wire.List(r, maxListLength, 18, acquired)}
		}),
	}
	err := r.Rest(func(field int, r *wire.Reader) {
		if field == 1 {
			m.Released = int(r.Int64())
		}
	})
	return m, err
}
