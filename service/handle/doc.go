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
// [RunOrderedBatch] and [RunBatch] pass many records to each call, and a [Mux] dispatches them by topic and
// header. A handler that writes records calls [Send], which commits them with the group's progress.
//
// A record is called open from the time Run reads it until it is handled or becomes a dead letter.
//
// # Guarantees
//
//   - Every record is handled successfully at least once or becomes a dead letter. If the dead
//     letter cannot be written, the record is retried.
//   - A record that has become a dead letter is not handled again, even after a crash, until it is sent
//     back or the group's offsets are reset. The exception is a dead-letter topic that cannot be read.
//   - Records with the same key are handled one at a time, in partition order: the next one starts
//     only when the previous one is no longer open. Records without a key are not ordered. A
//     requeued dead letter runs between two records of its key, or beside them if another member has
//     their partition.
//   - A slow or waiting record blocks only later records with the same key. Records that
//     wait long move to a topic of the group, where they outlive the retention of their own.
//   - A record with a [samsa.NotBefore] header does not start before that time. It blocks nothing
//     until then, and joins the end of its key's queue when it is due.
//   - An outage of a downstream service produces no dead letters for Config.MaxOutage. Beyond that, in the
//     time that the attempts of one record take, about 150 records of a partition make their last attempt
//     and fail.
//   - Open records take about 64 MiB of memory at most. Those in the wait topic take about 100 bytes
//     each, for up to 1.2 million, and scheduled ones 32 MiB in all. No handler starts while 8 MiB of
//     output wait for the next transaction, or 1 MiB unless the brokers have ample space. These sizes
//     shrink in proportion if the process has less than a GiB of memory for each call of Run, and so does
//     the number of waiting records below.
//   - Attempt counts and retry delays survive restarts and rebalances.
//
// While no record of a partition succeeds, Run spares the downstream service: it pauses after every
// 1,000 failing records, for a time that doubles from 1 s to 10 s. A healthy record behind 10,000
// failing ones therefore waits for about a minute.
//
// # Outages
//
// With Config.MaxOutage, a failed last attempt counts only if another record has succeeded since the
// attempt before, and the outage shows no sign of coming and going. Such signs are a new record that has failed
// since the last success, and a success after more than half of a record's attempts.
//
// An attempt that does not count is repeated after the same delay, but at least 10 s, until the record has
// waited for MaxOutage. A bad record among good ones thus becomes a dead letter as usual, and one that is
// alone after MaxOutage. Only the results of the same call of Run count, in any of its partitions.
// With a [Mux], only those of the record's own route count.
// With Attempts 1, the attempt is always repeated once. [Permanent] errors never wait.
//
// A record's wait begins at its timestamp or due time, or at the partition's first such failure if that is
// later. Restarts and rebalances neither end nor prolong it.
//
// # Changing a type
//
// A record does not fit its handler if the handler returns its [samsa.DecodeError], as [Typed] does, even
// inside Permanent. The same goes for [ErrNoRoute], and for a stored value of [RunState]. Another build may
// be able to handle such a record, so it waits with its key, without using up attempts:
//
//   - With Config.MaxOutage, for that long.
//   - Otherwise for at most an hour, while another member that consumes its topic has a different type.
//     That member may be restarting, so the wait also covers the minute after it has left, and after a
//     rebalance. A new one may not have joined yet, so it also covers the record's first 3 s.
//
// Afterwards, the handler's error has its usual effect. Malformed records never wait: those with invalid
// JSON, and those whose decoder returns [io.EOF] or [io.ErrUnexpectedEOF], except from the network.
// Another content type counts as well-formed.
//
// A waiting record is attempted at least every 30 s, so a new owner soon handles it. Beyond 15,000
// open records in a partition, that delay grows to at most 5 minutes. Package service/health reports the wait.
//
// Each member announces a fingerprint of its types in its member ID. That covers the structure of JSON types
// and the routes of a Mux. If application code takes part in the decoding, as with a BatchFunc, a wrapped
// Func, an UnmarshalJSON method or another encoding, each build of the program counts as a different type. So
// does a member that announces nothing. Reading the IDs needs OpDescribe on the group.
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
// offset together with its result. Output from [Send] needs no such care: however often a handler runs,
// only the output of one successful attempt becomes visible.
//
// # Dead letters
//
// A group's dead letters are stored in the topic "<group>.dead" and never expire. [Letters] lists
// them oldest first and [NewestLetters] newest first. [SendBack] requeues them for the same group,
// and [Drop] deletes them. A requeued dead letter waits indefinitely for a member that has its
// topic in Config.Topics.
//
// A member notes each dead letter in the group's commit before it writes it. After a crash, or a write
// without a response, the partition's owner searches for it, and waits up to 10 s for it to arrive. If the
// topic cannot be read by then, it logs a warning and handles the record again. After a success, it
// deletes the dead letter once the topic is available, unless it has stopped by then.
//
// After a record has exhausted its attempts, later records with its key get one attempt each until one of them succeeds,
// or the instance restarts. This rule does not apply while all other records of the partition are failing too, or while
// 150 of them are waiting.
//
// A record may crash the process, for example by using too much memory. After a partition's owner
// has crashed three times in a row, its next records run one at a time while all other handlers of
// the same client wait. Each further crash then counts as an attempt of the record that was
// running, which eventually becomes a dead letter.
//
// The other handlers wait up to 5 minutes for each such record. A partition has about 300 suspects, or up to
// 1,350 with ordered batches, and each further crash starts their isolation over.
//
// # Without a wait topic
//
// Run creates the topic "<group>.wait-<hash>" for a source topic when its records first have to wait.
// If the client may not, Run logs a warning and keeps them in memory. 150 waiting records then stop
// their partition, and any Retention but the default must be longer than their delays, which add up
// to 21 minutes by default. An expired record cannot be read again after a restart or rebalance; Run then
// logs the ERROR "open records expired" and counts the record in TopicStats.Expired.
//
// A restart also cuts the delay of [Later] to 24 days. To create the wait topic yourself, take its name
// from the warning, make it compacted, and give it as many partitions as its source.
//
// # With a wait topic
//
// A record moves to the wait topic if it has to wait 30 s, or 100 ms while waiting records keep others
// out, or if it is scheduled a second or more ahead. So does the backlog of a key that has been busy
// for 10 s, if it fills the partition's memory while a worker is idle. Beyond 1.2 million, waiting
// records stay in memory, and 150 of them pause their partition. Scheduled records have no limit. A
// partition also pauses while its wait topic cannot be read.
//   - An offset reset replaces the waiting records, except those that have expired from their topic.
//   - If the source is deleted, its waiting records are not handled, and count as expired.
//   - If the wait topic is deleted, its records are read from their source again. Scheduled and expired
//     ones are lost, with an ERROR.
//   - A member that was cut off from its group may still mark a record as finished. Its successor may
//     then repeat an earlier record of the key without repeating that one.
//
// # Memory
//
// The sizes under "Guarantees" shrink to no less than 1/64, and the output of a transaction to no less than 1 MiB. The
// brokers of the previous transaction limit that output to 1/32 of their free space, and the first transaction has 128
// KiB. At that limit, finished calls wait too. When the index of scheduled records is full, Run reads the wait topic
// again later for the others.
//
// The index of waiting records leaves space for the partitions that a member may have to take over: a member that owns a
// third of them uses a third. A state caches 32 MiB of values, for which only the handlers with state divide the memory.
// All handlers of a process share 64 MiB to read due jobs and retries ahead. Each instance also follows the jobs, timers
// and retries that it may have to take over, and keeps their index in memory.
//
// Below 2 GiB of available memory, the buffers of each handler's [samsa.Consumer] shrink too, to an eighth at 256 MiB,
// however many handlers there are. A backlog then takes more requests. Plain consumers keep their buffers.
//
// On a full disk, a record that cannot move to its wait topic stays in memory and holds the commit, and 150 of them stop
// their partition until they finish.
package handle

// Source files by subject:
//
//   - The parts, and the locks that they take: runner.go
//   - When a partition may start records and commit: lifecycle.go, commit_gate.go
//   - Committing the output of Send: outbox.go, outbox_commit.go
//   - One outcome for each record: dead_letter_intent.go
//   - Ordered batches: dispatch_batch_pace.go, dispatch_batch_fill.go, batch_ordered_results.go
//   - State per key: state_layout.go, outbox_state.go
//   - Records that wait for a retry: wait_log_open.go, wait_log_standby.go, window/store.go, and package service/internal/backlog
//   - Waiting instead of becoming a dead letter: hold.go, type_fingerprint.go
//   - Why a handler pauses: pause.go, denial.go, rename.go, handover.go
//   - The sizes of buffers: memory_share.go
