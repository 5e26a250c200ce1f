// Package share (engine internals) is the state machine of a share group (KIP-932), and its messages. It does no I/O and reads no clock.
//
// The members of a share group consume the same partitions. Each record is leased to one of them, which accepts,
// releases or rejects it. The group's coordinator runs one [Group] for all partitions. Package
// internal/broker/sharegroup reads the records and writes the dead letters.
//
// A partition's progress is an ordinary commit of the group; see [Position]. So backups, resets, expiry and
// the limits on memory apply as they do to other groups.
//
// # Rules
//
//   - S1. A record has at most one lease. It ends with an acknowledgement, at its deadline, with its session, when its
//     member times out, or when that member moves the partition to another session.
//   - S2. A partition's acknowledgements in one request take effect together, and only if the member has all of their
//     leases. Offsets below the oldest unfinished record are ignored.
//   - S3. An acknowledgement is confirmed once the position that includes it is committed.
//   - S4. Leases are not stored. A session belongs to one term of the coordinator, and the next term refuses it.
//   - S5. Records are delivered only after a write that follows the start of their fetch is committed. A deposed
//     coordinator therefore cannot deliver a record whose acknowledgement its successor had confirmed before.
//   - S6. A record that is rejected, or whose last delivery fails, stays unfinished until its dead letter is stored.
//   - S7. Records that keep failing are delivered in ever smaller sets, and at last alone, if they get three
//     deliveries or more. So a record that crashes its workers does not use up those of the rest of its batch.
//   - S8. New records are leased only while the position fits into a commit, however they are acknowledged.
//   - S9. If a log loses its end, the position returns there, because new records will get those offsets.
//   - S10. A fetch begins with the partition that has gone longest without using its turn. The first partition that
//     leaves records behind, or less than half of the response, uses it. So backlogs take turns, whatever requests and
//     sessions the members use, and a live partition stays ahead of them.
//
// # Source files
//
//   - One partition's records and leases: partition.go, acquire.go, position.go
//   - The group: group.go, members.go, delivery.go, wait.go, settings.go
//   - Requests and stored records: message.go, codec.go
package share
