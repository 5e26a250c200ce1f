package log

import "sort"

// An abortedTransaction covers the transactional batches of one producer within a span.
type abortedTransaction struct {
	producerID int64
	transactionSpan
}

// An abortList holds the aborted transactions of a log.
type abortList struct {
	entries    []abortedTransaction // by marker offset
	byProducer map[int64][]int32    // indexes into entries, in increasing order
}

func (a *abortList) add(e abortedTransaction) {
	if a.byProducer == nil {
		a.byProducer = map[int64][]int32{}
	}
	a.byProducer[e.producerID] = append(a.byProducer[e.producerID], int32(len(a.entries)))
	a.entries = append(a.entries, e)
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
