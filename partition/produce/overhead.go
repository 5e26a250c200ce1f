package produce

// A waiting record needs more memory than its bytes, and a small one many times more. That overhead
// depends on the batch that the record joins, so it is charged after the record has been admitted.
// It delays later records, but never keeps one out of an empty buffer.

// These are estimates of the heap, including the unused capacity of slices.
const (
	batchOverhead     = 1024 // a batch with its smallest slices
	entryOverhead     = 96   // a callbackEntry, and the closure that adapts its callback
	contextOverhead   = 384  // a recordContext, and the context and channel that it retains
	rejectionOverhead = 192  // the error of a rejected entry
)

// overheadStep is the overhead that an open batch may have beyond its charge, so that few records
// lock the budget twice.
const overheadStep = 2 << 10

// overhead returns the memory that b needs in addition to its encoded records.
func (b *batch) overhead() int {
	return batchOverhead +
		len(b.callbackEntries)*entryOverhead +
		len(b.recordContexts)*contextOverhead +
		len(b.rejectedEntryErrors)*rejectionOverhead
}

// chargeOverhead charges the outstanding overhead of the current batch, if that exceeds tolerance.
// Three quarters of the records' size are exempt, so that records of 100 bytes or more can fill the
// whole buffer, and the total stays near twice its size. The caller holds mu.
func (q *partitionQueue) chargeOverhead(tolerance int) {
	b := q.currentBatch
	outstanding := b.overhead() - b.reservedBytes/4*3 - b.chargedOverhead
	if outstanding > tolerance {
		q.producer.memoryBudget.chargeOverhead(&q.account, outstanding)
		b.chargedOverhead += outstanding
	}
}

// reusableBytes returns the memory that an empty batch keeps for its next use.
func (b *batch) reusableBytes() int {
	const entryBytes, contextBytes = 32, 24
	return b.bufferCapacity + cap(b.callbackEntries)*entryBytes + cap(b.recordContexts)*contextBytes
}
