package quorum

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
	pb "go.etcd.io/raft/v3/raftpb"
)

// entryChecksums gives the checksum of any range of the log's entries without reading them. It is
// kept in memory only, and rebuilt when the log is opened. The checksum of a range is the sum of
// its entries' checksums, so it does not depend on where a voter's log begins.
type entryChecksums struct {
	baseIndex  uint64   // index of the entry before the first
	prefixSums []uint64 // prefixSums[i] is the running sum up to entry baseIndex+i
}

// entryChecksum is part of the wire protocol: see [logFingerprint].
func entryChecksum(e *pb.Entry) uint64 {
	var head [17]byte
	binary.BigEndian.PutUint64(head[:], e.GetIndex())
	binary.BigEndian.PutUint64(head[8:], e.GetTerm())
	head[16] = byte(e.GetType())
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(head[:]) // never fails
	_, _ = d.Write(e.GetData())
	return d.Sum64()
}

// addEntry appends an entry. If it does not follow the last one, the earlier entries are dropped.
func (c *entryChecksums) addEntry(e *pb.Entry) {
	if len(c.prefixSums) == 0 || e.GetIndex() != c.baseIndex+uint64(len(c.prefixSums)) {
		c.baseIndex, c.prefixSums = e.GetIndex()-1, []uint64{0}
	}
	c.prefixSums = append(c.prefixSums, c.prefixSums[len(c.prefixSums)-1]+entryChecksum(e))
}

// truncateFrom drops the entries from index first on.
func (c *entryChecksums) truncateFrom(first uint64) {
	c.prefixSums = c.prefixSums[:min(uint64(len(c.prefixSums)), first-min(first, c.baseIndex))]
}

// compactThrough drops the entries up to index base.
func (c *entryChecksums) compactThrough(base uint64) {
	if base > c.baseIndex {
		c.prefixSums = slices.Clone(c.prefixSums[min(uint64(len(c.prefixSums)), base-c.baseIndex):])
		c.baseIndex = base
	}
}

// checksumOfRange returns the checksum of the n entries that end at index last, or false if some
// are absent.
func (c *entryChecksums) checksumOfRange(last, n uint64) (uint64, bool) {
	i := last - c.baseIndex
	if last < c.baseIndex || i >= uint64(len(c.prefixSums)) || n > i {
		return 0, false
	}
	return c.prefixSums[i] - c.prefixSums[i-n], true
}

// rangeChecksumsEndingAt returns the checksums of the 1, 16, 256, ... entries that end at index
// last, and finally of all entries up to it. A peer compares those ranges that it has not
// compacted.
func (c *entryChecksums) rangeChecksumsEndingAt(last uint64) []rangeChecksum {
	var ranges []rangeChecksum
	for n := uint64(1); last > c.baseIndex; n *= 16 {
		n = min(n, last-c.baseIndex)
		sum, ok := c.checksumOfRange(last, n)
		if !ok {
			break
		}
		if ranges = append(ranges, rangeChecksum{n, sum}); n == last-c.baseIndex {
			break
		}
	}
	return ranges
}
