// Package node (engine internals) runs the partition replicas of one broker. Applications use
// package samsa instead.
//
// It provides the goroutines, timers and I/O around the pure state machines of packages replica and
// control. A [Node] has a [Replica] for each partition that the metadata assigns to its broker. The
// node:
//   - registers the broker with the controller, and keeps its session alive with heartbeats;
//   - applies the quorum's committed entries to the metadata table;
//   - makes each replica a leader or a follower;
//   - fetches from the leaders of the partitions that it follows, and serves its own followers;
//   - runs the controller while its voter leads the quorum.
//
// # Replica ownership
//
// A replica has a queue of operations and a flag that is set while they are being processed. A
// caller that finds the replica idle becomes its owner and performs its operation itself, or passes
// the ownership to a worker. Any other caller queues its operation for the owner, and then either
// returns or waits on its own channel.
//
// An idle partition has no goroutine, ticker or timer. No lock is held while waiting.
//
// The output of a state machine is executed in this order: disk, high watermark, messages, waiting
// callers. The order is part of the protocol.
//
// If the disk has lost part of a replica, the replica is rebuilt from its leader, but only once no
// other replica depends on it; see rebuild.go. To find such damage, a broker periodically reads all
// of its logs.
//
// # Dependencies
//
// [Peers] sends requests to other brokers, [Quorum] replicates the metadata, and a log.FS is the
// disk. A failed fsync is fatal: [Node.Run] returns the error, and the controller is asked to fence
// the broker.
//
// # Slow and unresponsive disks and links
//
// A disk call may never return. A caller with a deadline therefore never writes or syncs. Unless the log
// can append to memory, it waits for a worker that owns the replica; see append.go. Reads run on the
// goroutine of their request, which package broker detaches from the caller. The node monitors its disk,
// and if the disk hangs, other brokers take over; see disk_watch.go.
//
// After a request times out, the next one asks for less data or has a longer timeout; see
// fetcher.go, and callControllerAndAwaitCommit in membership.go.
//
// # Source files
//
//   - The addresses that a moved or copied cluster may use: addresses.go
//   - Appends, and conditional appends: produce.go, produce_if.go
//   - Appends that never wait, and the journal: produce_buffered.go, journal.go
//   - Fetch sessions of consumers: read_session.go, read_session_ends.go
//   - Probes before a reassignment: confirm_replicas.go
//   - Confirming a leader before a read: confirm_leader.go, peer_poller.go
//   - A controlled shutdown: handover.go
//   - Probes of the links to other brokers: links.go
//   - The rate limit for moving replicas: copy_rate.go
//   - Retention and compaction: cleanup.go
//   - Lookups by key: key_lookup.go, key_index.go
//   - Reads that ignore the transactions without a verdict: transaction_undecided.go
//   - The reserve for a full disk: disk_reserve.go
//   - Wrong clocks: timekeeper.go
//   - Repair of a sole replica: repair_rewrite.go (from memory), repair_bitflip.go (from a checksum)
//   - Scrubbing of logs: scrub_logs.go
//   - Repair of the directory's small files: scrub_files.go
//   - Restoring topics: restore.go
//   - Timers of an idle broker: idle.go
//
// # Retention and handlers
//
// group.Info.FirstUnhandled defines the offset that a group still needs. A leader asks for it only when it is about to
// delete a segment (unhandled.go). One poll describes each group once, and serves all partitions. It permits deleting
// only the records that existed when it began, so it cannot miss a new handler's records, and only for a second. A poll
// that holds records back is reused for a minute, or for 100 ms in an eviction.
//
// Each replica compacts by itself, so for expired tombstones, followers ask too (unhandled_tombstones.go). Before a
// declared limit replaces a default, the client asks each leader how many held records it would delete
// (partition.CountHeldRequest). The leaders count them, because ACLs may hide groups from the client. The change itself
// is a compare-and-set.
package node
