// Package sqloffsets stores the offsets of a consumer group in your SQL database, in the same
// transaction as your results. So each record takes effect once, whatever crashes.
//
//	offsets := sqloffsets.New(db, "billing")
//	err := offsets.CreateTable(ctx)
//	consumer, err := client.NewConsumer(samsa.ConsumerConfig{
//		Group: "billing", Topics: []string{"rides"}, ExternalOffsets: offsets,
//	})
//	for rec, err := range consumer.Records(ctx) {
//		if err != nil {
//			return err
//		}
//		if err := offsets.Do(ctx, rec, func(tx *sql.Tx) error { return bill(ctx, tx, rec) }); err != nil {
//			return err // the next consumer gets the record again
//		}
//	}
//
// If the table is missing, or the database does not answer, the consumer logs a warning and tries again. It
// receives nothing until then. So give the broker or client a Logger.
//
// # How it works
//
// A row of the table samsa_offsets says which record of a partition comes next. [Offsets.Do]
// moves the row from the old offset to the new one, and then calls your function in the same
// transaction. If the row does not have the old offset, another consumer was quicker, and Do
// does not call the function.
//
// So it does no harm that two consumers may have the same partition for a while, such as when a
// process wakes up after a long sleep. The database decides, without locks or leases.
//
// # Databases
//
// The package uses database/sql alone, and works with any driver that takes $1 or ? for a
// parameter. It is tested with PostgreSQL, MariaDB and SQLite.
package sqloffsets
