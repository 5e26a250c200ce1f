// Package replicatest simulates whole clusters. Applications should not import this package,
// because only what package samsa names from it is stable.
//
// A simulated cluster has three to five brokers. Each runs the real machines of packages
// replica, control and partition, the real quorum and the real log. Its disk loses and damages
// data. Everything runs in one goroutine and in virtual time.
//
// [Run] plays one seed. Everything that happens is an event in one queue. The seed decides
// every choice: the delays and losses of messages, what clients do, and which fault strikes
// which broker at which time. So a seed can be replayed exactly, and the hash of its trace
// proves it. Only raft takes its random numbers from crypto/rand. A test seeds those with
// [testing/cryptotest.SetGlobalRandom].
//
// # What is real
//
// A process in the simulator takes the place of a node.Node with its goroutines. It hands each
// machine its inputs, and carries out the outputs in the order of the protocol: disk, high
// watermark, messages, waiting callers. It makes none of the product's decisions. Those come
// from the machines, from package replica, and from functions that it shares with node.
//
// Events replace goroutines, sockets and timers. A flush takes time, and covers everything that
// was written when it ends. A broker that is not a voter, or whose disk was replaced, follows
// the voters as it would with the real quorum. Fetches use the two lanes of replica.Lanes.
// Leaders answer them with replica.Serving, and keep the partitions of the cold lane in
// replica.ColdSet. Only the order of the goroutines inside one broker is not simulated.
//
// # What is checked
//
// An observer outside the cluster sees every log, every committed metadata entry, every high
// watermark and every answer to a client. After each event it checks what has changed against
// the invariants of the protocol:
//
//	I1  A committed record is the same in every later leader, for ever.
//	I2  Every elected leader has everything that is committed.
//	I3  So has every member of ISR and ELR.
//	I4  A leader that can commit counts on every replica that may be elected.
//	I5  If two logs have the same epoch at an offset, they are identical up to there.
//	I6  Epochs do not fall within a log. The log's epoch history equals that of a scan.
//	I7  An epoch has one leader.
//	I8  log start <= high watermark <= log end. A leader's high watermark never falls.
//	I9  An acknowledged record is committed, and durable in MinISR copies. A leader never
//	    assumes that a follower holds more than it does, once the leader has heard of the
//	    follower's current process.
//	I10 A replica that has lost something is in neither ISR nor ELR.
//	I11 Broker epochs are unique and only rise.
//	I12 What a broker knows of a partition never gets older.
//	I13 A reassignment leaves as many complete copies as are needed. A copy is removed only
//	    because of a committed record.
//	I14 The start of a log only rises, and never above the high watermark. If an operator was
//	    told that records are deleted, no later leader has them.
//	I15 When the faults end, everything recovers by itself, and the logs become identical.
//	I16 An acknowledged record has one offset of its own. A refused one has none.
//	I17 No record is there twice, however often it was sent. Those of a producer are in order.
//	I18 A record that was read never changes. Readers do not go back.
//	I19 Readers skip nothing.
//	I20 If a record was acknowledged before a write began, it has the lower offset.
//	I30 In the quorum a term has one leader, and an index has the same entry on all voters.
//	I31 The metadata is the result of its entries, starting from any image.
//	I32 A recovery yields what was flushed, or reports damage. A second recovery yields the
//	    same as the first.
//	I33 For each key of a compacted topic, every copy and every reader has the newest
//	    committed record. If that is a tombstone, the key may be missing instead.
//	I34 No request stays unanswered, and no file stays open.
//	I35 A replica from an old directory is not elected ahead of a complete member of the ELR,
//	    unless the controller has waited a session for that member.
//	I36 Only a replica from an old directory is reported to lack committed records.
//
// # What operators do
//
// Operators reassign partitions and change their minds, and move leaders. They add partitions,
// delete topics, and create others with the same name. They change MinISR and delete records.
//
// They also elect replicas that may have lost records. After such an election, records that
// only other replicas held no longer count as committed. A replica may still hold them until
// the new leader has compared their logs. In a compacted topic older records of a key may be
// missing as well. They were removed because of a newer record, and the election gave that one
// up. What the elected replica holds once it leads must then be everywhere. An unclean election
// excuses nothing else. An operator must have asked for it, while no complete replica could
// lead.
//
// If a topic is not Synced, a balanced election may give up what a power failure took from all
// replicas. It must have asked every replica that was among the last complete ones. None of
// them may hold more than the winner.
//
// # What goes wrong
//
// The simulator flips a bit, or removes the directory of a copy. It does so on one broker at a
// time, and only if other brokers have everything that counts. A read or a scrub must find the
// damage, and the copy must be rebuilt: see anew.go. The observer remembers what the copy held
// before, because an acknowledgement may depend on it.
//
// Copies of a compacted topic are compared by the records that are left: see compacted.go.
// Tombstones are removed soon, so a replica that was away for a moment must be rebuilt.
//
// Connections stall. A message may arrive after its sender has died, returned with an empty
// disk, and been heard again: see stall.go. Some clusters have brokers that keep data in
// memory, or lose copies with each process. Some brokers always receive the quorum's entries
// late.
//
// A broker may come back from an earlier snapshot of its disk: see olddir.go. No other broker may
// stop with ErrOldDirectory.
//
// Sometimes a partition is left to a replica that lacks the newest records, and an operator
// decides about it: see forsake.go.
//
// Faults strike at random times, or wait for a moment in the middle of a step. Examples are a
// follower that is about to join the ISR, and a log that is about to be truncated. A seed may
// prefer one of these moments, so that several faults meet there. See moment.go.
//
// # If a seed fails
//
// The report has the end of the trace, and the faults that are needed. [Shrink] finds them by
// replaying the seed without some of its faults. What a seed does changes with every change of
// the simulator. So each mistake that was found gets a test of its own, beside the code that
// was fixed.
//
// # Known mistakes
//
// TestMistakes (go test -run Mistakes -mistakes) builds the simulator with one known mistake
// after another. It counts the seeds until an invariant breaks. See testdata/mistakes.txt. The
// build lays each mistake over a source file, so the product has no trace of it.
package replicatest
