package replica

import (
	"errors"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// WriteCode tells a producer what became of a batch that the log did not take. But
// for StorageFailed, certainly nothing was written.
func WriteCode(err error) partition.Code {
	switch {
	case errors.Is(err, log.ErrFailed):
		return partition.StorageFailed // also where there was no room: it came out of a sync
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
	case errors.Is(err, log.ErrTooLarge):
		return partition.BatchTooLarge
	case errors.Is(err, log.ErrUnsupported):
		return partition.Unsupported
	case errors.Is(err, log.ErrCorrupt), errors.Is(err, log.ErrShort), errors.Is(err, log.ErrOutOfOrder), errors.Is(err, log.ErrOutOfRange):
		return partition.CorruptBatch
	}
	return partition.StorageFailed
}

// ReadCode tells a reader or follower why there are no records.
func ReadCode(err error) partition.Code {
	switch {
	case errors.Is(err, log.ErrOutOfRange):
		return partition.OutOfRange
	case errors.Is(err, log.ErrClosed):
		return partition.NotLeader // the broker stops
	case errors.Is(err, log.ErrCorrupt):
		return partition.CorruptBatch
	case log.Transient(err):
		return partition.OutOfResources
	}
	return partition.StorageFailed
}

// CheckBatch is what a leader demands of a batch that is not a peer's.
func CheckBatch(b log.Batch, largest int) partition.Code {
	return CheckBatchWith(b, largest, log.Batch.CheckRecordsWithin)
}

// CheckBatchWith is [CheckBatch] with checkRecords in the place of [log.Batch.CheckRecordsWithin].
func CheckBatchWith(b log.Batch, largest int, checkRecords func(b log.Batch, inflated int) error) partition.Code {
	one, rest, err := log.SplitBatch(b)
	switch {
	case err == nil && len(rest) > 0:
		return partition.CorruptBatch // one batch, and no more
	case err == nil && largest > 0 && len(b) > largest:
		return partition.BatchTooLarge
	case err == nil:
		err = checkRecords(one, inflatedLimit(largest))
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

// CheckBuilt is [CheckBatch] for a batch that this process has built, of that size before compression.
// Its records are well formed, so that only the sizes are compared.
func CheckBuilt(b log.Batch, built, largest int) partition.Code {
	if largest > 0 && len(b) > largest || b.Compression() != log.NoCompression && built-log.BatchOverhead > inflatedLimit(largest) {
		return partition.BatchTooLarge
	}
	return partition.OK
}

// inflatedLimit is how much the records of a batch may inflate to, by what the batch
// may have. The producers of this module count before they compress and stay below
// both; those of others count what they send.
func inflatedLimit(largest int) int {
	const times = 16
	if largest <= 0 || largest > log.MaxInflatedBytes/times {
		return log.MaxInflatedBytes
	}
	return times * largest
}
