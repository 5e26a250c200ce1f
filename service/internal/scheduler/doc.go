// Package scheduler keeps jobs in front of their topic, and delivers each exactly once when it is due.
//
// A topic with jobs has a command topic, a table (see package jobtable) and a consumer group. Senders append
// commands, and read the results from the table. Every [Service] is a candidate, and the one to which the
// group assigns the command partition is the owner. It works in rounds:
//
//  1. It applies the new commands in log order, and then the timers.
//  2. It commits the due records, the changes of the table, a checkpoint and the group's offset in one
//     transaction. The offset is there even if it has not changed, because it fences a former owner.
//  3. It reads the changes back to learn their offsets, so that payloads need not stay in memory.
//
// An owner that fails discards its index and leaves the group. Recovery is therefore the same as a takeover,
// and another candidate gets its turn.
//
// The other candidates are standbys: they follow the table, and have its index too. A takeover then reads only
// the latest records. If a standby's index may be wrong, the new owner reads the whole table instead.
//
// Any candidate can come to own all its topics. So each advertises a limit in its member ID, and a topic gets
// a new job only while each of its candidates has space for the IDs of all that candidate's topics.
//
// meter.go enforces that limit. post.go spares the sender of a delayed job the wait for a round. send_order.go keeps a
// job in order with the other records of its key. discard.go decides whether the ID of a discarded job may be freed.
//
// The ID of a job with a claim is in use until its group has ended it. The handlers report that (report.go), callers
// wait for it (status.go), and the owner looks for ends that have gone unreported (sweep.go).
package scheduler
