package differential

// differences lists where the listener deliberately differs from Kafka. The documentation of package kafka shows the list.
//
// An entry needs a reason in the design or in a promise to users, and a comment with the evidence, from
// the clients' source, that they cope.
//
// The docs also list differences that no scenario shows, in docs/kafka/clients.md and in package kafka. Their evidence:
//
//   - LastFetchedEpoch: Java does not set it, and librdkafka, franz-go and sarama send -1. kafka-python
//     (fetcher.py) starts the same validation after FENCED_LEADER_EPOCH as after a diverging epoch.
//   - The log start in a session: Java uses it only for the lead metric (SubscriptionState), franz-go passes it
//     on (source.go), and kafka-python ignores it. librdkafka, sarama and kafkajs open no session.
//   - fetch.min.bytes: Java, librdkafka and franz-go only send it. Kafka also returns less after the wait.
//   - A marker in place of empty batches: Java (CompletedFetch), librdkafka (rdkafka_msgset_reader.c), franz-go
//     (source.go), sarama (consumer.go), kafkajs (batch.js) and both Python fetchers skip control records.
//     kafka-go's Reader does not check for them, and gets none.
//   - Assignment by the coordinator: Java (AbstractCoordinator), franz-go, sarama, kafka-go and kafkajs assign only
//     as the leader. Java and the Python clients require a protocol that they have offered, and get their first.
//   - A discarded or negative commit: Java (ConsumerCoordinator) and kafkajs (isInvalidOffset.js) reset their
//     position for any negative offset, and use no leader epoch with it.
//   - Forwarding: NOT_LEADER_OR_FOLLOWER only makes a client look for the leader (Java's FetchCollector).
//   - __consumer_offsets: librdkafka, kafkajs and the Python clients never read it by themselves.
//   - Automatic creation and the initial rebalance delay: Kafka can be configured in the same way.
var differences = []difference{
	// The cluster and its topics.
	{
		behavior: "There are no quotas, SCRAM user management, streams groups or KRaft administration",
		reason:   "They are out of scope. Passwords belong to the program that runs the listener",
		mismatches: []string{
			`ApiVersions * "all requests" .ApiKeys[*]: Kafka present, Samsa absent`,
			`ApiVersions * "all requests" .*Features*`,
			`AlterClientQuotas v1 "set a quota" .Entries[0].ErrorCode: Kafka default, Samsa INVALID_REQUEST`,
			`AlterUserSCRAMCredentials v0 "set a password" .Results[user].ErrorCode: Kafka default, Samsa INVALID_REQUEST`,
			`DescribeUserSCRAMCredentials v0 "on a listener with logins" .ErrorCode: Kafka default, Samsa INVALID_REQUEST`,
			`DescribeUserSCRAMCredentials v0 "on a listener with logins" .Results[missing]: Kafka present, Samsa absent`,
		},
	},
	{
		behavior: "An ACL or ACL filter with an undefined value gets `INVALID_REQUEST`, which names the field",
		reason:   "Kafka closes the connection, responds with `UNKNOWN_SERVER_ERROR`, or finds no ACL",
		mismatches: []string{
			`*ACLs v3 "unset: *" .Outcome: Kafka "connection closed", Samsa default`,
			`*ACLs v3 "unset: *" .Results[0]: Kafka absent, Samsa present`,
			`DescribeACLs v3 "un*: *" .ErrorCode: Kafka default, Samsa INVALID_REQUEST`,
			`CreateACLs v3 "only for filters: *" .Results[0].ErrorCode: Kafka UNKNOWN_SERVER_ERROR, Samsa INVALID_REQUEST`,
		},
	},
	{
		behavior: "DescribeLogDirs and ListPartitionReassignments omit the topics that the client may not describe",
		reason:   "Kafka reveals them to a client that may describe the cluster",
		mismatches: []string{
			`DescribeLogDirs v4 "under ACLs" .Dirs[0].Topics[hidden]: Kafka present, Samsa absent`,
		},
	},
	{
		// kafka-python with api_version does not negotiate, which TestListenerServesAllVersionsOfItsRelease covers.
		behavior:   "Requests have all versions of Kafka 4.0, but not all later ones",
		reason:     "The listener describes itself as 4.0. Clients negotiate versions, unless they are configured with a release",
		mismatches: []string{`ApiVersions * .ApiKeys[*].MaxVersion: *`},
	},
	{
		// Kafka's errors here report a caller's mistake, with two exceptions. A closed connection after acks=0, and a
		// fenced epoch in ListOffsets, send a client to the new leader, which every listener reaches by itself.
		behavior: "Some input that Kafka rejects is accepted, such as session timeouts from 1 s, null config values, `a_b` beside `a.b`, a name given twice, " +
			"and consumers without a common assignor. AlterConfigs keeps `cleanup.policy`, `max.message.bytes` and `segment.bytes` if it omits them, " +
			"and an error with `acks=0` leaves the connection open",
		reason: "None of it endangers data, whereas resetting those configs could. Tests need short timeouts",
		mismatches: []string{
			`ApiVersions * .ApiKeys[DescribeLogDirs].MinVersion: Kafka 1, Samsa default`,
			`DescribeLogDirs v0 "a version that Kafka 4 has dropped" *`,
			`CreatePartitions v3 "an empty assignment" .Topics[a].ErrorCode: Kafka INVALID_REPLICA_ASSIGNMENT, Samsa default`,
			`* "input of earlier releases: *" .*.ErrorCode: Kafka INVALID_*, Samsa default`,
			`DescribeConfigs * "input of earlier releases: *" .*.Configs[num.partitions]: Kafka absent, Samsa present`,
			`DeleteTopics v6 "input of earlier releases: a repeated ID" .Topics[*g]: *`,
			`DescribeTopicPartitions v0 "a negative cursor" *`,
			`DescribeTopicPartitions v0 "a cursor in another topic" *`,
			`Note "three omitted names stay" *, Samsa "[cleanup.policy=compact max.message.bytes=2000000 retention.ms=5 segment.bytes=2000000]"`,
			`CreateTopics v7 "other values" .Topics[other].Configs[*].Value: *`,
			`Produce * "tolerated: *" *, Samsa default`,
			`InitProducerID v4 "an * without an *" *`,
			`ListOffsets * "a partition twice" *`,
			`ListOffsets v11 "the client knows epoch *" *`,
			`ListOffsets v11 "the next request on that connection" *`,
			`JoinGroup v3 "e: no common built-in assignor" *`,
			`JoinGroup * "a: a session timeout below 6 s" *`,
			`SyncGroup * "names no protocol" *`,
			`ConsumerGroupHeartbeat * "*: an incomplete join, *`,
		},
	},
	{
		// Clients get the replicas from Metadata, as from a Kafka with default.replication.factor=3.
		behavior:   "The default replication factor is 3, or the number of brokers if that is lower. Kafka's is 1",
		reason:     "A topic should survive the loss of a broker unless its creator decides otherwise",
		mismatches: []string{`Metadata * "*default replication factor" *: Kafka [broker], Samsa [broker,broker,broker]`},
	},
	{
		// Kafka gives the same response if another client has just created the topic.
		behavior:   "An automatically created topic appears in the first Metadata response, unless it was deleted within the last minute",
		reason:     "Kafka first reports it as unknown, which costs every client a retry",
		mismatches: []string{`Metadata * "first use of a topic" .Topics[*`},
	},
	{
		// Kafka gives the same permanent error for a_b beside a.b.
		behavior:   "Topic names must differ by more than case",
		reason:     "They name directories, and the file systems of macOS and Windows ignore case",
		mismatches: []string{`CreateTopics v4 "names that differ by case" .Topics[Orders].ErrorCode: Kafka default, Samsa INVALID_TOPIC_EXCEPTION`},
	},

	// Topic configs.
	{
		// Kafka can be configured with these values. No producer or consumer sends DescribeConfigs, and Streams reads
		// configs by name (InternalTopicManager). The default batch limits are 1 MiB in Java, sarama, kafka-go and the
		// Python clients, and lower in franz-go and librdkafka.
		behavior: "Topics have two more configs, and other defaults for `segment.bytes`, `segment.ms`, `max.compaction.lag.ms`, `max.message.bytes` and `min.insync.replicas`",
		reason:   "The defaults are those of Samsa's own API, which bound disk use and data loss without an operator",
		mismatches: []string{
			`* .*.Configs[samsa.*]: Kafka absent, Samsa present`,
			`* .*.Configs[segment.bytes]*.Value: Kafka 1073741824, Samsa 67108864`,
			`* .*.Configs[segment.ms].Value: Kafka 604800000, Samsa 9223372036854775807`,
			`* .*.Configs[max.compaction.lag.ms]*.Value: Kafka 9223372036854775807, Samsa *`,
			`* .*.Configs[max.message.bytes]*.Value: Kafka 1048588, Samsa 1048576`,
			`DescribeConfigs * .*.Configs[min.insync.replicas]*.Source: Kafka DYNAMIC_DEFAULT_BROKER_CONFIG, Samsa DEFAULT_CONFIG`,
			`DescribeConfigs * .*.Configs[min.insync.replicas].ConfigSynonyms[*]: Kafka present, Samsa absent`,
			`CreateTopics * .*.Configs[min.insync.replicas].Source: Kafka 3, Samsa 5`,
		},
	},
	{
		// Only an application's admin call sets these. It gets Kafka's permanent error for a value out of range.
		behavior:   "Automatic unclean elections, a `max.message.bytes` outside 256 bytes to 64 MiB, and a `max.decompressed.message.bytes` below 64 MiB are rejected",
		reason:     "The topic would not behave as configured",
		mismatches: []string{`IncrementalAlterConfigs v1 "unsupported: *" .Resources[a].ErrorCode: Kafka default, Samsa INVALID_CONFIG`},
	},
	{
		// In all eight clients, only admin calls send DescribeConfigs. Streams' InternalTopicManager reads only the
		// configs of topics.
		behavior: "Brokers and groups have only a few configs, which are read-only except for those of share groups",
		reason:   "The program that runs a broker configures it",
		mismatches: []string{
			`DescribeConfigs * "a broker" .*.ReadOnly: Kafka default, Samsa true`,
			`DescribeConfigs v4 "a broker's other configs" *: Kafka present, Samsa absent`,
			`DescribeConfigs v4 "a group" .*.ReadOnly: Kafka default, Samsa true`,
			`DescribeConfigs v4 "a group" .*.Value: Kafka 45000, Samsa 30000`,
			`IncrementalAlterConfigs v1 "not a topic: set consumer.*" .*.ErrorCode: Kafka default, Samsa INVALID_CONFIG`,
			`IncrementalAlterConfigs v1 "not a topic: *" .*.ErrorCode: Kafka default, Samsa INVALID_REQUEST`,
		},
	},

	// Records.
	{
		behavior:   "The first batch of a new idempotent producer must have sequence 0",
		reason:     "Kafka accepts any, and so loses a batch that the next one has overtaken (KAFKA-15591). Clients with several batches in flight resend both",
		mismatches: []string{`Produce * "a new producer that skips sequence 0" *`},
	},
	{
		// Like Kafka's code, both are permanent in Java, franz-go, kafkajs and kafka-python. Without an append time, as
		// after a first attempt, a record keeps its own timestamp (Java's FutureRecordMetadata, sarama's
		// async_producer.go, aiokafka's message_accumulator.py).
		behavior: "A batch that cannot be decompressed gets a specific error, and a duplicate gets an append time only with `LogAppendTime`",
		reason:   "Errors name their cause, and a retry gets the same result as the first attempt. With Kafka, clients report wrong timestamps for a duplicate",
		mismatches: []string{
			`Produce * "an unknown codec" *.ErrorCode: Kafka UNKNOWN_SERVER_ERROR, Samsa UNSUPPORTED_COMPRESSION_TYPE`,
			`Produce * "records that are not gzip" *.ErrorCode: Kafka UNKNOWN_SERVER_ERROR, Samsa INVALID_RECORD`,
			`Produce * "a duplicate*" *.LogAppendTime: Kafka t0+*, Samsa default`,
		},
	},
	{
		// Clients send the partition's limit, and use it again only after an incomplete batch (Java's FetchCollector,
		// sarama's consumer.go, rdkafka_msgset_reader.c, both Python fetchers). librdkafka, franz-go and sarama limit
		// the whole response.
		behavior:   "Fetch returns each partition's first batch even if it exceeds `max.partition.fetch.bytes`, within `fetch.max.bytes`",
		reason:     "Kafka does that for one partition per fetch. Here several leaders serve one fetch, and each has already read and sent its batches",
		mismatches: []string{`Fetch * "PartitionMaxBytes 0" *.Partitions[1].RecordBatches[0]: Kafka absent, Samsa present`},
	},
	{
		// Only admin calls send this timestamp (Java's ListOffsetsHandler, rdkafka_admin.c). Kafka gives the same result
		// once it has deleted the segment.
		behavior: "ListOffsets for the greatest timestamp ignores deleted records",
		reason:   "Kafka can return an offset below the start of the log, which no consumer can read",
		mismatches: []string{
			`ListOffsets v11 "the greatest timestamp was deleted" *.Offset: Kafka 1, Samsa 3`,
			`ListOffsets v11 "the greatest timestamp was deleted" *.Timestamp: Kafka t0+40, Samsa t0+30`,
		},
	},
	{
		// Java (SubscriptionState), librdkafka (rdkafka_offset.c), franz-go (consumer.go) and kafka-python (fetcher.py)
		// keep their position unless the result is negative or below it. The others never send the request.
		behavior:   "OffsetForLeaderEpoch treats an epoch above the leader's as the leader's",
		reason:     "A consumer whose offset was committed with another cluster's epoch keeps its position",
		mismatches: []string{`OffsetForLeaderEpoch * "a future epoch" *: Kafka default, Samsa *`},
	},

	// Transactions.
	{
		// Clients skip only the batches that the list names (Java's CompletedFetch, rdkafka_msgset_reader.c, franz-go's
		// aborter, sarama's consumer.go, kafkajs's filterAbortedMessages, both Python fetchers), and pass gaps as after
		// compaction. kafka-go's Reader discards the list, so only this filter hides aborted records from it. kafkajs's
		// instrumentation events show fewer batches.
		behavior: "With `read_committed`, Fetch omits aborted records and markers, and ListOffsets searches only the records that Fetch returns",
		reason:   "The leader filters, as Samsa's own clients require, so the list of aborted transactions is always empty. Applications get the same records as from Kafka",
		mismatches: []string{
			`Fetch v17 "filtered: *" *.RecordBatches[*`,
			`Fetch v17 "filtered: *" *.AbortedTransactions[0]: Kafka present, Samsa absent`,
			`ListOffsets v11 "the greatest timestamp, level 1" *: Kafka default, Samsa *`,
			`ListOffsets v11 "the time of an aborted record, level 1" *.Offset: Kafka 1, Samsa 2`,
		},
	},
	{
		behavior: "A marker has the epoch of its transaction's batches, and a serial number in place of a coordinator epoch. " +
			"InitProducerId raises the epoch only once if it aborts a transaction, and an owner that recovers keeps the state of its last one",
		reason: "Serials keep a late batch out of the log. Clients use only a marker's type and producer ID, and take the epoch that they are given",
		mismatches: []string{
			`Fetch v17 "with markers" *.RecordBatches[4].ProducerEpoch: Kafka 1, Samsa 0`,
			`Fetch v17 "with markers" *.Records[0].Value: Kafka "\x00\x00\x00\x00\x00\x00", Samsa *`,
			`InitProducerID * "a takeover that aborts" .ProducerEpoch: *`,
			`DescribeProducers v0 "after a marker" *.ActiveProducers[0].*`,
		},
	},
	{
		behavior:   "By default, a transaction's timeout may be an hour. Kafka's limit is 15 minutes",
		reason:     "Flink's exactly-once sink works with its defaults",
		mismatches: []string{`InitProducerID v5 "a timeout of an hour" *`},
	},
	{
		behavior: "After a transaction has timed out, an abort always succeeds, and a commit always gets `PRODUCER_FENCED`",
		reason:   "The owner may continue: a client that renews its epoch recovers, and any other is fenced at its next request. Kafka's `INVALID_TXN_STATE` for a commit stops Kafka Streams",
		mismatches: []string{
			`EndTxn * "an abort after the timeout" .ErrorCode: Kafka *, Samsa default`,
			`EndTxn v5 "a commit after the *" .ErrorCode: Kafka INVALID_TXN_STATE, Samsa PRODUCER_FENCED`,
		},
	},
	{
		behavior:   "`kafka-transactions.sh abort` aborts the whole transaction, and fails if that has committed",
		reason:     "Kafka writes a marker to one partition, and the transaction can still commit in the others",
		mismatches: []string{`DescribeTransactions v0 "aborted by an operator" *`},
	},

	// Groups.
	{
		// A client gives up its partitions before it leaves with epoch -2 (leaveGroup in Java's
		// AbstractMembershipManager, rdkafka_cgrp.c, franz-go's groupConsumer.leave), so none has two owners.
		behavior:   "With the consumer protocol, a new member gets its share at once from a static member that is away",
		reason:     "Samsa's own consumers share these groups, and hand their partitions over in this way. Kafka leaves them unread until the member returns or expires",
		mismatches: []string{`ConsumerGroupHeartbeat v1 "next: join" .Assignment.Topics[id:orders]: Kafka absent, Samsa present`},
	},
	{
		// librdkafka, franz-go and kafka-go read an empty ID as no group, kafkajs rejects it, and the Python clients
		// default to None. An application that sets "" in Java 3, sarama or Python gets INVALID_GROUP_ID.
		behavior:   "A group ID has 1 to 249 bytes",
		reason:     "Samsa's own clients and permissions share the groups, and to them an empty ID means no group. Kafka accepts an empty ID only for offsets, and has deprecated it",
		mismatches: []string{`* "250 bytes" *`, `* "empty ID" *`},
	},
	{
		// Java's DescribeConsumerGroupsHandler falls back to DescribeGroups only if ConsumerGroupDescribe fails.
		// kafka-go, kafkajs and aiokafka have only DescribeGroups, and kafkajs's setOffsets would take a dead group for
		// a stopped one.
		behavior: "DescribeGroups also describes groups of the consumer protocol. A static member of such a group has no host while it is away",
		reason:   "Kafka reports them as dead, which would hide Samsa's own consumers from older tools. The host is not stored",
		mismatches: []string{
			`DescribeGroups v5 "consumer" *`,
			`DescribeGroups v5 "consumer-empty" *`,
			`ConsumerGroupDescribe v1 "the partitions are reserved" *.ClientHost: Kafka set, Samsa default`,
		},
	},
	{
		// kafkajs (admin/index.js) and kafka-python (reset_offsets.py) treat Empty and Dead alike.
		behavior: "A consumer group without members and offsets is not listed, and deleting its last offset deletes it",
		reason:   "Samsa's own API sees the same groups. Kafka removes such a group too, at a check that runs every 10 minutes",
		mismatches: []string{
			`ListGroups * "a group without offsets" .Groups[g]: Kafka present, Samsa absent`,
			`DescribeGroups v5 "a group without offsets" .Groups[last].State: Kafka Empty, Samsa Dead`,
		},
	},
	{
		// kafkajs commits -1 to reset to the latest offset. Its consumer, and its fetchOffsets with topics, name their
		// partitions, and so read -1 back.
		behavior:   "Committing -1 without metadata deletes the commit, so a list of all offsets omits the partition",
		reason:     "A client can delete a commit this way. The partition still reads as -1",
		mismatches: []string{`OffsetFetch v9 "-1 among all offsets" *.Partitions[1]: Kafka present, Samsa absent`},
	},
}
