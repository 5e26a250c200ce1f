package replica

import (
	"errors"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// WriteCode maps an append error to the code for the producer. Every code except StorageFailed
// guarantees that nothing was written.
func WriteCode(err error) partition.Code {
	switch {
	case errors.Is(err, log.ErrFailed):
		return partition.StorageFailed // even if the disk is full, because the error came from a sync
	case log.NoRoom(err):
		return partition.DiskFull
	case log.Transient(err):
		return partition.OutOfResources
	case errors.Is(err, log.ErrOutOfSequence):
		return partition.OutOfSequence
	case errors.Is(err, log.ErrUnknownProducer):
		return partition.UnknownProducer
	case errors.Is(err, log.ErrStaleProducer):
		return partition.StaleProducer
	case errors.Is(err, log.ErrOpenTransaction):
		return partition.InvalidTransactionState
	case errors.Is(err, log.ErrTooLarge):
		return partition.BatchTooLarge
	case errors.Is(err, log.ErrUnsupported):
		return partition.Unsupported
	case errors.Is(err, log.ErrCorrupt), errors.Is(err, log.ErrShort), errors.Is(err, log.ErrOutOfOrder), errors.Is(err, log.ErrOutOfRange):
		return partition.CorruptBatch
	}
	return partition.StorageFailed
}

// ReadCode maps a read error to the code for the consumer or follower.
func ReadCode(err error) partition.Code {
	switch {
	case errors.Is(err, log.ErrOutOfRange):
		return partition.OutOfRange
	case errors.Is(err, log.ErrClosed):
		return partition.NotLeader // the broker is shutting down
	case errors.Is(err, log.ErrCorrupt):
		return partition.CorruptBatch
	case log.Transient(err):
		return partition.OutOfResources
	}
	return partition.StorageFailed
}

// CheckBatch validates a producer's batch before a leader appends it. If largest is positive, it is
// the maximum batch size in bytes. checkRecords has the contract of [log.Batch.CheckRecordsWithin].
func CheckBatch(b log.Batch, largest int, checkRecords func(b log.Batch, inflated int) error) partition.Code {
	one, rest, err := log.SplitBatch(b)
	switch {
	case err == nil && len(rest) > 0:
		return partition.CorruptBatch // exactly one batch is allowed
	case err == nil && largest > 0 && len(b) > largest:
		return partition.BatchTooLarge
	case err == nil:
		err = checkRecords(one, maxDecompressedBytes(largest))
	}
	switch {
	case errors.Is(err, log.ErrUnsupported):
		return partition.Unsupported
	case errors.Is(err, log.ErrTooLarge):
		return partition.BatchTooLarge
	case err != nil:
		return partition.CorruptBatch
	}
	return partition.OK
}

// CheckBuilt is like [CheckBatch] for a batch that this process has built, whose size before
// compression was built. Its records are known to be well formed, so only the sizes are checked.
func CheckBuilt(b log.Batch, built, largest int) partition.Code {
	if largest > 0 && len(b) > largest || b.Compression() != log.NoCompression && built-log.BatchOverhead > maxDecompressedBytes(largest) {
		return partition.BatchTooLarge
	}
	return partition.OK
}

// maxDecompressedBytes returns the maximum decompressed size of a batch's records, given the
// maximum batch size. Samsa's producers limit the size before compression and so stay below both
// limits, whereas other clients limit only the compressed size.
func maxDecompressedBytes(largest int) int {
	const maxRatio = 16
	if largest <= 0 || largest > log.MaxInflatedBytes/maxRatio {
		return log.MaxInflatedBytes
	}
	return maxRatio * largest
}
