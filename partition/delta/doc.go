// Package delta (engine internals) keeps the metadata of dialled clients current by sending them only what has changed.
// It has no I/O.
//
// Each broker keeps one [ChangeLog] of the topics and partitions that its latest metadata entries have
// touched, and nothing per client. A client's [Poll] names the offset and the [Version] of its
// [View]. [Respond] returns an [Update] with the present state of whatever was touched since then.
// The update is complete instead of partial if
//
//   - the change log does not reach back to that offset,
//   - the view comes from another cluster, or from a copy of this one (see [Version.Lineage]), or
//   - it was filtered by other permissions, or built by another release (see [Version.Scope]).
//
// A lost response needs no repair, because the next poll names the same view again.
//
// # Source files
//
//   - The messages and their encoding: message.go
//   - What a broker remembers: change_log.go
//   - The choice of a response, and its filtering by the ACLs: respond.go, hidden.go
//   - The client's copy, and how an update changes it: view.go, patch.go
//
// A client gets everything if it is new, too far behind, from another cluster or release, or if its permissions have
// changed.
package delta
