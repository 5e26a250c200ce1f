// Package table keeps the latest value of each key of a compacted topic in memory. It is the engine
// of samsa.Table.
//
// The goal is that a table which has run for a year holds the same entries as one that was just
// opened. The log also changes behind the reader, which a [follow.Cursor] detects:
//
//   - After a gap that may hide a tombstone, the table sweeps the partition: it scans it again, and drops
//     each entry whose record is no longer there. It follows the end of the log meanwhile, so a sweep is
//     valid however long it takes. Loading the partition again would not be.
//   - DeleteBefore and retention advance the log start. The table drops the entries below it.
//   - After a truncation, the table loads the partition again.
//   - If the topic is deleted or the cluster is replaced, the table drops all entries, and loads the new topic.
//
// A [state] makes these decisions, without I/O. Readers see a [view], to which the state's changes
// are published in one step, and only while no partition is being rebuilt.
package table
