// Package replica keeps the copies of one partition identical. Applications should not import
// this package, because only what package samsa names from it is stable.
//
// It has four state machines. A [Leader] and a [Follower] decide what happens to one copy.
// [Lanes] decides when a broker fetches which partitions from a leader. [Serving] decides what
// a leader answers.
//
// A shell, such as package replica/node, reads clocks, disks and links for them. It hands them
// one [Input] at a time, and carries out each [Output] in the order of its fields. The machines
// do no I/O, read no clock, start no goroutine and use no random numbers. So the same inputs
// and times always give the same outputs.
//
// # How replication works
//
// The controller names a leader for a leader epoch. Leader epochs only rise.
//
// Followers fetch. A fetch says where the follower's log ends (Fetch), which epoch its last
// batch has (LastEpoch), and how far the log is flushed (Ack). The leader first checks whether
// the two logs diverge. If they do, it answers where. The follower truncates its log there and
// fetches again. After several fast elections this may take more than one round (KIP-101,
// KIP-279). If the logs agree, the leader notes what the follower has flushed, and answers with
// the next records.
//
// So records are sent before the earlier ones are flushed. Only flushed bytes count for acks,
// for lag and for joining the ISR.
//
// The high watermark is the log end that every counted replica has reached. Two kinds of
// replica count. The first is the maximal ISR, which is the committed ISR and every member that
// was proposed for it (KIP-497). The second is a follower that is about to join. While the
// committed ISR is smaller than MinISR, the high watermark does not move. That is why the
// replicas in the ELR are complete (KIP-966).
//
// A follower that lags for longer than allowed leaves the ISR. A follower that has caught up
// joins it. The leader only proposes the change, and the controller decides. It checks the
// partition epoch on which the proposal is based, and the broker epoch of each named member
// (KIP-903).
//
// A machine lives for one leader epoch. The shell makes new machines for every new epoch, even
// if the leader stays the same. A leader that has missed an epoch does not know what its
// followers have truncated in it.
//
// # Rules that always hold
//
// [Leader.Check] and [Follower.Check] test these rules, as far as one replica can see them:
//
//	R1  log start <= high watermark <= log end, and flushed end <= log end.
//	R2  A leader's high watermark never falls.
//	R3  A follower's ack counts only if the follower sent it in this leader epoch, from its
//	    newest known incarnation, and after all its other acks: (broker epoch, leader epoch,
//	    sequence) rises. A fetch that diverges cancels the ack.
//	R4  The high watermark rises only to an offset that every member of the maximal ISR has
//	    reached. If the topic is Synced, the members must have flushed up to there. The high
//	    watermark rises only while the committed ISR has MinISR members and the ELR is empty.
//	R5  At most one proposal is under way. It is based on the partition epoch that the leader
//	    knows. Its members count until the leader knows that the proposal does not hold.
//	R6  A follower is proposed for the ISR only if it has flushed up to the high watermark,
//	    and up to the log end at the start of the epoch (KAFKA-7128). It must have done so in
//	    this epoch, and in the incarnation that the metadata shows.
//	R7  A partition epoch never falls.
//	R8  A follower appends only records that continue its log. Their epochs do not fall, and
//	    are not above its own epoch.
//	R9  A follower accepts a high watermark only after its log was compared with the leader's.
//	    If an answer reports a divergence, the follower ignores the rest of it (KAFKA-14704).
//	R10 While a follower waits for its disk, it sends no fetch and ignores all answers.
//	R11 A replica that counts as complete never rebuilds its log. It first leaves ISR and ELR,
//	    in a new leader epoch. See discard.go.
//	R12 Before a follower removes committed records that its leader lacks, it saves them in a
//	    file, unless an election has given them up. Package local sees to this.
//
// # What a shell must do
//
//   - A broker leads only if it is not fenced and has seen its own registration applied. A
//     restarted broker must not continue in an epoch of its previous process.
//   - It begins the epoch in the log before it makes a Leader. Right after that it steps
//     [Flushed] once. If no other replica counts, this moves the high watermark.
//   - It reads the flushed end from the log in the same step in which it hands it over. A value
//     from before a truncation would be wrong.
//   - It reads records for a follower only below the End of the leader's verdict.
//   - It numbers this broker's fetches to one leader in order and without gaps. The sequence
//     rises as long as the process lives.
//   - It fetches in the turns that [Lanes] sets. Only one lane at a time asks a copy what it
//     needs and requests it.
//   - A proposal that was sent reaches the controller within Lag, or never.
//   - It discards a copy only when [Assignment.Remedy] says so. Only metadata that it has seen
//     applied counts for that. Before it discards the copy, it notes durably that the copy must
//     be rebuilt.
package replica
