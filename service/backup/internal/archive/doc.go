// Package archive defines the objects of a backup, and plans their upkeep. It does no I/O and does
// not read the clock.
//
// An archive is a sequence of numbered points. A [Point] describes the whole cluster at one time: its
// topics, the [Extent] of each stored range of records, and the groups' commits. No object is ever
// modified.
//
//	points/NUMBER       a point; NUMBER has 20 decimal digits
//	data/NUMBER-NONCE   record batches, uploaded for the point NUMBER; NONCE has 16 hex digits
//	leases/NUMBER       a [Lease]
//	keep/NUMBER-KEEP    a [StoredKeep]; KEEP is in nanoseconds, and has 19 decimal digits
//	probe/create        shows that the store rejects a second create
//
// A data object is a concatenation of extents, and an extent is a concatenation of the log's batches.
// Batches without records, markers and aborted batches are omitted, and committed ones lose their
// transactional bit. codec.go has the layout of a point.
//
// A full point stands alone. Any other point stores the changes to its predecessor. A full point and
// the points that depend on it are a chain.
//
// # Concurrent writers
//
// The conditional create of the next point is the only lock. Three rules make that sufficient:
//
//   - A point names only the data objects of its predecessor, and those with its own number. The
//     exception is an adoption, with which a restored cluster continues from any earlier point.
//   - Pruning picks a full point, deletes the points before it in ascending order, and then deletes
//     the data objects up to its number that neither it nor a later adoption names. A later point
//     cannot name such an object, so the writer that prunes need not be the newest one.
//   - A writer stops when the newest point belongs to another cluster.
//
// # Ownership
//
// Those rules keep the archive intact whoever writes it. The lease only decides who should. A cluster that
// finds the lease of another [Instance] creates a challenge as the next lease. A running owner responds with
// a renewal, and otherwise the challenger takes over after a term on its own clock. So an idle owner only
// reads. [Claim] has the rules.
package archive
