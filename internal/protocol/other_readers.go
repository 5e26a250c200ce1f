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

// Layout implements [wire.Message].
func (m *OtherReadersRequest) Layout(c *wire.Codec) {
	c.String(&m.Group, wire.NoLimit)
	c.Strings(&m.Topics, maxOtherReadersTopics, wire.NoLimit)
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

// Layout implements [wire.Message].
func (m *OtherReadersResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	for reader := range c.List(&m.Readers, maxOtherReadersTopics, 2+1+1) {
		c.Int16(&reader.Code)
		c.Bool(&reader.Found)
		c.String(&reader.Group, wire.NoLimit)
	}
}
