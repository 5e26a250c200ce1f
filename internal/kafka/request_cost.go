package kafka

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Estimates of the memory that decoding and handling a request take, in addition to its wire bytes.
// TestMemoryEstimateCoversDecodingOfEveryRequest checks them.
const (
	memoryPerRequestByte    = 64      // all requests but Produce; the smallest elements have 1 to 3 bytes
	memoryPerProduceElement = 1 << 10 // a topic, partition or tagged field of Produce
	memoryPerPartitionWrite = 8 << 10 // a partition of Produce while it is being written
)

// estimateDecodeMemory returns an upper bound on the memory for decoding and handling the request.
// It returns an error for a Produce request with too many elements.
func (h requestHeader) estimateDecodeMemory() (int, error) {
	if h.key != int16(kmsg.Produce) || h.version < minProduceVersion { // older versions are rejected without decoding
		return memoryPerRequestByte * len(h.body), nil
	}
	n := h.countProduceElements()
	if n > maxProduceElements {
		return 0, fmt.Errorf("request Produce of more than %d topics and partitions", maxProduceElements)
	}
	return n*memoryPerProduceElement + min(n, produceParallelism)*memoryPerPartitionWrite, nil
}

// estimateFetchMemory estimates the memory of a decoded fetch and of its response, excluding records.
func estimateFetchMemory(req *kmsg.FetchRequest) int {
	n := len(req.Topics) + len(req.ForgottenTopics)
	for _, t := range req.Topics {
		n += len(t.Partitions)
	}
	return n * memoryPerProduceElement / 2
}

// countProduceElements returns how many topics, partitions and tagged fields a Produce request
// declares, capped at maxProduceElements+1. The declared number matters because the decoder
// allocates for it before it notices that the request is malformed.
func (h requestHeader) countProduceElements() int {
	c := requestElementCounter{unread: h.body, flexibleVersion: h.version >= 9}
	if c.flexibleVersion {
		c.skipTaggedFields() // the header's tagged fields
	}
	c.skipBytes(c.readLengthPrefix(2)) // transactional ID
	c.skipBytes(2 + 4)                 // acks and timeout
	for range c.readArrayLength() {
		c.skipBytes(c.readLengthPrefix(2)) // topic name
		for range c.readArrayLength() {
			c.skipBytes(4)
			c.skipBytes(c.readLengthPrefix(4)) // records
			c.skipTaggedFields()
		}
		c.skipTaggedFields()
	}
	c.skipTaggedFields()
	return c.count
}

// A requestElementCounter walks an encoded request and counts its elements without allocating.
// After the end of the input, or too many elements, all reads return zero.
type requestElementCounter struct {
	unread          []byte
	flexibleVersion bool // lengths are varints, and structures end with tagged fields
	count           int
}

func (c *requestElementCounter) skipBytes(n int) {
	if n > len(c.unread) {
		c.unread = nil
		return
	}
	c.unread = c.unread[n:]
}

func (c *requestElementCounter) readUvarint() int {
	n, size := binary.Uvarint(c.unread)
	if size <= 0 || n > 1<<31 {
		c.unread = nil
		return 0
	}
	c.unread = c.unread[size:]
	return int(min(n, 1<<31-1))
}

// readLengthPrefix reads a length prefix, which is width bytes long in versions that are not
// flexible. Null counts as 0.
func (c *requestElementCounter) readLengthPrefix(width int) int {
	if c.flexibleVersion {
		return max(c.readUvarint(), 1) - 1
	}
	if len(c.unread) < width {
		c.unread = nil
		return 0
	}
	n := int(int16(binary.BigEndian.Uint16(c.unread)))
	if width == 4 {
		n = int(int32(binary.BigEndian.Uint32(c.unread)))
	}
	c.unread = c.unread[width:]
	return max(n, 0)
}

// readArrayLength reads the length of an array and adds it to the count.
func (c *requestElementCounter) readArrayLength() int { return c.addElements(c.readLengthPrefix(4)) }

// addElements counts n more elements and returns n, or 0 if that exceeds maxProduceElements.
func (c *requestElementCounter) addElements(n int) int {
	if n > maxProduceElements-c.count {
		c.count, c.unread = maxProduceElements+1, nil
		return 0
	}
	c.count += n
	return n
}

func (c *requestElementCounter) skipTaggedFields() {
	if !c.flexibleVersion {
		return
	}
	for range c.addElements(c.readUvarint()) {
		c.readUvarint()
		c.skipBytes(c.readUvarint())
	}
}
