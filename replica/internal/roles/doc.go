// Package roles (engine internals) reconciles a broker's local replicas with the latest metadata.
// Applications use package samsa instead.
//
// A [DirtySet] tracks the partitions that need attention, and [Roles] reconciles them:
//
//   - A replica that the metadata assigns to this broker is opened or created, and is given its
//     role.
//   - A replica that a committed record has taken away from this broker is deleted, with its files.
//     A partition's mere absence from the metadata is no reason to delete it, because the metadata
//     may be incomplete or belong to another cluster.
//   - A damaged or outdated replica is rebuilt. It must first leave the ISR and the ELR, as
//     [replica.Assignment.NextRepairStep] decides. Then [datadir.Dir.Discard] replaces it.
//
// The package starts no goroutines, reads no clock and sends no messages, so the broker and the
// simulator run the same code.
//
// repair.go rebuilds damaged replicas. dirty_set.go and orphan.go tell a deleted topic from one that
// the metadata has lost.
package roles
