// Package journal (engine internals) lets the logs of one directory share an fsync.
//
// A log normally makes a batch durable by writing and syncing its segment, so a broker's throughput
// falls with the number of partitions that are being written. With a journal, the log commits a copy of
// the batch to the journal, whose single write and fsync cover the batches of all logs. The segments are
// written and synced later, and the journal's space is then reused. Readers never use the journal.
//
// The package starts no goroutines and reads only a clock that it is given, so a broker and the
// simulator run the same code.
//
// # Membership
//
// A log that uses the journal is a [Member]. It stores a [Membership], the journal's ID and a member
// number, in both slots of its flush checkpoint. Neither is ever reused. Every entry carries the
// number, and is replayed only into the log that has it.
//
// A log only appends while it is a member. Before it truncates, compacts or deletes anything, or is
// closed, it syncs its segments and durably clears the membership, which invalidates all its entries.
// Any intact entry of a current member therefore holds the bytes that belong at its position. Replay
// can be repeated, in any order, and never brings back removed data.
//
// The membership is also the evidence that a log depends on the journal. If the journal is missing or
// cannot supply the log's entries, the log counts as corrupt. Releases without a journal reject it.
// A log that cannot leave when it is closed, because the disk is full, stays a member until [LogRemoved].
//
// The journal's files exist only while it has members. A broker that is idle, writes to one
// partition or has stopped cleanly has no journal.
//
// # Rounds and late writes
//
// A member requests a round with [RoundMember.RequestRound]. A round takes the unflushed batches of
// all waiting members, commits them in one frame, and reports the result to each. It waits for
// nothing but that fsync. A log stays in the rounds while a checkpoint syncs its segment, and while its own
// background work runs ([RoundMember.StartTasks]). A round skips a log that is busy otherwise.
//
// A log whose flushes go to the journal appends to a buffer, as far as a [Pledger] promises disk space
// for it. [Buffers.Write] enforces the buffers' deadline. A log that cannot write its buffer
// cannot be synced either, so the generation with its entries is not retired.
//
// # Generations
//
// Commits append frames to the current generation. [Journal.Maintain] starts the next generation in
// the other of two files, syncs the logs that have entries in the previous one, and then retires it.
// Reusing the files means that a commit overwrites allocated blocks, so its fsync has no file system
// metadata to write. Retired records must not stay in them, because their logs may delete them. So
// the files are emptied whenever a generation lasts 30 s, and are otherwise soon overwritten.
//
// The journal is only an optimization. If it refuses a commit, because the disk is full or a
// checkpoint is slow, the log syncs its segment instead. A failed sync of the journal or of a member
// is permanent.
//
// # Torn writes and damage
//
// Each frame is synced before the next is written, so a crash can tear only the last one. Anything
// invalid is damage if a later frame follows it, or if the state file records it as committed.
//
//	                       damage                      possibly torn
//	an entry's data        its log is corrupt          its log reports a possible loss
//	a header or end mark   all members are corrupt     all members report a possible loss
//
// An entry whose data is intact in the segment is not lost. The segment lags by up to a second, and so
// does the state file, like a log's flush checkpoint.
//
// The files are described in format.go and state.go.
//
// # In a broker
//
// A disk completes only a few thousand fsyncs per second, and with many partitions a batch has one or two records. So
// when several Synced partitions are busy, a broker does its work per round instead of per partition. This holds for
// leaders, followers and committed offsets. The journal then has a replica's only copy of a record for up to a second if
// the process is killed, and for about 30 s after a power failure.
//
//   - A partition writes its buffer within a second, in the background once it has half of its share of at most 64 KiB,
//     and before any other change of the segment. An append that needs the disk goes to a worker.
//   - A buffered batch is also cached unless 32 KiB have been buffered since the partition was last read.
//   - A partition buffers nothing if its last flush bypassed the journal, the batch exceeds 32 KiB, less than 192 MiB is
//     free, the reserve pledges no more space, or a logtest.Disk has a fault or less than 16 MiB left. Tests of late
//     writes opt out of the last with testhook.KeepBuffering.
//   - The file reserve pledges space to the buffers: 64 KiB per busy partition, up to 1/64 of the disk and of the
//     available memory. The latter limit is between 8 and 32 MiB. No other write may borrow pledged space, so a late
//     write or a replay finds it on a full disk. The first 8 MiB of memory come out of the cache. If another program
//     fills the disk, the broker may thus acknowledge 32 MiB more before it rejects records.
//   - If a late write fails all the same, the batches stay in the buffer and the journal, and the write is retried.
//     Meanwhile the partition rejects records, and can still delete full segments. If it is closed, it keeps its entries
//     and its pledge until its replica is removed or discarded.
//   - The segments are synced, and the journal's file is reused after 64 MiB or 30 s, one segment at a time for every 128
//     partitions. A partition stays in the rounds meanwhile.
//   - A hot partition syncs its segment earlier in the background, from 256 KiB on. They do so one at a time, so a slower
//     disk gets larger syncs. After 4 MiB of appends, the next one passes a sync that hangs.
//   - A record's bytes leave the journal about 30 s after it was written, or up to 90 s after a burst. A journal that is
//     kept for a damaged replica stays until that is repaired and the broker stops.
//   - A partition's entries are invalidated before it truncates, compacts or deletes records, and when it is idle or
//     closed.
//   - The journal's files are removed within about a minute of the last use, and at a clean shutdown.
//   - After a crash, the next start writes the entries to the segments. samsa verify, dump and recover read them in
//     place.
package journal
