// Package handle runs a function for each record that a consumer group receives, with concurrency,
// per-key ordering, retries and dead letters.
//
//	cfg := handle.Config{Group: "mail", Topics: []string{"orders"}}
//	err := handle.Run(ctx, client, cfg, func(ctx context.Context, rec samsa.Record) error {
//		return mail.Send(ctx, rec.Key, "Thank you")
//	})
//
// All processes that call [Run] with the same group share the partitions, and each of them runs up
// to Config.Workers handlers concurrently. The handler's result decides what happens to the record:
//
//	nil                   the record is handled
//	an error, or a panic  it is retried after Config.Backoff, and becomes a dead letter after Config.Attempts
//	Permanent(err)        it becomes a dead letter immediately
//	Later(d, err)         it is retried after d, and the attempt does not count
//
// A record is called open from the time Run reads it until it is handled or becomes a dead letter.
//
// # Guarantees
//
//   - Every record is handled successfully at least once or becomes a dead letter. If the dead
//     letter cannot be written, the record is retried.
//   - Records with the same key are handled one at a time, in partition order: the next one starts
//     only when the previous one is no longer open. Records without a key and requeued dead letters
//     are not ordered.
//   - A record that is waiting for a retry blocks only later records with the same key. When a
//     partition has 150 open records, Run stops reading it until fewer than 75 are waiting for a
//     worker, their key or a retry, so a long outage of a downstream service produces few dead
//     letters. A partition never has more than 500 open records.
//   - When the open records exceed 64 MiB, Run also pauses the partitions that hold more than an
//     equal share of that budget.
//   - Attempt counts and retry delays survive restarts and rebalances.
//
// # Duplicates
//
//   - A clean shutdown, a broker failure or a rebalance repeats no record, unless its handler is
//     still running after Config.Grace.
//   - After a process crashes, the records that it handled since its last commit are repeated. By
//     default that is about one second of work.
//   - A process that cannot reach the cluster for longer than the consumer's SessionTimeout loses
//     its partitions, and everything that it handled since its last commit is repeated. The
//     contexts of its handlers are canceled; a handler that ignores this may run concurrently with
//     the new owner's.
//
// Handlers should therefore be idempotent. For example, store the record's topic, partition and
// offset together with its result.
//
// # Dead letters
//
// A group's dead letters are stored in the topic "<group>.dead" and never expire. [Letters] lists
// them oldest first and [NewestLetters] newest first. [SendBack] requeues them for the same group,
// and [Drop] deletes them. A requeued dead letter waits indefinitely for a member that has its
// topic in Config.Topics.
//
// After a record has exhausted its attempts, later records with its key get one attempt each until
// one of them succeeds. This rule does not apply while all other records of the partition are
// failing too.
//
// A record may crash the process, for example by using too much memory. After a partition's owner
// has crashed three times in a row, its next records run one at a time while all other handlers of
// the same client wait. Each further crash then counts as an attempt of the record that was
// running, which eventually becomes a dead letter.
//
// # Retention
//
// With the default settings, a record's retry delays add up to 21 minutes. The topic's Retention
// must be longer than the delays, because an expired record cannot be read again after a restart or
// rebalance. If that happens, Run logs the ERROR "open records expired" and counts the record in
// [TopicStats].Expired.
package handle
