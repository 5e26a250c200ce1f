// Package backup continuously copies a cluster to a directory or an object store, and restores it.
//
//	store := backup.Dir("/mnt/nas/samsa/orders")
//	_, err := backup.Recover(ctx, client, store) // at each start, before topics are created
//	go backup.Run(ctx, client, store, backup.Config{})
//
// The archive is a sequence of points. [Run] adds one every 10 seconds unless nothing has changed, and
// [Verify] checks that they can be restored. A restore keeps offsets, topic IDs, ACLs, configurations and the
// positions of groups, with the retries, scheduled records and dead letters of package handle. It works
// into a cluster of any size, and never overwrites a topic.
//
// # Guarantees
//
// Of each partition, a complete point has all records up to some offset. Unless the cluster had
// deleted them, it also has every record that a group had committed, and every record that had been
// acknowledged before that commit. So after a restore, work may repeat, but none is skipped. Otherwise
// partitions are not cut at the same instant: a point may have a record without the one that caused it.
//
// A complete point has each transaction entirely, with its offsets, or not at all. No point has an aborted
// or undecided record, so a restore leaves no transaction open.
//
// While a partition is offline, points are partial. [Recover] adds their records to the newest complete
// point, and keeps the groups' positions of that one, unless those records include transactions.
//
// The records after the point are lost, and their offsets are not used again, because an application's
// database may remember them. See [RestoreConfig.Gap].
//
// # Design
//
// The backup is a client. It reads committed batches from the leaders, stores one copy for any number
// of replicas, and does not hold back retention. Package service/backup/internal/archive describes the
// objects. A point is made by these rules:
//
//   - B1. Progress is read before its effects: first the commits, then the ends of the wait topics,
//     then those of the dead-letter topics, then all others. Each partition is copied exactly to its end.
//   - B2. The ends are read again if a leader epoch has changed meanwhile, because a deposed leader
//     reports an old end.
//   - B3. No transaction commits while the commits and the ends are read. The coordinators delay verdicts
//     for that time, and report afterwards whether one has passed. Between the stable offset and the high
//     watermark, the point has all records except those of open and aborted transactions.
//   - B4. The ends are read again if compaction may have removed a record in favor of one behind them.
//   - B5. A partition is copied anew if tombstones were removed before the archive had them.
//   - B6. If records were deleted before the archive had them, the copy continues at the log start. If
//     that has passed the first record that a commit needs, the commits and the ends are read again.
//   - B7. A partition is copied anew if its log no longer has the last archived batch, or has records
//     between that and the archived end. Earlier points keep the earlier branch.
//   - B8. Every point has the cluster's ACLs. No point is made while they could hide a topic or a group
//     from the client.
package backup

// Source files by subject:
//
//   - Making a point: draft.go
//   - Loading a point into a cluster: restore_load.go
//   - Repairing a replica from the archive: repair.go, and package replica/repair
//   - The Keep of a writer that has none: keep.go
//   - Wrong clocks: clock.go
