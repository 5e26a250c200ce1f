// Package kafka lets unmodified Apache Kafka clients and tools use a Samsa cluster.
//
//	l, err := kafka.Listen(kafka.Config{
//		Client:    broker.Client(),
//		Listener:  listener,              // for example from net.Listen("tcp", ":9092")
//		Advertise: "orders.example:9092", // the address that clients dial
//		TLS:       tlsConfig,
//	})
//	defer l.Close()
//
// A [Listener] is itself a client of the cluster. It translates Kafka protocol requests into Samsa
// calls and routes them to partition leaders and group coordinators. A client therefore reaches
// every partition through any one listener, and sees a leader failover only as a delay.
//
// The listener serves share groups (KIP-932), which docs/kafka/share-groups.md describes.
//
// Kafka consumers and Samsa consumers can share a group. Transactions work in both versions of
// Kafka's protocol, and so does Kafka Streams with exactly_once_v2.
//
// See docs/kafka/clients.md for the tested clients and their settings.
//
// # Topic configs
//
// A topic accepts all topic configs of Kafka 4.4. These set a field of [samsa.TopicConfig], whose
// default and range apply:
//
//	cleanup.policy                   Compact (compact), CompactAndDelete (compact,delete)
//	retention.ms                     Retention
//	retention.bytes                  RetentionBytes
//	segment.bytes                    SegmentBytes; a value above 1 GiB acts as 1 GiB
//	segment.ms                       SegmentAge
//	min.compaction.lag.ms            MinCompactionLag
//	max.compaction.lag.ms            MaxCompactionLag
//	delete.retention.ms              TombstoneRetention
//	min.insync.replicas              MinISR; a value above the replication factor means all replicas
//	max.message.bytes                MaxBatchBytes
//	message.timestamp.type           LogAppendTime
//	message.timestamp.before.max.ms  MaxTimestampAge
//	message.timestamp.after.max.ms   MaxTimestampAhead
//	samsa.key.hash                   KeyHash: murmur2 or xxhash64; fixed at creation
//	samsa.durability                 Durability: synced, replicated or unsynced; fixed at creation
//
// Where Kafka allows a limit of 0, it acts as 1 ms or 1 byte. An empty cleanup.policy keeps all records.
// remote.storage.enable and unclean.leader.election.enable may only be false. Kafka's other configs are
// validated and stored, but have no effect: batches keep their producer's compression, samsa.durability
// decides when they are synced, and there is no tiered storage. An unknown name gets INVALID_CONFIG.
//
// A change reaches the leaders shortly after the response. Once compaction is off, retention applies to
// the existing records. After max.message.bytes is lowered, larger batches in the log stay readable, and
// those in flight fail. min.insync.replicas cannot be raised above the number of in-sync replicas.
//
// A value from Samsa's API counts as set on the topic unless it is the default, so MirrorMaker copies it.
// Kafka would reject the samsa.* names and a segment.bytes below 1 MiB. They are therefore described as
// read-only, which MirrorMaker skips.
//
// # Producers
//
// Unlike Kafka, the listener appends a connection's next Produce requests while an earlier one awaits its
// fsync or its replicas, so several requests in flight share one fsync. Batches and responses keep their
// order. This applies to the partitions that the listener's own broker leads. Other batches are forwarded
// one request at a time, where Kafka responds with NOT_LEADER_OR_FOLLOWER. Record formats from before
// Kafka 0.11 are rejected.
//
// A partition forgets an idempotent producer after a day without a batch, or once too many others have
// written. The producer then continues at any sequence number, as it does after its topic was recreated
// or restored. So that a batch cannot overtake a lost one, an unknown producer must still begin at 0:
//
//   - for one to two hours after its start, unless it is older than the partition, the partition has
//     recently lost track of producers, or the metadata has changed 56 times since;
//   - in the first transaction of a transactional ID, and in each one with transaction.version 2;
//   - for a minute after an earlier batch has failed at the same listener. That batch may be retried.
//
// A producer whose latest batches were lost in an unclean election gets OUT_OF_ORDER_SEQUENCE_NUMBER until
// it restarts or is forgotten. That also happens after a restore with less than the default gap, if the
// leader restarts or changes before the producer's next batch.
//
// # Fetches
//
//   - A fetch waits for records for at most 500 ms. It ignores fetch.min.bytes while a partition has more
//     records than fit into the response. A fetch without a session that spans several leaders can also
//     return early, because no leader knows the total.
//   - A fetch never returns an empty batch, on which some clients stall. If a partition ends with compacted
//     offsets, a transaction marker advances the client to the end. kafka-go's Reader gets no markers.
//   - A session reports each new end before the records, even if the partition's own records must wait. It
//     does not report a partition just because its log start has moved, so that idle partitions cost nothing.
//   - LastFetchedEpoch is ignored, because the listener would have to search the leader's records for the end
//     of that epoch. Clients detect truncation with OffsetForLeaderEpoch.
//
// # Groups
//
// In a group of classic clients, a client assigns the partitions. The coordinator does so while the group
// also has Samsa or KIP-848 consumers, or its clients have no assignor in common. The most common choice
// then wins: range and roundrobin keep their meaning, and sticky, cooperative-sticky and the assignor of
// kafkajs select uniform. group.remote.assignor can also name one of samsa.Config.Assignors. Most clients
// default to range, which co-locates equal keys of several topics, but moves more partitions and spreads
// small topics unevenly. Unless you join topics, choose cooperative-sticky.
//
//   - A group with a custom client-side assignor, as in Streams and Connect, refuses Samsa consumers with
//     [samsa.ErrUnsupported], and KIP-848 clients with GROUP_ID_NOT_FOUND.
//   - An empty classic group waits 250 ms for further members, or 500 ms with a custom assignor. Kafka's
//     default is 3 s.
//   - Several KIP-848 clients with a pattern get a new topic after about 3 s, so that each starts with its
//     own share. A pattern matches an internal topic only if it spells out the name.
//   - A client is rejected while a running Samsa consumer has its group.instance.id as InstanceID.
//   - If a partition has reached neither the offset nor the leader epoch of a member's commit, the commit
//     is taken to be for a deleted topic of that name, and leaves the group without an offset. Kafka stores
//     it, so that the group may skip records of the new topic.
//   - Kafka clients read a negative commit back, such as the -2 of kafkajs, down to -2,147,483,647 and
//     without a leader epoch. Samsa's consumers and backups see a reset to the oldest record.
//   - __consumer_offsets shows the commits of existing topics in Kafka's format, but no group membership.
//
// # Transactions
//
// A client can continue its transaction at any listener. A commit returns once it is final, and readers
// see its records shortly afterwards.
//
// With transaction.version 2 (KIP-890), each transaction has its own producer epoch. Java 3, sarama,
// librdkafka, kafkajs and kafka-python use the earlier protocol. There, a request that arrives after the
// client has given up on it can end the next transaction, or add records to it. No broker can detect that
// (KAFKA-17754), so the listener never repeats such a client's EndTxn. kafka-go only reads transactions.
//
// Offsets in a transaction are checked against the sender's generation or member epoch (KIP-447). kafkajs
// names no member, so give it one transactional ID per input partition. While an offset is pending,
// OffsetFetch with RequireStable gets UNSTABLE_OFFSET_COMMIT. Unlike in Kafka, another transaction that
// commits the same offset waits until the first has ended.
//
// # ACLs
//
// While ACLs are enforced, a request needs the same ones as with Kafka's StandardAuthorizer. The principal
// is "User:" followed by the SASL user, the name in the certificate (see [Config.TLS]) or ANONYMOUS. Kafka
// would use a certificate's distinguished name. Kafka's protocol cannot turn enforcement on or add a super
// user. While enforcement is off, any client with [samsa.OpOperate] can change the ACLs.
//
//   - Listings and patterns omit the resources that the client may not describe. Describe on the cluster
//     lists all groups, and is needed to list the transactional IDs that Samsa's clients generate.
//   - Writing to a topic of jobs also needs the permission to write to the topic that they are delivered to.
//   - A denial names the missing ACL in the log, and in the error message if the response has one.
//   - A listener that cannot read the ACLs closes its connections. Until a restarted broker has reached its
//     cluster, its listener serves only metadata, even if ACLs were never used.
//
// # Tools
//
// Broker IDs start at 1, and kafka-log-dirs.sh shows each broker as one directory. kafka-dump-log.sh reads
// Samsa's segments. While a broker runs, and after a crash, the active segment ends in preallocated zeros,
// so the tool prints all records followed by "Found record size 0".
//
// # Limits
//
// docs/reference/limits.md has the limits that applications notice. These shrink with the available memory:
//
//	                                      256 MiB or less  2 GiB or more
//	all but fetched records in flight     32 MiB           256 MiB
//	decompression                         12 MiB           96 MiB
//	records in a fetch response           2 MiB            16 MiB
//	records in all fetch responses        16 MiB           64 MiB per GiB, up to 1 GiB
//	partitions in all fetch sessions      25,000           200,000
//
// A request waits up to 30 s for memory. The other limits are fixed:
//
//   - A Produce request has up to 100,000 topics and partitions, and its response names up to 10,000 invalid records.
//   - A connection has up to 256 pending Produce requests, or one while over half of the listener's memory is in use.
//   - There are up to 1,000 fetch sessions. A further client evicts an idle or smaller session that is over 2 minutes
//     old, or else sends full requests.
//   - DescribeProducers lists up to 100,000 producers, those with an open transaction first.
//   - DeleteAcls matches up to 10,000 ACLs.
//   - A classic group has up to 32 MiB of protocol metadata, counting 2 KiB per member.
//
// # Differences from Kafka
//
// A differential test sends the same requests to Kafka 4.4 and to Samsa, at the lowest and highest version of every API,
// and compares the responses. It allows only these differences, each of which is followed by its reason:
//
//   - There are no quotas, SCRAM user management, streams groups or KRaft administration. They are out of scope.
//     Passwords belong to the program that runs the listener.
//   - An ACL or ACL filter with an undefined value gets INVALID_REQUEST, which names the field. Kafka closes the
//     connection, responds with UNKNOWN_SERVER_ERROR, or finds no ACL.
//   - DescribeLogDirs and ListPartitionReassignments omit the topics that the client may not describe. Kafka reveals them
//     to a client that may describe the cluster.
//   - Requests have all versions of Kafka 4.0, but not all later ones. The listener describes itself as 4.0. Clients
//     negotiate versions, unless they are configured with a release.
//   - Some input that Kafka rejects is accepted, such as session timeouts from 1 s, null config values, a_b beside a.b, a
//     name given twice, and consumers without a common assignor. AlterConfigs keeps cleanup.policy, max.message.bytes and
//     segment.bytes if it omits them, and an error with acks=0 leaves the connection open. None of it endangers data,
//     whereas resetting those configs could. Tests need short timeouts.
//   - The default replication factor is 3, or the number of brokers if that is lower. Kafka's is 1. A topic should
//     survive the loss of a broker unless its creator decides otherwise.
//   - An automatically created topic appears in the first Metadata response, unless it was deleted within the last
//     minute. Kafka first reports it as unknown, which costs every client a retry.
//   - Topic names must differ by more than case. They name directories, and the file systems of macOS and Windows ignore
//     case.
//   - Topics have two more configs, and other defaults for segment.bytes, segment.ms, max.compaction.lag.ms,
//     max.message.bytes and min.insync.replicas. The defaults are those of Samsa's own API, which bound disk use and data
//     loss without an operator.
//   - Automatic unclean elections, a max.message.bytes outside 256 bytes to 64 MiB, and a max.decompressed.message.bytes
//     below 64 MiB are rejected. The topic would not behave as configured.
//   - Brokers and groups have only a few configs, which are read-only except for those of share groups. The program that
//     runs a broker configures it.
//   - The first batch of a new idempotent producer must have sequence 0. Kafka accepts any, and so loses a batch that the
//     next one has overtaken (KAFKA-15591). Clients with several batches in flight resend both.
//   - A batch that cannot be decompressed gets a specific error, and a duplicate gets an append time only with
//     LogAppendTime. Errors name their cause, and a retry gets the same result as the first attempt. With Kafka, clients
//     report wrong timestamps for a duplicate.
//   - Fetch returns each partition's first batch even if it exceeds max.partition.fetch.bytes, within fetch.max.bytes.
//     Kafka does that for one partition per fetch. Here several leaders serve one fetch, and each has already read and
//     sent its batches.
//   - ListOffsets for the greatest timestamp ignores deleted records. Kafka can return an offset below the start of the
//     log, which no consumer can read.
//   - OffsetForLeaderEpoch treats an epoch above the leader's as the leader's. A consumer whose offset was committed with
//     another cluster's epoch keeps its position.
//   - With read_committed, Fetch omits aborted records and markers, and ListOffsets searches only the records that Fetch
//     returns. The leader filters, as Samsa's own clients require, so the list of aborted transactions is always empty.
//     Applications get the same records as from Kafka.
//   - A marker has the epoch of its transaction's batches, and a serial number in place of a coordinator epoch.
//     InitProducerId raises the epoch only once if it aborts a transaction, and an owner that recovers keeps the state of
//     its last one. Serials keep a late batch out of the log. Clients use only a marker's type and producer ID, and take
//     the epoch that they are given.
//   - By default, a transaction's timeout may be an hour. Kafka's limit is 15 minutes. Flink's exactly-once sink works
//     with its defaults.
//   - After a transaction has timed out, an abort always succeeds, and a commit always gets PRODUCER_FENCED. The owner
//     may continue: a client that renews its epoch recovers, and any other is fenced at its next request. Kafka's
//     INVALID_TXN_STATE for a commit stops Kafka Streams.
//   - kafka-transactions.sh abort aborts the whole transaction, and fails if that has committed. Kafka writes a marker to
//     one partition, and the transaction can still commit in the others.
//   - With the consumer protocol, a new member gets its share at once from a static member that is away. Samsa's own
//     consumers share these groups, and hand their partitions over in this way. Kafka leaves them unread until the member
//     returns or expires.
//   - A group ID has 1 to 249 bytes. Samsa's own clients and permissions share the groups, and to them an empty ID means
//     no group. Kafka accepts an empty ID only for offsets, and has deprecated it.
//   - DescribeGroups also describes groups of the consumer protocol. A static member of such a group has no host while it
//     is away. Kafka reports them as dead, which would hide Samsa's own consumers from older tools. The host is not
//     stored.
//   - A consumer group without members and offsets is not listed, and deleting its last offset deletes it. Samsa's own
//     API sees the same groups. Kafka removes such a group too, at a check that runs every 10 minutes.
//   - Committing -1 without metadata deletes the commit, so a list of all offsets omits the partition. A client can
//     delete a commit this way. The partition still reads as -1.
//
// # Share groups
//
// The differential test allows these differences:
//
//   - share.auto.offset.reset defaults to earliest. With Kafka's latest, a new group skips the jobs that wait for its
//     first worker.
//   - share.isolation.level defaults to read_committed. With Kafka's read_uncommitted, workers run the jobs of aborted
//     transactions.
//   - Every member is assigned all partitions of its topics. So its epoch does not change with other members, and there
//     are no configs for an assignor. No record waits for a slow or dead member, and nothing is rebalanced.
//   - Failed records always go to GROUP.dead, with their contents. The configs errors.deadletterqueue.* are rejected, and
//     share.version is 1. By default, Kafka drops such records. The page and samsa dead find dead letters by that name.
//   - A lock may last from 1 s to an hour. Kafka allows 15 to 60 s unless its brokers are configured otherwise. Tests
//     need shorter locks, and slow jobs longer ones.
//   - share.partition.max.record.locks counts only unfinished records, and record_limit never exceeds it. Kafka counts
//     all offsets from the oldest unfinished one, so one slow record stops its partition.
//   - Transaction markers are not acquired, and ranges do not depend on how their records were acquired before. Workers
//     get the same records. A marker needs no acknowledgement, and cannot become a dead letter.
//   - A partition is listed among the offsets from its first fetch on, with its current start offset, and its lag is
//     never negative. The start is stored at once, so that a failover cannot move it. Kafka reports -1 until the first
//     acknowledgement, and then trails by one.
//   - With by_duration, a group starts at the end of a partition that has no such recent record. Kafka fails the fetch.
//   - A fetch of a topic without subscribers, or with an unknown mode, gets a specific error. A denied reset does not
//     return the topic's ID. Kafka responds with UNKNOWN_SERVER_ERROR, and reveals that the topic exists.
//
// It does not cover these:
//
//   - All records of a group pass through its coordinator, and there is no __share_group_state. Progress is an ordinary
//     commit, and one write stores the acknowledgements of all partitions.
//   - A partition has at most 3,900 unfinished records, and fewer if they are far apart, because their states must fit
//     into one commit. A larger batch is split.
//   - A topic that is younger than the group is read from its start, whatever share.auto.offset.reset says, so a worker
//     that has joined before its topic exists skips nothing. That includes a later subscription, and one after its
//     offsets were deleted.
//   - A name has up to 244 of a-z A-Z 0-9 . _ -, because it names the dead-letter topic. Any other gets INVALID_GROUP_ID.
//   - A fetch waits for at most 500 ms, and ignores fetch.min.bytes. Its response confirms acknowledgements, and locks
//     would run while it waits for more.
//   - While locks are scarce, the fetch of a worker that holds some returns early. A client that fetches ahead, such as
//     franz-go, cannot acknowledge until then, so all workers would wait for each other.
//   - With record_limit, a fetch returns early while another partition has a backlog. Java's client asks one broker at a
//     time, and would wait at each idle one.
//   - After each lock timeout, a fetch takes only a quarter as many of those records. A batch that takes longer than its
//     lock would time out at each delivery.
//   - A member that times out, or fetches a partition in a new session on another connection, loses its locks at once. It
//     would no longer acknowledge those records.
//   - There is no limit of 200 members. The limits on memory apply instead, and unfinished records count toward
//     MaxOffsets. At that limit, each partition continues with 16 records at a time.
//   - __consumer_offsets is never assigned, and a subscription to the group's own dead letters is refused. Each
//     acknowledgement would cause another record.
//
// The coordinator creates the topic GROUP.dead. It takes over one that has never had a record, makes that compacted,
// raises its batch limit, and uses partition 0. For a record above 31 MiB, it stores only the position.
//
// samsa group show gives the assignor as "share group". A topic is not stalled while one of its workers holds a lock. The
// settings of a group outlast its deletion, until they expire like an idle group. Backups have them once the group has
// fetched. For a new name, kafka-share-groups.sh creates a share group with a reset, but samsa group reset creates a
// consumer group. While workers run, samsa group delete-offsets removes the position in a topic to which none subscribes.
package kafka
