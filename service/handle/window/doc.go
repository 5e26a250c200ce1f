// Package window (engine internals) tracks the unfinished records of one partition for package
// handle. It decides which records may be passed to a handler and which position the group commits.
// Applications use package handle instead.
//
// A record is unfinished, or open, from the time it is read until it has been handled successfully
// or has become a dead letter. A [Window] holds the unfinished records of one partition. The owner
// of a partition is the group member to which it is assigned.
//
// # Rules
//
//   - Each key has a queue, and only the record at its head may run or wait for a retry. Records
//     without a key are not queued. In an ordered batch, the next records run together with the head.
//   - The committed offset is that of the oldest unfinished record. The commit metadata lists the
//     open records with their attempt counts and remaining delays, so the next owner skips the
//     finished records and resumes the retries.
//   - A partition has at most [Limit] unfinished records, or 500 if enough workers run them, or
//     1,350 for ordered batches, because their state must fit in the commit metadata. Records that
//     wait long move to the partition's wait log, if it has one, and no longer count; see store.go
//     and package backlog.
//   - If an attempt crashes the process, the partition gets a new owner. The commit metadata counts
//     the owners that ended without a clean handover. After three of them, the records that may
//     have caused the crashes run one at a time, and each attempt is committed before it starts.
//   - After a record has exhausted its attempts, later records with its key get one attempt each
//     until one of them succeeds. This rule applies only once another record of the partition has
//     succeeded in the meantime, in the route that failed.
//   - The commit metadata also says since when records have been waiting for an outage or a deploy to
//     end, so that the limit of such a wait holds across owners.
//   - It also lists the unfinished records that may already have a dead letter, so that the next owner
//     can check that before it attempts them.
//
// The package does no I/O and does not read the clock; the caller supplies all times.
package window
