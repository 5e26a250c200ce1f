package log

import (
	"encoding/binary"
	"sort"
)

// An abortedTransaction covers the transactional batches of one producer within a span.
type abortedTransaction struct {
	producerID int64
	transactionSpan
}

const abortedEntrySize = 24

func (e abortedTransaction) encode(b []byte) []byte {
	return e.transactionSpan.encode(binary.BigEndian.AppendUint64(b, uint64(e.producerID)))
}

func decodeAbortedTransaction(b []byte) abortedTransaction {
	return abortedTransaction{int64(binary.BigEndian.Uint64(b)), decodeTransactionSpan(b[8:])}
}

// An abortPosition identifies a prefix of the sequence of all aborts in a log, including those that
// have been dropped since.
type abortPosition struct {
	count uint64
	crc   uint32 // running checksum of the encoded entries
}

// advance returns the position after the given encoded entries.
func (p abortPosition) advance(entries []byte) abortPosition {
	return abortPosition{p.count + uint64(len(entries)/abortedEntrySize), updateChecksum(p.crc, entries)}
}

// An abortList holds the aborted transactions of a log. It takes about 30 bytes for each, until
// retention or compaction has removed its batches. The zero value is an empty list.
type abortList struct {
	base, end  abortPosition        // positions before and after entries
	entries    []abortedTransaction // by marker offset; elements never change
	byProducer map[int64][]int32    // indexes into entries, in increasing order

	// completeFrom is the start of the log when the list was built or last shortened. The list says
	// nothing about earlier batches, which reappear if the bounds file is lost.
	completeFrom Offset

	// saved is the number of entries in the file. If it is 0, the file may have another base.
	saved int
}

func (a *abortList) add(e abortedTransaction) {
	if a.byProducer == nil {
		a.byProducer = map[int64][]int32{}
	}
	a.byProducer[e.producerID] = append(a.byProducer[e.producerID], int32(len(a.entries)))
	a.entries = append(a.entries, e)
	a.end = a.end.advance(e.encode(make([]byte, 0, abortedEntrySize)))
}

// contains reports whether the producer's transactional batch at off was aborted.
func (a *abortList) contains(producerID int64, off Offset) bool {
	if n := len(a.entries); n == 0 || a.entries[n-1].marker < off {
		return false // common case for a reader at the end of the log
	}
	own := a.byProducer[producerID]
	i := sort.Search(len(own), func(i int) bool { return a.entries[own[i]].marker > off })
	return i < len(own) && a.entries[own[i]].first <= off
}

// dropBelow drops the transactions whose marker is below off, and reports whether it did. It waits
// until they are half of the list, so that the cost for each transaction is constant. start is the
// start of the log.
func (a *abortList) dropBelow(off, start Offset) bool {
	n := sort.Search(len(a.entries), func(i int) bool { return a.entries[i].marker >= off })
	if n == 0 || 2*n < len(a.entries) {
		return false
	}
	base, live := a.base.advance(encodeAborted(nil, a.entries[:n])), a.entries[n:]
	*a = abortList{base: base, end: base, completeFrom: start}
	for _, e := range live {
		a.add(e)
	}
	return true
}

func encodeAborted(b []byte, entries []abortedTransaction) []byte {
	b = growDoubling(b, len(entries)*abortedEntrySize)
	for _, e := range entries {
		b = e.encode(b)
	}
	return b
}
