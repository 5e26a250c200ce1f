// Package txn (engine internals) implements the transaction coordinator and declares its messages.
//
// A [Coordinator] is the state machine of one transactional ID. It does no I/O and reads no clock.
// Its records are stored in __consumer_offsets, where group.Service runs it beside the groups. The
// participants of a transaction are partitions (package replica/internal/local) and groups (package group).
//
// # Rules
//
//	T1 A producer has one identity, an ID and an epoch, for all participants. The coordinator
//	   draws the ID so that it also names the coordinator's partition.
//	T2 Init raises the epoch once, aborts an open transaction, and responds when the last
//	   transaction has all its markers. A repeated Init changes nothing. An Init that names an
//	   identity is refused if another owner has come since. After the last epoch comes a new ID.
//	T3 Each transaction has a serial. A participant that has no open transaction for an identity
//	   asks the coordinator for the serial, and accepts a write only if that is above the serial
//	   of the producer's last marker. So a marker follows every write, even if the response was
//	   late or came from a deposed coordinator.
//	T4 End stores the verdict, which is final once that record is committed. With Bump it also
//	   raises the epoch, so that no late request can reach the next transaction (KIP-890). A
//	   repeated End gets the stored verdict. The next transaction opens only after all markers
//	   are committed.
//	T5 The coordinator sends the marker to all participants until each has committed it, and so
//	   does its successor. A marker carries the identity of its transaction's batches. A
//	   participant ignores one whose serial it has seen, or whose epoch is older than the
//	   producer's, and never refuses one.
//	T6 Sequence numbers restart only when the epoch rises.
//	T7 A group stores a transaction's offsets as pending, and commits them with the marker.
//	   Meanwhile, members that fetch those offsets wait, and so do other transactions that commit
//	   them. A member that asks for it gets its other offsets at once. An ordinary commit replaces a
//	   pending one.
//	T8 The coordinator aborts a transaction, and raises the epoch, at its timeout, when the
//	   owner's broker process has ended, or at an operator's request. The owner may continue.
//	T9 An orphan is an open transaction that will get no marker: its owner has died before it
//	   joined (T12), or the marker was lost together with acknowledged data. A participant aborts it
//	   when a newer epoch joins, or when the coordinator confirms that it owes no marker.
//	T10 A deposed coordinator must not report an outdated verdict or refusal. So a response
//	   waits for a record that was appended after the request arrived, if need be a barrier.
//	   Only a successful Join without Add is exempt, because T3 makes it safe. With Add, an outdated
//	   success would let a producer write before the markers of its previous transaction.
//	T11 A generated ID belongs to the principal of its latest Init, which the coordinator stores.
//	   A broker or listener that authorizes its clients looks that up, and lets no other principal
//	   use the ID, except for an operator.
//
// A transaction that has an epoch of its own takes two consecutive fsyncs:
// one for its records and offsets, and one for its verdict.
//
//	T12 A producer may defer its Joins if the response that issued its identity says so. Its End
//	   then names every partition that it may have written to, and the coordinator stores them in one
//	   batch with the verdict. A partition accepts such a batch without a Join only if its epoch is
//	   new there, and the producer has no open transaction there. Otherwise T3 applies.
//	T13 The coordinator owes a marker to any partition for as long as an End may still name it. So
//	   a partition aborts an orphan only once its identity can no longer commit. A transaction
//	   that stays open is joined by its owner or, failing that, by a partition's question about it.
//	   Its timeout counts from its first batch.
//	T14 A commit marker that ends its epoch is final, and no later batch can join its transaction.
//	   So a leader lets readers pass it at once, and End responds when all leaders do. A failover
//	   can move that limit back until the marker is sent again (T5). Compaction, retention,
//	   deletion and backups wait until the marker is committed, and so does a query of the offsets,
//	   for up to [MaxWait].
//	T15 A group in the coordinator's own partition stores its pending offsets in one batch with
//	   their Join, and applies them in one batch with the verdict. Clients
//	   generate their IDs so that this holds for their consumer's group.
//
// An outage of one participant holds up the readers of others at most once, and briefly.
//
//	T16 A transaction that has written while the previous one lacks markers is listed as open. It is aborted
//	   by a rise of the epoch (T13): at an operator's request, at its owner's once the markers are [MaxWait]
//	   late, and otherwise once they are [MaxStall] late. While they are late, no response allows deferral, so
//	   further transactions wait before they write. The owner of a generated ID continues with a new one.
//	   An owner also aborts a transaction that blocks readers while it waits for an unavailable participant.
//
// The exception is the coordinator's own partition. Only it knows the verdicts, so the transactions that are open
// when it fails block their readers until it returns. No further one writes meanwhile.
//
// A busy member of a group does not wait for markers at all.
//
//	T17 The owner of a generated ID may begin its next transaction under a second one, once the previous
//	   transaction has committed. The order of its records and offsets holds, because the earlier ones are
//	   committed, and readers stop at a transaction that lacks its marker. After a failure, it uses the
//	   other ID again only once an Init has shown that this has all its markers.
//
// A dead handler does not hold up readers until its timeout.
//
//	T18 A member that repeats aborted transactions derives its owner's token from its member ID. Every
//	   release stores that token, and T15 puts it beside the group. The coordinator aborts the open
//	   transaction of such an owner, as in T8, while the group lacks the member, and once for each
//	   fence of the owner's broker. It checks at those events, after a failover, and at a partition's
//	   question, which covers a transaction that has not joined (T13). Neither event proves a death,
//	   so other owners keep their timeouts.
//
// A read of a handler's latest committed state does not wait for a dead owner.
//
//	T19 Such a read may stop at the oldest open transaction if only markers, aborted batches and open
//	   transactions lie between that and the high watermark, and none of those has committed. After the read
//	   has arrived, the leader asks each coordinator, which confirms that it has not been replaced, and owes no
//	   commit marker. An earlier commit then has all its markers. So the leader finally confirms that it has
//	   not been replaced either, and that the transactions are still open. In any other case, the read waits.
//
// Kafka clients that predate KIP-890 keep their epoch from one transaction to the next. A late End
// or batch of such a client can reach its next transaction, and no broker can tell (KAFKA-17754).
//
// # Source files
//
//   - The coordinator's handling of requests: requests.go
//   - The owner's part of T12 and T13: package internal/transactor, join.go
//   - Outages (T16): stall.go, and in package internal/transactor stall.go and generated_id.go
//   - Members as owners (T18): member.go, and in package group/coordinator owners.go
//   - The limit on transactional IDs: limits.go
//   - The owners of generated IDs (T11): principals.go
//   - Reads that skip open transactions (T19): verdict.go, and in package replica/node transaction_undecided.go
//
// # The path of a transaction
//
//  1. The producer sends its batches, under an epoch that no other transaction has. Meanwhile its group's coordinator
//     adds the group to the transaction, and stores the offsets as pending. A generated ID has the same coordinator, so
//     all of this is the first fsync.
//  2. The producer asks the coordinator to commit, and names the partitions. The verdict is final once its record is
//     committed, which is the second fsync. Such a group applies its offsets in the same batch.
//  3. The coordinator sends the markers, in one request per leader. Readers pass a commit marker as soon as it is
//     appended, any other group applies its offsets, and the producer gets its response. The next transaction's verdict
//     waits until the markers are committed, so a busy member of a group alternates between two generated IDs.
//  4. The leader replaces markers and aborted batches with empty batches when it serves a read.
//
// A transaction that stays open joins its partitions after 100 ms. If its owner has died by then, each leader asks the
// coordinator after half a second, which then takes the transaction over, or lets the leader abort it.
//
// Named IDs and Kafka's clients join first, as in T3, and so does a producer whose previous transaction is still open in
// the partition. In T19, it is the partition's leader that asks the coordinator, so readers need no grant.
//
// An outage must not spread through transactions (T16). An owner aborts a transaction 2 s after its client has first seen
// the outage of one of its partitions, or of its group. Do keeps waiting, which paces the retries. A generated ID without
// a group moves to another coordinator if its own is unavailable. No broker can see what a Kafka client waits for, so its
// transaction stays open until it aborts or times out.
//
// If __consumer_offsets loses records, a producer can get an identity that was used before, so that a leader takes its
// next batch for a duplicate.
//
// # Differences from Kafka
//
//   - The leader hides aborted records, and sends no list of them. One filter serves every client.
//   - Coordinators live in __consumer_offsets, and pending offsets are ordinary records. Loading, failover and commit
//     waits exist once, and that topic needs no markers.
//   - Each transaction has a serial. It replaces the verification guard and the coordinator epoch, and protects clients
//     that predate KIP-890 too.
//   - A request waits at the coordinator for the previous transaction's markers. The next transaction starts without a
//     client's backoff.
//   - A refusal or a repeated verdict waits for a barrier record. A deposed coordinator cannot report a commit as failed,
//     or the reverse.
package txn
