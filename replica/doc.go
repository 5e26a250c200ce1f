// Package replica (engine internals) implements the replication protocol for one partition.
// Applications use samsa.TopicConfig, samsa.PartitionInfo and samsa.ReplicaStatus instead.
//
// The package has four state machines. [Leader] and [Follower] manage one local replica.
// [FetchScheduler] decides when a broker fetches which partitions from a leader. [Serving] decides
// the contents of a leader's fetch response.
//
// The caller, such as package replica/node, owns the clock, the disk and the network. It passes a
// state machine one [Input] at a time and executes each [Output] in field order. The state machines
// do no I/O, read no clock, start no goroutines and use no random numbers, so the same inputs and
// times always produce the same outputs.
//
// # How replication works
//
// The controller appoints a leader for each leader epoch. Leader epochs only increase.
//
// Followers fetch from the leader. A fetch carries the follower's log end (Fetch), the epoch of its
// last batch (LastEpoch) and its flushed offset (Ack). The leader first checks whether the two logs
// diverge. If they do, it returns the point of divergence, and the follower truncates its log there
// and fetches again. After several elections in quick succession this may take more than one round
// (KIP-101, KIP-279). If the logs match, the leader records the follower's flushed offset and
// returns the next records.
//
// Records are therefore sent before the earlier ones have been flushed. For a Synced topic, only
// flushed records count for acks, for lag and for joining the ISR.
//
// The high watermark is the lowest log end among two kinds of replica: the members of the maximal
// ISR, which is the committed ISR plus every replica proposed for it (KIP-497), and followers that
// are about to join. While the committed ISR is smaller than MinISR, the high watermark does not
// advance. This guarantees that the eligible leader replicas (ELR) hold all committed records
// (KIP-966). A replica in the ISR or the ELR is called complete.
//
// A follower that lags for too long leaves the ISR, and one that has caught up joins it. The leader
// only proposes the change. The controller decides, after checking the partition epoch on which the
// proposal is based and the broker epoch of each proposed member (KIP-903).
//
// A Leader or Follower lives for one leader epoch. The caller creates a new one for every epoch,
// even if the leader stays the same, because a leader that has missed an epoch does not know which
// records its followers truncated during it.
//
// # Invariants
//
// [Leader.Check] and [Follower.Check] verify these rules as far as a single replica can:
//
//	R1  log start <= high watermark <= log end, and flushed end <= log end.
//	R2  A leader's high watermark never decreases.
//	R3  A follower's ack counts only if the follower sent it in this leader epoch, from its
//	    latest known incarnation, and after all its other acks: (broker epoch, leader epoch,
//	    sequence) increases. A diverging fetch cancels the ack.
//	R4  The high watermark advances only to an offset that every member of the maximal ISR has
//	    reached. If the topic is Synced, the members must have flushed up to there. The high
//	    watermark advances only while the committed ISR has MinISR members and the ELR is empty.
//	R5  At most one proposal is in flight, based on the leader's current partition epoch. Its
//	    members stay in the maximal ISR until the leader knows that it was not applied.
//	R6  A follower is proposed for the ISR only if it has flushed up to the high watermark,
//	    and up to the log end at the start of the epoch (KAFKA-7128). It must have done so in
//	    this epoch, and in the incarnation that the metadata shows.
//	R7  A partition epoch never decreases.
//	R8  A follower appends only records that continue its log. Their epochs do not decrease,
//	    and do not exceed the follower's leader epoch.
//	R9  A follower accepts a high watermark only after its log was compared with the leader's.
//	    If a response reports a divergence, the follower ignores the rest of it (KAFKA-14704).
//	R10 While a follower waits for a disk write, it sends no fetch and ignores all responses.
//	R11 A complete replica never rebuilds its log. It first leaves the ISR and the ELR, in a
//	    new leader epoch. See discard.go.
//	R12 Before a follower removes committed records that its leader lacks, it saves them in a
//	    file, unless a lossy election has abandoned them. Package local enforces this.
//	R13 A new or rebuilt replica is labelled as behind, and then counts as damaged in elections.
//	    It clears the label once its leader has confirmed that it has the records that R6
//	    requires, and it has flushed them unless the topic is Unsynced. Only then is it proposed
//	    for the ISR. Leaders of release 0.5.0 neither confirm nor wait, so entering the ISR clears
//	    the label too. See behind.go in package local.
//
// # Requirements on the caller
//
//   - A broker acts as leader only if it is not fenced and has applied its own registration. A
//     restarted broker must not continue in a leader epoch of its previous process.
//   - It passes on a fetch only from the follower's registered incarnation; see package
//     replica/identity.
//   - The caller starts the epoch in the log before it creates a Leader, and steps [Flushed] once
//     right afterwards. If the leader is the only member of the maximal ISR, this advances the high
//     watermark.
//   - It reads the flushed offset from the log in the same step in which it passes it on, because a
//     value from before a truncation would be wrong.
//   - It reads records for a follower only below [FetchVerdict.End].
//   - It numbers this broker's fetches to one leader consecutively. The sequence number increases
//     for the lifetime of the process.
//   - It fetches in the rounds that [FetchScheduler] sets. Only one fetch loop at a time polls the
//     replicas and builds a request.
//   - A proposal reaches the controller within Lag of being sent, or never. The caller steps one
//     result for each [Output.Propose], from [AlterISR.Input], and drops late or repeated responses.
//   - It discards a replica only when [Assignment.NextRepairStep] says so, based on metadata that
//     it has applied. Before that, it durably records that the replica must be rebuilt.
//
// # Source files
//
//   - The high watermark and the ISR: leader.go, isr.go, handover.go
//   - Deduplication of retried batches: reorder_buffer.go, and package partition/window
//   - Validating a fetch, and sizing its response: leader_fetch.go, fetch_response.go
//   - When a follower fetches: fetch_scheduler.go, fetch_round.go, fetch_active.go
//   - A follower's request, and its response: follower.go, follower_fetch.go
package replica
