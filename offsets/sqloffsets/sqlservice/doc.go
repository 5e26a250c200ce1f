// Package sqlservice connects a [service.App] to a SQL database, exactly once in both directions. [Handle] applies the
// records of a topic to the database, and [Add] publishes records if and only if a transaction commits.
//
//	events := sqlservice.NewOutbox(app, db, outbox.Config{Name: "billing"}, receipts)
//	sqlservice.Handle(app, "billing", payments, db, func(ctx context.Context, tx *sql.Tx, p Payment) error {
//		if _, err := tx.ExecContext(ctx, "UPDATE accounts SET paid = paid + $1 WHERE id = $2", p.Cents, p.Account); err != nil {
//			return err
//		}
//		return sqlservice.Add(ctx, tx, events, receipts, Receipt{Account: p.Account})
//	})
//
// Both create their tables, and support the databases of package outbox. On SQLite, the handlers
// of an App make one call at a time.
//
// # Repeats
//
// The transaction of a call also adds the record to the table samsa_applied. A record that is there is skipped, and
// counted in a WARN. That holds however late it comes again: after a crash, from a former owner of its partition, as
// a dead letter that is sent back twice, after a restore of the cluster or an offset reset, under a new name with
// FormerGroup, or from an outbox that publishes it again. To apply records again, use a new group.
//
// A record is identified by its topic's ID, its partition, its offset and its timestamp. These cases are special:
//
//   - A record that a handler, a scheduler or your code sends again after a restore of the cluster is a new one.
//   - A restore with new topic IDs applies the records after the group's restored offsets again, unless you first
//     change the column topic_id of samsa_applied and samsa_applied_outbox.
//   - If offsets are reused, as after an unclean election or a restore without a gap, only its later timestamp
//     distinguishes a new record from the lost one.
//   - A dead letter does not store its topic's ID. If the topic has been recreated and no longer has the record, the
//     timestamp decides to which one it belongs.
//   - The table lacks the records that a plain handler or consumer of the group has handled. They cause one WARN per
//     partition, and a reset to before them applies them again. Those of a sqloffsets loop count as applied.
//   - A renamed group shares its rows with the former name, so do not give that to another handler of the same topic
//     and database.
//
// # Size of the tables
//
// Every 10 s, the rows of consecutive records are merged. That leaves one row per partition, and one for each record
// that has not been applied, such as a dead letter. The rows that a dropped dead letter, a canceled job or a restore
// leave are merged within an hour after their offsets have expired from the topic. Such a record can then no longer
// be sent back. In a compacted topic, the rows of different transactions are merged only hourly.
//
// samsa_applied_outbox has as many rows for each outbox that writes to the topic. A restore of the cluster can add one
// for each record that it has interrupted.
//
// # Restoring the database
//
// The tables are restored with your own, and so say which records the database has. The group's offsets do not go
// back. Stop the service, reset the group to any time before the database's backup, and start it: exactly the missing
// records are applied. They include those that were dropped or canceled.
//
// Soon after its start, and then hourly, a handler looks for records that its group has passed without applying
// them. It logs the first one of each partition in a WARN.
package sqlservice
