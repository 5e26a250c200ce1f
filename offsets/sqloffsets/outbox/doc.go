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
// # Restores
//
// The published rows form a sequence, and each transaction also stores in the cluster how far that has
// got. If the cluster is restored from a backup, the relay publishes the rest of the sequence again,
// before any new row. It logs an ERROR if some of those rows have already been deleted.
//
// A record returns to its partition, and has the same header "samsa-outbox-id" each time. Package
// sqloffsets uses that to skip the records that it had processed before the loss.
//
// # Databases
//
// The package supports PostgreSQL, MySQL, MariaDB and SQLite through database/sql, and is tested
// with all but MySQL. Connect it to the primary, with an isolation level of at least READ COMMITTED.
//
// Open SQLite with "_txlock=immediate" and a busy timeout. Otherwise your transactions that read and
// then write fail if the relay has written in between. Relay logs a warning if either is missing.
package outbox
