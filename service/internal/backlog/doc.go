// Package backlog keeps track of the records that handlers have moved out of memory because they
// must wait. It does no I/O and does not read the clock.
//
// Each partition that a group handles has a wait log: the partition with the same number in a
// compacted topic of the group. A job is the copy of a record in that log. An ordered job is a record
// that has to wait for a retry or for its key. A scheduled job is a record that is not due yet; it
// joins the queue of its key only when it is due. A job consists of up to two entries, an immutable
// [Payload] and the state of its attempts, and tombstones remove both when it is finished.
//
// An [Index] holds a few dozen bytes for each job, and decides which jobs to load next. A [Replay]
// builds it from the log, or from the [Mirror] that a member has kept before it became the owner.
// [Cancel] and [Expedite] change single jobs, and a [Survey] lists them for others.
//
// # Ownership
//
// Nothing stops a member that has lost its partition from writing to the wait log, whereas its
// commits are rejected. The commit therefore decides which jobs exist, through its [Checkpoint]:
//
//  1. A member that takes over a partition picks a random [Owner], which is part of the key of every
//     job that it stores. No owner can overwrite another one's payload.
//  2. It replays the log up to its end, and deletes the jobs that the commit does not cover. Before
//     it deletes any, it proves with a commit that it still owned the partition when it found that
//     end. Otherwise it could delete the jobs of its successor.
//  3. Its commits name that end and itself. A job is valid if it lies before that end or belongs to
//     this owner, and the commit does not have the original record read again.
//  4. It sends a commit only when the tombstones of the jobs that had finished before are durable.
//     Otherwise a crash could repeat a job without repeating the later records of its key.
//
// A former owner's tombstone still takes effect, because compaction obeys it. The job has then
// succeeded, so nothing is lost, but the new owner may have repeated an earlier record of its key.
//
// If a job has output, its tombstones are written in the transaction that commits the output and the
// position. A former owner's transaction is aborted, so those never take effect alone.
//
// # Full disks
//
// A full disk accepts only tombstones and commits. A record whose payload it refuses stays in memory, and the
// commit lists it. A refused state entry is not repeated, so the next owner finds an older state of the job.
//
// # Commits without a checkpoint
//
// An offset reset, or a member that does not know the wait log, commits no checkpoint. The offset of
// a commit never passes an unfinished ordered job, so such a member reads those records from their
// own topic. Its commit is then the truth for every record that still exists there. The replay keeps
// only the jobs whose original has expired, and the scheduled jobs that will not be read again.
package backlog
