// Package sqloffsets stores a consumer group's offsets in your SQL database, in the same
// transaction as the results of processing. Each record therefore takes effect exactly once, even
// across crashes.
//
//	offsets := sqloffsets.New(db, "billing")
//	err := offsets.CreateTable(ctx)
//	consumer, err := client.NewConsumer(samsa.ConsumerConfig{
//		Group: "billing", Topics: []string{"rides"}, ExternalOffsets: offsets,
//	})
//	defer consumer.Close()
//	for rec, err := range consumer.Records(ctx) {
//		if err != nil {
//			return err
//		}
//		if err := offsets.Do(ctx, rec, func(tx *sql.Tx) error { return bill(ctx, tx, rec) }); err != nil {
//			return err // rec is not marked as processed
//		}
//	}
//
// For a handler with retries and dead letters, see the package sqlservice in this module. To publish records
// from a SQL transaction, see the package outbox.
//
// # Errors
//
// If [Offsets.Do] fails, leave the loop or call Do for the same record again. Leaving the loop does
// not release the partition: the consumer keeps it, and its next Records loop or Poll delivers the
// record again. Another consumer gets the partition only after this one is closed or the group
// rebalances, and it resumes at the offset stored in the database.
//
// Do not end the process for such an error, because every instance would end at the same record. Log it
// and try again later. To get past a record that can never be processed, call Do with a function that
// stores it in a table of rejected records.
//
// A consumer receives no records from a partition until it has read the partition's offset from the
// database. If that fails, for example because the table is missing or the database is down, the
// consumer retries and logs a warning at most once a minute, so give the broker or client a Logger.
// If the database has not worked since the consumer was created, the Records loop or Poll fails
// with the error after 10 s. Once the database has worked, such errors are only logged and retried.
//
// The loop fails in the same way if the group has committed offsets without this package, and the table
// lacks them. The error says how to keep that progress, and how to apply the records again.
//
// # How it works
//
// The table samsa_offsets has one row per group and partition, which holds the offset of the next
// record to process. [Offsets.Do] updates the row from the expected offset to the new one, and then
// calls your function in the same transaction. If another consumer has already moved the row past
// the record, Do does not call the function.
//
// It is therefore harmless if two consumers briefly own the same partition, as can happen when a
// process resumes after a long pause. The conditional update picks the winner, without separate
// locks or leases.
//
// An outbox publishes records again after a restore of the cluster, at new offsets. To recognize them, the
// table has one more row per group, partition and outbox, in which the column part is negative. If the
// group has had a SQL handler, there are up to two more such rows per partition.
//
// Leave these rows out of your own queries. To process records again, reset only the ordinary rows. The
// column topic of the extra rows holds state, and is updated too.
//
// The program in the directory billing demonstrates the package while it kills its processes at random.
//
// # Databases
//
// The package uses only database/sql, and works with any driver whose placeholders are $1 or ?. It
// is tested with PostgreSQL (pgx and lib/pq), SQLite (modernc.org/sqlite and mattn/go-sqlite3) and
// MariaDB (go-sql-driver/mysql, its only driver in common use).
//
// On MySQL, keep statements that commit implicitly, such as CREATE TABLE, out of the transaction. Do
// moves the offset back if your function then fails, but cannot after a crash or a cancellation.
//
// Open SQLite with "_txlock=immediate" and a busy timeout. Otherwise your transactions that read and
// then write fail if this package has written in between. The consumer logs a warning if either is missing.
//
// # Switching between a loop and a handler
//
// A loop and a handler of package sqlservice with the same group each skip the records that the other has applied.
//   - The loop also processes the records that the handler has not applied, with a WARN: dead letters, even dropped ones,
//     and records that a reset or a plain handler has passed. In a partition without a row, it skips the finished records
//     before the handler's first one.
//   - Each needs to read the other's tables, and the handler updates samsa_offsets. That costs two or three queries per
//     transaction. Once you rule out a rollback, delete the group's rows from the former kind's table: samsa_offsets or
//     samsa_applied_groups. A reset or a send-back then applies its records again, and the handler may report them once
//     as missing.
//
// A plain handler or consumer leaves no progress in the database. If it has committed beyond the loop's rows, and the
// group has had no SQL handler, the loop fails with an error that has the UPDATE to keep that progress. To convert such a
// group in code, stop it and store its offsets with [Offsets.Begin]. To return from a process to a loop, deploy a plain
// handler in between.
//
// To move to another cluster, use remote.CopyWithExternalOffsets. After a failover, a loop replaces the pool's read-only
// connections.
//
// On SQLite, handlers and loops that work off a backlog let other writers in. They pause for 110 ms between two calls:
// every 2 s, or every 0.5 s while another connection of the pool is in use.
package sqloffsets
