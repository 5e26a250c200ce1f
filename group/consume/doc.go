// Package consume (engine internals) implements the consumer, which reads partitions with or
// without a consumer group. Applications use package samsa instead.
//
// A [Consumer] tracks which records its caller has processed, and commits their offsets. Each call
// to the [Cluster] is a single attempt, and the consumer retries failed attempts itself, so its
// caller never sees a transient error.
//
// In this package, a loop is a range loop over [Consumer.Records] or [Consumer.Each]. A record is
// delivered when it is passed to the caller, and processed when the caller is done with it.
//
// # Guarantees
//
//   - Requesting the next record marks the previous one as processed. The consumer commits
//     processed records in the background, and when the loop ends.
//   - Leaving the loop with break, return or a panic leaves the current record unprocessed. The
//     next loop starts with that record, unless it was passed to [Consumer.Commit]. [Poll]
//     follows the same rules, with a batch in place of a record.
//   - The consumer commits only processed records, unless the caller passes others to Commit. With
//     the start modes Latest and AtTime, the start offset is committed before the first record is
//     delivered.
//   - The records of a partition are delivered in order, without gaps or duplicates, until the loop
//     is left, [Consumer.Seek] is called, or the partition is revoked. If the next record has been
//     deleted, Config.Start determines where to continue.
//   - When the context is done, the loop ends without an error. Processed records are still
//     committed, within 5 s.
//   - A record is delivered only while the member's lease is valid, so two members never receive it
//     at the same time.
//   - A revoked partition is released once the loop has processed its delivered records and they
//     are committed. If a loop body takes longer than the rebalance timeout, the member loses all
//     partitions and its commits are rejected. It rejoins when the body returns.
//   - [Consumer.Close] leaves the group within 5 s, so that other members take over immediately. If
//     a loop body or callback is still running by then, Close returns an error, and other members
//     get the partitions when the session times out.
//   - Consumers make progress however slow the network or disk is. After a timeout, the next
//     request is smaller or gets more time.
//   - If a topic is deleted and recreated, a consumer without a group reads the new topic from its
//     start.
//
// # Limitations
//
// Delivery is at least once. A record may be delivered again after a loop was left, after
// partitions were lost, or after a crash.
//
// # Source files
//
//   - Fetching: fetch.go, fetch_wait.go, fetch_backlog.go
//   - Delivery: deliver.go, turns.go, buffer.go, buffer_trim.go
//   - Fetch sessions: fetch_session.go, and session.go in package partition
package consume
