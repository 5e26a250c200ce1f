// Package quorum lets the controllers agree on one log of entries, the cluster's metadata.
// Applications should not import this package, because only what package samsa names from it is
// stable.
//
// A few brokers vote. Each of them receives every committed entry in order.
//
// An [Engine] is one voter, and a [Quorum] runs an Engine. The engine connects
// go.etcd.io/raft/v3 to a [log.Log]. Raft chooses the leader and decides what is committed. The
// log has the entries: the offset is an entry's index, from 1, and the epoch of its batch is
// its term. The types of raft are not visible outside the package.
//
// The engine has no goroutine and no clock, so a simulator can run many of them. The quorum has
// both, and makes no decisions. A quorum of one voter runs the same code without a timer.
//
// # What a caller may rely on
//
//   - Entries are applied in the order of their index, on the goroutine of [Quorum.Run]. Each
//     entry is applied once in a run. After a restart, entries are applied again, from the
//     newest snapshot or from the first entry.
//   - When [Quorum.Propose] returns nil, the entry is committed, durable on a majority of
//     voters, and applied here.
//   - If an error of Propose matches [ErrOutcomeUnknown], the entry may still be applied. After
//     any other error it never will be.
//   - A voter syncs its state before it answers a vote or an append.
//   - [Status.Leading] is true only if this voter leads and has applied an entry of its own
//     term. Then it knows everything that was committed before.
//
// # First start
//
// A voter without configured peers forms a cluster alone. Otherwise each voter asks all others.
// If all are new, the voter with the lowest id chooses the cluster's id and its voters. It
// stores them durably, and tells the other voters. These store them before they answer. When a
// majority has stored them, the first voter campaigns. From then on the stored list counts, and
// the configuration does not.
//
// The identity of a voter is its broker id together with the id of its directory. So a voter
// that has lost its disk cannot vote a second time under its old name. It is a non-member then,
// and [Status] says so (Stranger).
//
// If a voter has its identity, but its votes are lost or come from an old copy, [Open] refuses
// to start. The file twin.go describes this, and the cases that it cannot detect. In those, the
// leader may notice that entries are missing: see [LostEntriesError]. If such a voter has helped to
// commit a second history, a voter of one history stops when it meets a leader of the other: see
// diverge.go.
//
// # Brokers without a vote
//
// Three kinds of brokers follow the committed entries without a vote: brokers that are not
// configured as voters, non-members, and removed voters. See observe.go.
//
// Such a broker stays with the cluster that it has followed, even after a restart, and follows
// no other. The file foreign.go describes this, and when a second cluster can form beside a
// running one.
//
// An operator gives a broker a vote with [Quorum.ChangeVoters]. The broker first receives all
// entries as a learner, and then its vote. It may replace a voter with the same id that has
// lost its directory. That voter is removed at the same moment.
//
// # Snapshots
//
// When enough entries are applied, the [Applier] returns its state, and the voter stores it in
// a file. Then it drops old entries, but keeps some for voters that lag. A voter that is new or
// lags further fetches the file in pieces. Its format is described in snapshot.go.
//
// If the disk has no room for a snapshot, the voter keeps the entries and goes on voting. It
// tries again from time to time.
//
// # Disks that refuse or do not answer
//
// If the disk is full, the voter keeps what it has to write, and tries again at each tick.
// Meanwhile it sends nothing, so the other voters elect another leader: see stall.go. If a sync
// does not return for 6 s, [Quorum.Status] says that this voter no longer leads.
//
// # Words
//
// The words are those of Raft: voter, leader, term, entry, index, commit. The format of the
// file quorum-state is described in state.go.
package quorum
