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
// See docs/kafka/clients.md for the tested clients, their settings, and the differences from Kafka.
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
package kafka
