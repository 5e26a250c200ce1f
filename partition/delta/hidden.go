package delta

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// HiddenTopics is the set of topics that a metadata response omits, because the client may not
// describe them. It is nil unless ACLs are enforced.
//
// It holds digests of the IDs. So a client can tell that a topic which it knew has not been deleted, but
// learns no ID that it could use in a request.
type HiddenTopics map[topicDigest]bool

type topicDigest [16]byte

func digestOf(topic partition.UUID) topicDigest {
	sum := sha256.Sum256(topic[:])
	return topicDigest(sum[:])
}

func compareDigests(a, b topicDigest) int { return bytes.Compare(a[:], b[:]) }

// Add adds a topic to the set.
func (h HiddenTopics) Add(topic partition.UUID) { h[digestOf(topic)] = true }

// Contains reports whether the set has a topic.
func (h HiddenTopics) Contains(topic partition.UUID) bool { return len(h) > 0 && h[digestOf(topic)] }

// ContainsPrefix reports whether the SHA-256 of a topic's ID begins with prefix, in big-endian order.
func (h HiddenTopics) ContainsPrefix(prefix uint32) bool {
	for digest := range h {
		if binary.BigEndian.Uint32(digest[:]) == prefix {
			return true
		}
	}
	return false
}

func layOutHiddenTopics(h *HiddenTopics, c *wire.Codec) {
	isSet := *h != nil
	c.Bool(&isSet)
	if !isSet {
		return
	}
	var digests []byte
	for _, digest := range slices.SortedFunc(maps.Keys(*h), compareDigests) {
		digests = append(digests, digest[:]...)
	}
	c.Blob(&digests, wire.NoLimit)
	if !c.Decoding() {
		return
	}
	*h = make(HiddenTopics)
	for b := range slices.Chunk(digests, len(topicDigest{})) {
		var digest topicDigest
		copy(digest[:], b)
		(*h)[digest] = true
	}
}
