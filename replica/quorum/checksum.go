package quorum

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
	pb "go.etcd.io/raft/v3/raftpb"
)

// checksums gives the checksum of any range of the log's entries without reading them. It is kept
// in memory only, and rebuilt when the log is opened. The checksum of a range is the sum of its
// entries' checksums, so it does not depend on where a voter's log begins.
type checksums struct {
	base   uint64   // index of the entry before the first
	totals []uint64 // totals[i] is the running sum up to entry base+i
}

// entryChecksum is part of the wire protocol: see [fingerprint].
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

// add appends an entry. If it does not follow the last one, the earlier entries are dropped.
func (c *checksums) add(e *pb.Entry) {
	if len(c.totals) == 0 || e.GetIndex() != c.base+uint64(len(c.totals)) {
		c.base, c.totals = e.GetIndex()-1, []uint64{0}
	}
	c.totals = append(c.totals, c.totals[len(c.totals)-1]+entryChecksum(e))
}

// truncate drops the entries from index first on.
func (c *checksums) truncate(first uint64) {
	c.totals = c.totals[:min(uint64(len(c.totals)), first-min(first, c.base))]
}

// compact drops the entries up to index base.
func (c *checksums) compact(base uint64) {
	if base > c.base {
		c.totals = slices.Clone(c.totals[min(uint64(len(c.totals)), base-c.base):])
		c.base = base
	}
}

// sum returns the checksum of the n entries that end at index last, or false if some are absent.
func (c *checksums) sum(last, n uint64) (uint64, bool) {
	i := last - c.base
	if last < c.base || i >= uint64(len(c.totals)) || n > i {
		return 0, false
	}
	return c.totals[i] - c.totals[i-n], true
}

// rangesTo returns the checksums of the 1, 16, 256, ... entries that end at index last, and finally
// of all entries up to it. A peer compares those ranges that it has not compacted.
func (c *checksums) rangesTo(last uint64) []rangeSum {
	var ranges []rangeSum
	for n := uint64(1); last > c.base; n *= 16 {
		n = min(n, last-c.base)
		sum, ok := c.sum(last, n)
		if !ok {
			break
		}
		if ranges = append(ranges, rangeSum{n, sum}); n == last-c.base {
			break
		}
	}
	return ranges
}
