// Package partition (engine internals) defines the cluster metadata (brokers, topics and
// partitions) and the rules for electing partition leaders. Applications use samsa.Topic,
// samsa.TopicConfig and samsa.PartitionInfo instead.
//
// A partition is an ordered log that is replicated on several brokers, one of which is the leader.
// The in-sync replicas (ISR) hold every committed record.
//
// The controllers agree on a sequence of metadata changes, each described by a [Record]. Every
// broker applies the records in that order to a [Table], which holds a [State] for each partition.
//
// # Guarantees
//
//   - The package is deterministic: it uses no clock, disk, goroutine or random number. The same
//     records produce the same table on every machine, which [Table.Hash] can verify.
//   - Each record describes a result and its preconditions. If a record arrives late, twice, or
//     from a deposed controller, its preconditions fail and it changes nothing.
//   - The leader epoch and the partition epoch never decrease. The leader epoch increases with
//     every change of leader, so two brokers are never the leader in the same epoch.
//   - Only [State.Change] elects a leader. It chooses from the ISR or, if the ISR is empty, from
//     the eligible leader replicas (ELR, KIP-966). These are replicas outside the ISR that provably
//     hold every committed record: when they left the ISR, fewer than MinISR replicas remained, and
//     nothing has been committed since.
//   - States and topics returned by a table are immutable. A caller may retain them and share them
//     with other goroutines.
//
// # Scope
//
// The controller decides when a broker is dead, and the partition leader decides when a replica is
// in sync. This package only computes the consequences of those decisions.
//
// The package also defines the partition and admin messages that clients and brokers exchange
// (message.go, session.go and admin.go). Each format is documented next to its codec.
//
// # Source files
//
//   - Leader election: elect.go
//   - The in-sync replicas that an outage affects: outage.go
//   - Replacement of lost brokers: replacement.go
//   - Deleted topics: deletions.go
//   - Topics that are being restored: restore.go
//   - Valid topic settings, and which can change: config_settings.go
//
// # Elections after a power failure
//
// A power failure can tear a replica's last write, and that replica can then no longer prove that it has every
// acknowledged record. If no other replica can lead, a Synced partition waits a minute for the absent broker. The
// controller then compares the logs of at least two undamaged replicas that were in sync until they failed. It elects one
// that has every acknowledged record of the others.
//
// One of the compared replicas may have failed just before its leader, and missed the last commits. It is elected only if
// its log is known to contain the other replica's log. If it has the longer log and that ends in a later leader epoch,
// the controller may be unable to tell. The partition then waits for the absent broker.
//
// This election loses an acknowledged record only if every compared replica lacks it. That requires a second fault on
// each of them, such as a disk that ignores fsync. If the other compared replica failed just before the leader, such a
// fault on the leader alone is enough.
//
// If MinISR is 1 and the absent broker outlived the other replicas, it may have committed records alone. The partition
// then stays offline. That includes the last broker of a graceful shutdown, to which the others have handed over. Brokers
// that crash together stay electable, in whichever order they return, if the topic is Synced. With another durability, a
// crashed broker may have lost records, so the partition may wait for the absent one.
package partition
