// Package outbox publishes records if and only if a SQL transaction commits. [Outbox.Add] inserts
// them into a table, as part of your transaction. [Outbox.Relay] publishes each exactly once, and
// deletes its row after Config.KeepPublished.
//
//	events, err := outbox.New(db, outbox.Config{Name: "orders", Client: client})
//	err = events.CreateTables(ctx)
//	go events.Relay(ctx) // in any number of processes
//
//	tx, err := db.BeginTx(ctx, nil)
//	// Store the order.
//	err = events.Add(ctx, tx, samsa.Record{Topic: "orders", Key: id, Value: order})
//	err = tx.Commit()
//
// With a service.App, package sqlservice does that setup, and adds typed values.
//
// # Order
//
// Two records with the same topic and key are published in the order in which they were added, if
// they belong to one transaction, or if the first one had committed when the second was added. To
// ensure that, lock or update the row that the key stands for before you call Add. The records of
// transactions that overlap are published in either order, which need not be that of their commits.
//
// An open transaction delays no other. The records of one SQL transaction may become visible at
// different times.
//
// # How it works
//
// The relay reads the oldest rows and publishes them in one Samsa transaction, together with a
// receipt that lists them. It then marks these rows as published. A relay that takes over first fences
// its predecessor with [samsa.Transactor.Init], and marks the rows of the latest receipt. So a crash at
// any point neither loses nor repeats a record. There is no cursor that a late commit could fall
// behind. A receipt names each row by its ID and a random number, so it never matches another row,
// even if a restored database issues the IDs again.
//
// The relays elect one of them with a lease in the database. Nothing goes wrong if a paused relay wakes
// up after it has lost the lease.
//
// A relay that stops releases the lease. The active relay renews it, and the others check it, five
// times per Config.Lease, so even an idle outbox writes to the database. A relay that cannot reach the
// cluster makes way for another after about 15 s. If a partition is unavailable, the whole outbox waits
// for it: rows accumulate in the table, and the relay holds about 4 MiB of them at a time.
//
// Outboxes with the same Name in different databases are independent. A copy of a database is the same
// outbox until you empty its samsa_outbox_relay.
//
// # Restores
//
// The published rows form a sequence, and each transaction also stores in the cluster how far that has
// got. If the cluster is restored from a backup, the relay publishes the rest of the sequence again,
// before any new row. It logs an ERROR if some of those rows have already been deleted.
//
// A record returns to its partition, and has the same header "samsa-outbox-id" each time. Package
// sqloffsets uses that to skip the records that it had processed before the loss.
//
// Only a record that also has the header "samsa-outbox-round" can be a repeat. The header
// "samsa-outbox-sum" ties it to its key and value, so remove the headers only if you send it to its
// own topic again unchanged. Package sqloffsets may process a repeat if its
// topic or partition is younger than the backup point and still missing when the relay reaches it, or
// if the record is within about 100 bytes of its topic's size limit, and so is published without the
// headers.
//
// The relay needs no restart after a restore, and tolerates a crash or another restore while it catches
// up. These cases are special:
//
//   - The rows of a topic that was created after the backup point count as unpublished, and wait until
//     you create it. If you then restore a later point of the lost cluster, they are repeated.
//   - If you restore an earlier point to get rid of bad records, first delete their rows, or the relay
//     publishes them again.
//   - If the cluster has several archives, each has the receipts, and the first restore decides. Keep
//     the topics of your outboxes in one archive, and restore that first.
//   - If the archive lacks the receipt topic, for example because the backup may not read it, all kept
//     rows are published again. To prevent that, empty samsa_outbox_relay before a relay starts.
//   - If you restore one topic into the running cluster, nothing is published again, because the
//     receipts have not changed.
//   - On a new cluster, or after the receipt topic is deleted, the relay logs a warning and continues
//     with the unpublished rows. Before a move, wait until [Outbox.Backlog] is zero.
//   - If the database is restored, or loses commits in a failover, the rows that come back may be
//     published again. No row is skipped.
//
// # Databases
//
// The package supports PostgreSQL, MySQL, MariaDB and SQLite through database/sql, and is tested
// with all but MySQL. Connect it to the primary, with an isolation level of at least READ COMMITTED.
// The relay removes read-only connections from the pool, so it follows a failover.
//
// Open SQLite with "_txlock=immediate" and a busy timeout. Otherwise your transactions that read and
// then write fail if the relay has written in between. Relay logs a warning if either is missing.
package outbox
