// Package replicatest (engine internals) is a deterministic simulator of whole Samsa clusters.
// Applications should not import it: their tests use package samsatest.
//
// A simulated cluster has three to five brokers. Each runs the production state machines of
// packages replica, control and partition, the production metadata quorum and the production log,
// on an in-memory disk that can lose and corrupt data. Clients produce and consume while faults are
// injected, and a checker verifies the protocol's invariants after every event.
//
// # How a run works
//
// [Run] simulates one seed. The cluster runs in one goroutine and in virtual time, driven by a
// single event queue. The seed determines every choice: the size and topics of the cluster, message
// delays and losses, client behaviour, and which fault hits which broker when. A seed can therefore
// be replayed exactly, which the hash of its trace verifies. Only raft takes its random numbers from
// crypto/rand, so a test must seed that too, with [testing/cryptotest.SetGlobalRandom].
//
// A run has two phases. The first creates the topics, and then runs the clients and injects faults
// for [Options.Events] events. In the second, all faults end and the cluster must recover. The
// simulator then writes to every partition once more, reads every log in full, and shuts the
// brokers down.
//
// # What is simulated
//
// A simulated process takes the place of a node.Node and its goroutines. It passes inputs to the
// state machines, and applies their outputs in the order that the protocol requires: disk, high
// watermark, messages, waiting callers. It makes no protocol decisions of its own. Those come from
// the state machines and from the code that it shares with package node.
//
// Events replace goroutines, sockets and timers. A flush takes virtual time, and covers everything
// written by the time it ends. A broker that has no vote follows the voters as it does in
// production. Followers schedule full and incremental fetches with
// [replica.FetchScheduler], and leaders serve them with [replica.Serving] and
// [replica.FetchSession]. With [Options.Journal], logs share the broker's journal, whose checkpoints
// are spread over several events. Only the interleaving of goroutines within one broker is not
// simulated.
//
// # Terms
//
// The ISR is a partition's set of in-sync replicas. The ELR (eligible leader replicas, KIP-966)
// holds replicas that have left the ISR but still have all committed records. Members of either set
// are electable. A replica is complete if it holds all committed records.
//
// An incarnation is one run of a broker's process. A broker is rolled back if it restarts from an
// earlier snapshot of its disk.
//
// A lossy election is one that may abandon committed records, as described below. Each starts a new
// version of the partition's committed history, called a history version.
//
// # Invariants
//
// The checker sees every log, every committed metadata entry, every high watermark and every
// response to a client. It keeps its own model of each replica and of each partition's committed
// history. After each event it checks whatever has changed against the following invariants. The
// first violation ends the run, and [Violation.Rule] holds its number.
//
// Replication:
//
//	I1  A committed record never changes, and every later leader has it.
//	I2  Every elected leader holds all committed records.
//	I3  Every member of the ISR and the ELR holds all committed records.
//	I4  A leader that can commit records waits for every electable replica: its maximal ISR
//	    includes the ISR and the ELR.
//	I5  If two logs have the same leader epoch at an offset, they are identical up to that
//	    offset.
//	I6  Leader epochs never decrease within a log, and the log's epoch history matches the
//	    epochs of its batches.
//	I7  A leader epoch has at most one leader, which is one incarnation of one broker.
//	I8  log start <= high watermark <= log end. A leader's high watermark never decreases.
//	I9  A record acknowledged with acks=all is committed and held by MinISR replicas, which
//	    have flushed it if the topic is Synced. Once a leader has received a fetch from a
//	    follower's current incarnation, it never credits that follower with more records
//	    than the follower holds.
//	I10 A replica that has lost records is in neither the ISR nor the ELR once its broker
//	    has registered. A violation is reported as I2 or I3.
//
// Metadata, administration and liveness:
//
//	I11 Broker epochs are unique and only increase. A delayed registration from a broker's
//	    current disk never displaces its running process.
//	I12 A partition's state never moves backward: every change increases the partition
//	    epoch, and the leader epoch never decreases.
//	I13 A reassignment leaves at least MinISR complete replicas, or as many as there were
//	    before. A broker removes a replica only because of a committed metadata record.
//	I14 The log start offset only increases, and never beyond the high watermark. Once a
//	    deletion of records has been confirmed to an operator, no later leader has them.
//	I15 After the faults end, the cluster recovers by itself and the logs of each partition
//	    become identical. Only a partition without a known complete replica may need an
//	    operator, or a leftover replica whose deletion a duplicate of its broker has confirmed.
//
// Producers and consumers:
//
//	I16 An acknowledged record is committed at the offset reported to its producer. A
//	    rejected record is never committed.
//	I17 No record is committed twice, however often it was sent. The records of an
//	    idempotent producer are committed in order.
//	I18 Consumers read only committed records, which never change, and never have to move
//	    backward.
//	I19 Consumers skip no records, except those that have been deleted.
//	I20 A record that was acknowledged before another write began has the lower offset.
//
// Transactions, with [Options.Transactions]:
//
//	I21 A transaction has one verdict in all its partitions, and it is the one reported to
//	    its client. It commits only at the client's request.
//	I22 Readers get all committed records, and no marker and no aborted or undecided record.
//	    That holds for every replica that could serve them. No record is deleted before its marker is committed.
//	I23 After the faults end, every transactional ID can commit, and each stable offset
//	    reaches the end of its log. A leader aborts an orphan only if data was lost, or its Join
//	    was deferred.
//	I24 Once an Init has returned, no older identity commits. An epoch rises by one at a
//	    time and never overflows, and a new one restarts the sequence in each partition.
//	    An owner is fenced only by another Init.
//	I46 A partition that cannot confirm a marker holds up the readers of other partitions at most
//	    once, and for about txn.MaxStall, whatever the transactions' timeout. The transaction that
//	    blocks them is listed, and its owner or an operator can abort it sooner.
//
// The quorum, storage and resources:
//
//	I30 A term of the metadata quorum has at most one leader, and all brokers apply the same
//	    entry at each index.
//	I31 The metadata depends only on the committed entries, whichever snapshot or image it
//	    was restored from.
//	I32 Recovering a log yields everything that was flushed, or reports damage. Recovering
//	    it a second time gives the same result.
//	I33 For each key of a compacted topic, every replica and every consumer has the latest
//	    committed record that was not aborted. If that is a tombstone, the key may be absent
//	    instead.
//	I34 No request is answered twice or left waiting forever, and no file stays open after
//	    shutdown.
//
// Rolled-back brokers:
//
//	I35 A rolled-back replica is not elected ahead of a complete member of the ELR, unless
//	    the controller has waited a session timeout for that member.
//	I36 Only a rolled-back replica is ever reported to lack committed records.
//
// Voters and leader balancing:
//
//	I37 A broker that an operator has removed from the quorum, or never added, is not a
//	    member, whichever directory it has.
//	I38 Every other voter stays a member, as a voter or a learner. After the faults end it
//	    has its vote, and every broker reports its true role.
//	I39 Of two processes with one broker ID, only one that the controller has registered
//	    becomes a member.
//	I40 After the faults end, each partition is led by its desired leader, if the seed
//	    enables leader balancing.
//
// Conditional requests:
//
//	I41 A conditional batch is committed only at its expected offset.
//	I42 The outcome of a conditional append agrees with the committed records. A retry is
//	    recognized while the leader holds the original. A failed wait leaves the outcome
//	    unknown only if the batch was appended.
//	I43 A reassignment that removes in-sync replicas is admitted only if MinISR of those that
//	    stay are running, or all of them. It is not refused if that many have responded.
//	I44 A tick before the deadline that the controller has announced changes nothing.
//
// Power failures after which one machine stays off, with the test flag -blackouts (blackout.go). Some
// follow a failover that has left a replica with an uncommitted record of a higher epoch:
//
//	I45 The controller gives up on an absent or damaged replica only in a Synced topic, and only if
//	    two others have survived. Such an election loses no committed record.
//
// Joins (check_join.go):
//
//	I47 The cluster relies on no fact before it is durable. A follower joins the ISR only after it
//	    has cleared Behind in its label. A broker is unfenced only once its list of replicas is
//	    complete, unless its disk has refused a write.
//	I48 A follower clears Behind only once it holds all that was committed when it began to follow
//	    the current leader, and has flushed that unless the topic is Unsynced.
//
// Addresses and identities, by the rules of package identity (check_identity.go):
//
//	I49 A request is handled only by the cluster and the process for which it was meant. The
//	    quorum may also get messages for others, which it must reject itself.
//	I50 A fetch, an ISR change or a discard request is handled only if it comes from the
//	    incarnation that the receiver's metadata has registered.
//	I51 A voter that is in contact with the controller handles no quorum message from a copy of
//	    a directory whose original is registered and unfenced.
//	I52 A copy sends nothing but invitations to the original's addresses, and hands none of them
//	    to its clients. It fences the original's brokers before it unfences its own.
//	I53 A broker of the original calls the copy only if it was invited while it had long been
//	    without a leader, or as a voter with an empty disk. A copy stops inviting a broker that
//	    keeps declining.
//
// Half-broken links, with the test flag -links (check_links.go):
//
//	I54 If a majority of the voters and MinISR replicas, one of them in the ISR, can all reach each
//	    other, the partition commits again within 20 probe timeouts. It then goes on for 5 without a
//	    long pause, and without the election of a leader that too few replicas can reach. One
//	    controller serves all partitions, so while it can reach a majority of the voters, only the
//	    replicas that can reach it count.
//	I55 Rule C31 replaces a leader only if too few replicas can reach it, and enough can reach its
//	    successor, or by rule N7. That and C32 affect only a broker with a broken link. A link's state counts
//	    for 3 probe timeouts after its end. Slow disks, slow links and idleness thus move no leader.
//
// Full disks, in every run, and with all classes of batches with the test flag -fulldisks (check_admission.go):
//
//	I56 A leader that knows that it is short of space admits a batch exactly if that leaves the free
//	    space which package diskadmission promises for its class.
//
// I25 says that a consumer's input counts once in a transaction's output. It needs groups, so tests
// with whole brokers check it. The simulation in package group uses I26 to I29.
//
// A [Violation] may also have one of these rules:
//
//	R       A state machine failed its own invariant check; see package replica.
//	mirror  The bounds of a log differ from the checker's model of it.
//	disk    A broker went offline without an injected cause, or a disk fault could not be
//	        injected.
//	setup   One of the initial topics could not be created.
//
// # Lossy elections
//
// Two kinds of election are allowed to lose committed records.
//
// An unclean election chooses a replica that may be incomplete. An operator must have requested it
// while no complete replica was able to lead. Records that only other replicas held then stop
// counting as committed, although a replica may keep them until the new leader has compared their
// logs. In a compacted topic, an older record of a key may be missing too, if compaction removed it
// in favour of a newer record that the election abandoned. Whatever the elected replica holds when
// it starts to lead must then reach all replicas. An unclean election excuses no other violation.
//
// A balanced election is the controller's own recovery when both the ISR and the ELR are empty. If
// the topic is not Synced, it may abandon records that a power failure removed from all replicas.
// The controller must have queried every replica that was last known to be complete, and none of
// them may hold more committed records than the winner.
//
// # Transactions
//
// With [Options.Transactions], the leader of the offsets topic runs the coordinators of package txn
// (transaction_coordinator.go), and leaders ask them before a batch opens a transaction
// (transaction_leader.go). Clients of both versions of Kafka's protocol commit, abort, time out, die
// and compete for their IDs (transaction_client.go). Some of their messages arrive late, and more
// faults depose a leader or stop a follower in the middle of a transaction (faults_transactions.go).
// Once such a cluster has recovered, one more outage checks I46 (transaction_outage.go).
//
// A lossy election excuses I21 and the rule on orphans for its partition, and in a compacted topic
// also I22 and I33. In the offsets topic it excuses I21 and I24 everywhere, because verdicts are lost
// and identities repeat. A version 1 client that keeps its epoch while a request of an earlier
// transaction may still arrive is exempt from I21 (KAFKA-17754).
//
// # Conditional requests
//
// With the test flag -conditional, three writers compete for the ends of the partitions, and repeat
// some requests that have succeeded (client_conditional.go, produce_if.go). A reassignment first
// probes the replicas that it keeps (confirm_replicas.go), and one more fault kills such a replica
// just before the request. After a lossy election, the outcomes of appends to that partition are no
// longer compared with its history.
//
// # Address faults
//
// Every call goes to the address that its caller has (addresses.go), and passes the checks of
// package identity (admission.go). With the test flag -addresses, stale names lead calls to wrong
// processes, and each seed has one of three scenarios (faults_address.go, second_cluster.go):
//
//   - The voters move to new addresses, and the other brokers stay put.
//   - An unrelated cluster starts, whose brokers have the same IDs and names.
//   - A copy of one broker, of a majority, of the voters or of all brokers starts from a snapshot of
//     the disks. Its Voters may omit the voters that have not started. Either cluster may be of an
//     earlier release, without stamps. The rest of the copy starts when the faults end.
//
// A second cluster has its own clients and checker, and must keep all invariants. Some requests are
// known to be admitted by the wrong cluster. The type gap lists those cases, which the simulator
// counts and drops.
//
// # Link faults
//
// The large seeds run the monitor of package connectivity (links.go). With the test flag -links all
// seeds do, and links between brokers break in up to three episodes (faults_links.go). Calls fail in one
// direction while the responses to the opposite calls pass, or messages above a size are lost
// (network_links.go). Two brokers can reach each other if neither fault affects their link.
//
// The last episode outlasts all other faults. A producer then checks I54 with batches that exceed every
// limit, and with the oldest metadata of any broker that has a lease. Some seeds have no other faults, and
// some have only slowness. I55 is checked in those, because other faults also make probes fail.
//
// # Faults
//
// Each seed enables a random subset of the fault kinds in faults.go and operator.go.
//
// Processes crash, pause, shut down and lose power, and their clocks jump. Disks become slow, hang,
// fill up and fail to sync. In some clusters, brokers keep their data only in memory, or lose
// replicas whenever their process is killed.
//
// The network drops, delays, duplicates and reorders messages, and isolates brokers. Connections
// also stall, so a message may arrive after its sender has died, restarted with an empty disk and
// sent newer messages (network_stall.go). Some brokers always receive the quorum's entries late.
//
// Stored data is destroyed by flipping a bit, deleting a replica's directory or replacing a disk
// (faults_disk.go). This affects one broker at a time, and only while other brokers hold all
// committed records. A read or a scrub must detect the damage, and the replica must be rebuilt
// (rebuild.go). The checker remembers the replica's previous contents, because an acknowledgement
// may still depend on them.
//
// A voter whose disk is replaced gets its vote back, and may lose the new disk at any step of that.
// An operator removes and adds one broker's vote, and a second process may run with a broker's ID
// (faults_voters.go). A majority of the voters always keeps its disks.
//
// A broker may be rolled back (faults_rollback.go). No other broker may stop with
// [replica.ErrOldDirectory].
//
// Operators reassign partitions, cancel reassignments and move leadership. They add partitions,
// delete topics and recreate them under the same name, change MinISR, delete records and request
// unclean elections. One fault provokes such an election by leaving a partition with a single
// reachable replica that lacks the newest records.
//
// Tombstones expire quickly, so a replica of a compacted topic has to be rebuilt after even a brief
// outage. Such replicas are compared by their surviving records (check_compaction.go).
//
// A fault is injected either at a random time or at a trigger, which is a point in the middle of a
// protocol step. Examples are a follower about to join the ISR and a log about to be truncated. A
// seed may prefer one trigger, so that several faults coincide there.
//
// # When a seed fails
//
// The test reports the end of the trace and the faults that the failure depends on. [Shrink] finds
// those by rerunning the seed with some faults skipped. It also prints a command that shows every
// event. Keep all its flags, because each of them changes the run:
//
//	SAMSA_FIRST_SEED=47 go test -C replica/internal/replicatest -run SimulatedCluster -story -events=5000 -journal -links
//
// Any change to the simulator can change what a seed does, so every bug that it finds also gets a
// dedicated test next to the fix.
//
// # Injected bugs
//
// TestMistakesAreDetected tests the simulator itself. For each of a list of known bugs, it runs seeds
// until one violates an invariant:
//
//	go test ./replica/internal/replicatest -run Mistakes -mistakes
//
// The bugs are applied as a build overlay, so the production source contains no hooks for them.
//
// # Kinds of seeds
//
// Every fifth seed also runs with transactions of both protocol versions. One tenth of the seeds each has the following,
// and a test flag runs every seed that way, as -transactions does:
//
//	-conditional  rival conditional writers, and reassignments that first probe the remaining replicas
//	-blackouts    power failures after which one machine stays off, and a second failure at each step of the recovery
//	-addresses    stale names, with a move of the voters, an unrelated cluster, or a running copy
//	-links        one-way faults, and links that lose large messages
//	-fulldisks    the topics of handlers and schedulers on nearly full disks
package replicatest
