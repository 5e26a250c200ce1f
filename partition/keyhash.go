package partition

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// A KeyHash is a hash function that maps record keys to partitions. Each topic has one, which
// [ByKey] uses. A KeyHash is also a [Partitioner]; used as one, it overrides the topic's function.
//
// Zero means that none is specified. An existing topic never has it.
type KeyHash uint8

const (
	// Murmur2 selects the same partition as Kafka's clients: the murmur2 hash of the key, without
	// its sign bit, modulo the number of partitions.
	Murmur2 KeyHash = 1
	// XXHash64 selects the partition as the xxhash64 of the key modulo the number of partitions.
	XXHash64 KeyHash = 2
)

// Partition implements [Partitioner]. The zero KeyHash partitions like XXHash64.
func (h KeyHash) Partition(key []byte, partitions int) (PartitionID, bool) {
	switch {
	case key == nil || partitions < 1:
		return 0, false
	case h == Murmur2:
		return PartitionID(int(murmur2(key)&0x7fffffff) % partitions), true
	default:
		return PartitionID(xxhash.Sum64(key) % uint64(partitions)), true
	}
}

// Check returns nil if this release supports h, and otherwise an error that matches [Unsupported].
func (h KeyHash) Check() error {
	if h <= XXHash64 {
		return nil
	}
	return &Error{Code: Unsupported, Text: fmt.Sprintf("KeyHash has no value %d in this release; a newer one may know it", uint8(h))}
}

// String returns the name of the function.
func (h KeyHash) String() string {
	switch h {
	case 0:
		return "unspecified"
	case XXHash64:
		return "xxhash64"
	case Murmur2:
		return "murmur2"
	default:
		return fmt.Sprintf("key hash %d", uint8(h))
	}
}

// murmur2 computes MurmurHash2 with the seed that Kafka's clients use.
func murmur2(key []byte) uint32 {
	const m = 0x5bd1e995
	h := 0x9747b28c ^ uint32(len(key))
	for ; len(key) >= 4; key = key[4:] {
		k := binary.LittleEndian.Uint32(key) * m
		h = h*m ^ (k^k>>24)*m
	}
	if len(key) > 0 {
		for i, b := range key {
			h ^= uint32(b) << (8 * i)
		}
		h *= m
	}
	h = (h ^ h>>13) * m
	return h ^ h>>15
}
