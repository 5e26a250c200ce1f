// Package quorum (engine internals) replicates the cluster's metadata log among the controllers,
// using Raft. Applications use package samsa instead.
//
// A few brokers are voters. Every broker, whether it votes or not, applies the committed entries in
// order.
//
// An [Engine] is one broker's state machine, and a [Quorum] runs an Engine. The engine connects
// go.etcd.io/raft/v3 to a [log.Log]. Raft elects the leader and decides which entries are
// committed. The log stores the entries: an entry's index is its offset, starting at 1, and its
// term is the epoch of its batch. The raft library's types are not visible outside this package.
//
// The Engine has no goroutine and no clock, so a simulator can run many of them. The Quorum has
// both, and makes no protocol decisions. A quorum with a single voter runs the same code without a
// ticker.
//
// # Guarantees
//
//   - Entries are applied in index order, on the goroutine of [Quorum.Run], and each is applied
//     once per run. After a restart they are applied again, starting from the latest snapshot or
//     from the first entry.
//   - When [Quorum.Propose] returns nil, the entry is committed, durable on a majority of the
//     voters, and applied locally.
//   - If an error from Propose matches [ErrOutcomeUnknown], the entry may still be applied. After
//     any other error it never will be.
//   - A voter syncs its hard state and entries before it responds to a vote request or an append.
//   - [Status.Leading] is true only if this voter is the leader and has applied an entry of its own
//     term, and therefore every entry committed before that term.
//
// # Bootstrap
//
// A voter without configured peers forms a cluster on its own. Otherwise each voter sends a hello
// to all the others. If all of them are new, the voter with the lowest ID, the founder, chooses the
// cluster ID and the initial voters, persists them, and announces them. The other voters persist
// them before they respond. Once a majority has done so, the founder campaigns. From then on the
// stored membership is authoritative, and the configured list is not.
//
// A voter's identity is its broker ID together with its directory ID, so a voter that has lost its
// disk cannot vote a second time under its old identity. It is then an unadmitted voter: it is
// configured as a voter but is not a member. [Status] reports this as the role [Stranger].
//
// If a voter still has its identity, but its hard state is lost or was restored from an old copy,
// [Open] fails. See state_backup.go for this check and the cases that it cannot detect. In those
// cases a heartbeat from the leader may reveal that entries are missing: see [LostEntriesError]. If
// such a voter has helped to commit a second, divergent branch, a voter with one branch stops
// when it meets a leader with the other: see divergence.go.
//
// # Observers
//
// Three kinds of brokers follow the committed entries without voting: brokers that are not
// configured as voters, unadmitted voters, and removed voters. See observer.go.
//
// An observer persists the ID of the cluster that it follows and never follows another, even after
// a restart. See foreign_cluster.go, which also explains when a second cluster can form alongside a
// running one.
//
// A broker that is configured as the only voter cannot ask anyone whether its cluster exists: see
// second_cluster.go. The leader contacts brokers whose configuration is outdated (invitation.go),
// and members may change their addresses (address.go).
//
// # Changing the voters
//
// An operator makes a broker a voter with [Quorum.ChangeVoters]. The broker first catches up as a
// learner, and is then promoted. If its broker ID already has a voter, which has lost its directory,
// the leader removes that voter just before the promotion. With [Config.RestoreVotes], the leader
// starts such a replacement by itself: see replacement.go.
//
// # Snapshots
//
// When enough entries have been applied, the voter obtains the state from the [Applier] and stores
// it in a file, whose format is described in snapshot.go. It then deletes old entries, but retains
// some for lagging voters. A voter that is new or lags further downloads the snapshot in chunks.
// snapshot_policy.go keeps the log in proportion to the state.
//
// If there is no disk space for a snapshot, the voter keeps its entries, continues to vote, and
// retries periodically.
//
// # Damaged, full and unresponsive disks
//
// A running broker verifies its files, and rewrites damaged ones from memory: see scrub.go.
//
// If the disk is full, the voter holds on to the failed write and retries it on every tick. It
// sends nothing meanwhile, so the other voters elect another leader: see write_stall.go. If a sync
// does not return for 6 s, [Quorum.Status] reports that this voter is no longer the leader.
//
// # Terminology
//
// Voter, learner, leader, term, entry, index, commit and hard state have their Raft meanings, and
// observer has its KRaft meaning. A member is a voter or a learner. The hard state is stored in the
// file quorum-state, whose format is described in state.go.
//
// # Source files
//
//   - Rewriting a damaged log: log_rewrite.go
//   - Recovery from a lost quorum: recovery.go, succession.go
//   - What a voter reports to confirm a leader's read: commit_bound.go
//   - Replacing a leader whose entries do not arrive: step_down.go
//   - Stopping the ticks of an idle quorum: quiescence.go
package quorum
