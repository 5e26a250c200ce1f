package kafka

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Estimates of the memory that decoding and handling a request take, in addition to its wire bytes.
// TestDecodeCostCoversEveryRequest checks them.
const (
	costPerByte    = 64      // all requests but Produce; the smallest elements have 1 to 3 bytes
	costPerElement = 1 << 10 // a topic, partition or tagged field of Produce
	costPerWrite   = 8 << 10 // a partition of Produce while it is being written
)

// decodeCost returns an upper bound on the memory for decoding and handling the request. It returns
// an error for a Produce request with too many elements.
func (h requestHeader) decodeCost() (int, error) {
	if h.key != int16(kmsg.Produce) || h.version < minProduceVersion { // older versions are rejected without decoding
		return costPerByte * len(h.body), nil
	}
	n := h.countProduceElements()
	if n > maxProduceElements {
		return 0, fmt.Errorf("request Produce of more than %d topics and partitions", maxProduceElements)
	}
	return n*costPerElement + min(n, produceParallelism)*costPerWrite, nil
}

// fetchCost estimates the memory of a decoded fetch and of its response, excluding records.
func fetchCost(req *kmsg.FetchRequest) int {
	n := len(req.Topics) + len(req.ForgottenTopics)
	for _, t := range req.Topics {
		n += len(t.Partitions)
	}
	return n * costPerElement / 2
}

// countProduceElements returns how many topics, partitions and tagged fields a Produce request
// declares, capped at maxProduceElements+1. The declared number matters because the decoder
// allocates for it before it notices that the request is malformed.
func (h requestHeader) countProduceElements() int {
	c := elementCounter{b: h.body, flexible: h.version >= 9}
	if c.flexible {
		c.skipTaggedFields() // the header's tagged fields
	}
	c.skip(c.length(2)) // transactional ID
	c.skip(2 + 4)       // acks and timeout
	for range c.arrayLength() {
		c.skip(c.length(2)) // topic name
		for range c.arrayLength() {
			c.skip(4)
			c.skip(c.length(4)) // records
			c.skipTaggedFields()
		}
		c.skipTaggedFields()
	}
	c.skipTaggedFields()
	return c.count
}

// An elementCounter walks an encoded request and counts its elements without allocating. After the
// end of the input, or too many elements, all reads return zero.
type elementCounter struct {
	b        []byte
	flexible bool // lengths are varints, and structures end with tagged fields
	count    int
}

func (c *elementCounter) skip(n int) {
	if n > len(c.b) {
		c.b = nil
		return
	}
	c.b = c.b[n:]
}

func (c *elementCounter) uvarint() int {
	n, size := binary.Uvarint(c.b)
	if size <= 0 || n > 1<<31 {
		c.b = nil
		return 0
	}
	c.b = c.b[size:]
	return int(min(n, 1<<31-1))
}

// length reads a length prefix, which is width bytes long in versions that are not flexible. Null
// counts as 0.
func (c *elementCounter) length(width int) int {
	if c.flexible {
		return max(c.uvarint(), 1) - 1
	}
	if len(c.b) < width {
		c.b = nil
		return 0
	}
	n := int(int16(binary.BigEndian.Uint16(c.b)))
	if width == 4 {
		n = int(int32(binary.BigEndian.Uint32(c.b)))
	}
	c.b = c.b[width:]
	return max(n, 0)
}

// arrayLength reads the length of an array and adds it to the count.
func (c *elementCounter) arrayLength() int { return c.add(c.length(4)) }

// add counts n more elements and returns n, or 0 if that exceeds maxProduceElements.
func (c *elementCounter) add(n int) int {
	if n > maxProduceElements-c.count {
		c.count, c.b = maxProduceElements+1, nil
		return 0
	}
	c.count += n
	return n
}

func (c *elementCounter) skipTaggedFields() {
	if !c.flexible {
		return
	}
	for range c.add(c.uvarint()) {
		c.uvarint()
		c.skip(c.uvarint())
	}
}
