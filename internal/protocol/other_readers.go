package protocol

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// OtherReadersRequest is the request of [FindOtherReaders].
type OtherReadersRequest struct {
	Group  string // does not count as a reader
	Topics []string
}

// Encode appends m to w.
func (m *OtherReadersRequest) Encode(w *wire.Writer) {
	w.String(m.Group)
	w.Count(len(m.Topics))
	for _, topic := range m.Topics {
		w.String(topic)
	}
}

func decodeOtherReadersRequest(head []byte) (OtherReadersRequest, error) {
	r := wire.NewReader(head)
	m := OtherReadersRequest{Group: r.String(len(head))}
	m.Topics = wire.List(r, maxOtherReadersTopics, 1, func() string { return r.String(len(head)) })
	return m, r.Rest(nil)
}

// maxOtherReadersTopics bounds the memory of a decoded message.
const maxOtherReadersTopics = 1 << 16

// OtherReadersResponse is the response of [FindOtherReaders].
type OtherReadersResponse struct {
	Code    partition.Code
	Readers []OtherReader // one for each topic of the request, if Code is OK
}

// An OtherReader is the result of [FindOtherReaders] for one topic.
type OtherReader struct {
	Code  partition.Code // unless it is OK, the topic's readers are unknown
	Found bool           // another group reads the topic
	Group string         // such a group; empty if the client may not describe it
}

// Encode appends m to w.
func (m *OtherReadersResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.Count(len(m.Readers))
	for _, reader := range m.Readers {
		w.Int16(int16(reader.Code))
		w.Bool(reader.Found)
		w.String(reader.Group)
	}
}

func decodeOtherReadersResponse(head []byte) (OtherReadersResponse, error) {
	const minReaderSize = 4
	r := wire.NewReader(head)
	m := OtherReadersResponse{Code: partition.Code(r.Int16())}
	m.Readers = wire.List(r, maxOtherReadersTopics, minReaderSize, func() OtherReader {
		return OtherReader{Code: partition.Code(r.Int16()), Found: r.Bool(), Group: r.String(len(head))}
	})
	return m, r.Rest(nil)
}
