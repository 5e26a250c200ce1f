// Package log stores the records of one partition, in order, on one disk, and can be used on its own.
//
// A [Log] is a directory of segment files. Batches are appended at the end and can be read from any
// offset. The package knows nothing about topics, replicas or the network, and it starts no
// goroutines: all work is done in the caller's goroutine.
//
// # Terms
//
//   - The active segment is the newest one, which receives appends. All others are full, or
//     inactive.
//   - A segment's sidecar files are its offset index, its time index and its seal. The seal holds
//     checksums of a full segment and of its indexes.
//   - The flushed end is the offset below which all records are known to be durable.
//   - The recovery point is the offset from which [Open] scans the log after a restart.
//   - The flush checkpoint is the file that stores the flushed end and the recovery point. The
//     epoch checkpoint stores the offset at which each leader epoch began.
//
// # Guarantees
//
//   - Once [Log.Append] or [Log.Replicate] has returned nil, the records survive a crash of the
//     process. Records below the flushed end also survive a power failure. [Log.Flush] syncs
//     everything that was appended before the call, and returns the new flushed end. To promise
//     durability, acknowledge only records below it.
//   - A leader epoch is durable in the epoch checkpoint before its first batch is written.
//   - Once [Log.Truncate] has returned, no crash brings the removed records back.
//   - After a crash, [Open] truncates a torn tail at or above the checkpointed flushed end, and
//     [Recovery] reports whether data was lost. An invalid batch below the flushed end is
//     corruption: Open returns a [*CorruptError] that identifies it, and neither removes nor skips
//     anything.
//   - Every batch read from disk is validated before it is returned. The bytes that [Log.Read]
//     returns never change. The caller may keep them, but must not modify them.
//   - An error from Flush is permanent. The log accepts no more writes, and only the records below
//     the last flushed end are known to be durable.
//   - The log remains usable after a [Transient] error, such as a full disk. Package vfs describes
//     how disk errors are classified.
//   - Retention removes whole segments: [Log.Expired] selects them and [Log.DeleteBefore] removes
//     them. [Log.Compact] keeps the newest record of each key, and leaves no gaps between the
//     offset ranges of batches. Each step of either operation is atomic with respect to crashes,
//     and neither blocks readers.
//   - A transaction consists of a producer's transactional batches, and ends with a [Marker].
//     [Log.Stable] is the offset below which every transaction is decided, and
//     [Log.HideAbortedAndMarkers] filters what was read below it. If the files that hold this state
//     are lost, Open rebuilds it from the batches.
//   - [Log.OffsetAt] and [Log.OffsetOfMaxTimestamp] find a record by timestamp.
//     [Log.CheckProducer] detects a resent batch, even after a restart.
//   - Indexes are only an optimization. An index is used if its checksum in the seal or the flush
//     checkpoint matches, and rebuilt otherwise. Open therefore scans at most 4 MiB plus the
//     unflushed data, however large the log is.
//   - Logs can share limits: [Memory] for cached batches, [FlushLimit] for concurrent syncs,
//     [FileLimit] for open files, and [Space] for disk usage.
//
// # Logs of a broker
//
// A broker's logs share a journal, in which a flush may make batches durable before their segment is
// written or synced. Only their flushed records survive a crash of the process, and Flush can fail with
// a [Transient] error. [Open], [View], [Verify] and [Repair] find that journal in the parent of the
// log's directory. A log that a program opens itself never writes to one.
//
// # Tools
//
//   - [View] reads a log that another process has open.
//   - [Verify] checks every byte of a log against its checksum. [Log.Scrub] checks the batches
//     incrementally while the log is in use.
//   - [Repair] moves corrupt data out of a log into separate files. It may lose acknowledged
//     records, so it should never run automatically.
//   - [Log.FindDamage] and [Log.Patch] replace corrupt batches from a backup while the log is in use.
//   - [CorrectBitFlips] locates and restores single flipped bits by their checksums.
//   - [SetAside] quarantines a log's segments, so that it can be rebuilt from another replica.
//
// # Concurrency and limitations
//
// A Log has a single writer: calls to Append, Replicate, ReplicateChecked, BeginEpoch, Roll,
// Truncate, Reset, CheckProducer and OnlyWrites must not run concurrently with each other. Calls to
// Compact and Reclaim must not run concurrently with each other either. Unless documented otherwise,
// all other methods are safe for concurrent use.
//
// [Open] does not lock the directory. To exclude other processes, and other Logs in this process,
// call [LockDir] on it or on one of its ancestors.
//
// Compaction and retention rename and remove files while readers have them open. On Windows, files
// are opened in a mode that allows this. Directories are not synced there, because Windows journals
// their changes.
//
// Batches use Kafka's RecordBatch v2 format, which is described in format.go. Every other file
// format is described next to its encoder.
package log

// Source files by subject:
//
//   - Appending: append.go
//   - Deduplication, and its memory budget: producer_state.go, producer_budget.go
//   - Sharing an fsync with other logs: journal.go, and package log/journal
//   - Writing the segment behind the journal: write_buffer.go
//   - Compaction: compact.go; which segments to rewrite, compact_select.go; many keys, compact_spill.go
//   - A full disk: space.go, compact_space.go
//   - Repair from a backup or a checksum: patch.go, bitflip.go
//   - Loading restored batches: load.go
