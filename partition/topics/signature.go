package topics

import (
	"hash/crc32"

	"github.com/samsalog/samsa/partition"
)

// Sign marks the configuration of a topic that handlers are about to create. Brokers remove only signed
// topics, because an application can choose the same name and limits.
//
// The signature is a checksum of the name in the low bits of SegmentBytes. Every release and every
// backup keeps that setting, AlterTopic cannot change it, and a copy under another name does not match.
func Sign(c partition.TopicConfig) partition.TopicConfig {
	const defaultSegmentBytes, checksumMask = 64 << 20, 1<<19 - 1
	c.SegmentBytes = defaultSegmentBytes + int64(crc32.ChecksumIEEE([]byte(c.Name))&checksumMask|1) // odd, unlike any round size
	return c
}

// isSigned reports whether a topic was created with [Sign].
func isSigned(c partition.TopicConfig) bool { return c == Sign(c) }
