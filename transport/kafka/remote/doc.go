// Package remote runs an unchanged Samsa application on a Kafka cluster.
//
//	client, err := samsa.Dial(ctx, samsa.DialConfig{
//		Addrs:     []string{"kafka1:9092", "kafka2:9092"},
//		Transport: &remote.Kafka{AcceptWeaker: true},
//	})
//
// Topics, producers, consumers, groups, commits, transactions and errors work as with Samsa brokers.
// Kafka 4.0 or later is required, because consumer groups use the KIP-848 protocol.
// [Copy] moves topics and their groups to Kafka. To move them to Samsa with their offsets unchanged,
// pass such a client to backup.Once, or use the command samsa-kafka, and restore with backup.NoGap.
//
// # Weaker guarantees
//
// The application must accept the following by setting [Kafka.AcceptWeaker]:
//
//   - An acknowledged record is in the page cache of every in-sync replica, but not necessarily on
//     disk, so [samsa.Synced] does not hold.
//   - Retention deletes records that a handler has yet to finish, also with the default of 7 days.
//   - The committed offsets of a group without members expire after Kafka's
//     offsets.retention.minutes, which is 7 days by default.
//   - [samsa.StartLatest] also applies to partitions that are added after the group has started. The
//     group skips the records that such a partition had when its first reader there was created.
//     Topics that a pattern matches are exempt, unless Kafka has deleted the group, which then counts
//     as new. Kafka does that within 10 minutes by default if the group has neither members nor
//     committed offsets. So if a pattern has no match yet, use [samsa.StartEarliest].
//   - Kafka's configuration determines the session timeout of group members.
//     ConsumerConfig.SessionTimeout is ignored.
//   - A [samsa.Group.Commit] that sets some offsets and deletes others is not atomic. A member that
//     joins during the call may see the new offsets without the deletions.
//
// # Other differences
//
//   - Keys are hashed with [samsa.Murmur2], as in Kafka's clients. See [Kafka.XXHash64].
//   - Kafka bases retention on record timestamps alone. A batch whose records are all older than
//     the topic's Retention would be deleted immediately, so it fails with
//     [samsa.ErrInvalidTimestamp].
//   - If SegmentAge or a later field of TopicConfig is zero, Kafka's default applies.
//     Set MaxCompactionLag if overwritten values must be removed within a certain time.
//   - A producer sends the batches of a partition one at a time, because Kafka does not always detect
//     reordered ones. Over a slow link, raise ProducerConfig.BatchBytes or use more partitions.
//   - Kafka forgets a producer whose records are timestamped more than producer.id.expiration.ms
//     ago, which is one day by default. A retry of such old records can be stored twice.
//   - Each consumer has its own connection to each broker that it reads from. Producers share up to
//     16 connections per broker and acks level.
//   - Kafka has the assignors uniform and range.
//   - Share groups can be described, but only Kafka's tools can reset or delete them.
//   - Without the DescribeConfigs permission for a topic, its settings are reported as zero, and
//     CreateTopic compares only Partitions, Replicas and KeyHash with an existing topic. Handlers
//     then warn at each start that requeued dead letters can expire.
//   - If topic names differ only in case, the client sees only the one that sorts first.
//   - Reassignments, elections, resizes, changes of voters or brokers, ACLs and BrokerStatus are not
//     translated. They fail at once with an error that matches [samsa.ErrUnsupported]. So does
//     [samsa.Producer.SendIf], because Kafka has no conditional append.
//
// # Transactions
//
// A [samsa.Transactor] needs Kafka's feature transaction.version at level 2, as in clusters that were
// created with Kafka 4.0 or later. Otherwise it fails with [samsa.ErrUnsupported].
//
//   - As with Samsa brokers, Do waits for up to a second until a committed transaction is visible in
//     all partitions. If that takes longer, the commit is final all the same, and
//     [samsa.Partition.Range] waits for it.
//   - Kafka looks for expired transactions every 10 s by default, so one may outlive its Timeout by
//     that long, and still commit. Timeout may not exceed transaction.max.timeout.ms.
//   - Kafka remembers only the latest verdict of an ID. If the response to a commit is lost and another
//     process takes over the ID, the error matches both [samsa.ErrOutcomeUnknown] and [samsa.ErrFenced].
//   - With TransactorConfig.ID, Kafka 4.0.0 fences the owner of a transaction that has timed out
//     (KAFKA-19367). So does any release if the first request of a new owner arrives after its retry.
//   - Any rebalance may abort a transaction that commits offsets, even if its member keeps them all.
//   - Kafka does not order a member's commits. An ordinary commit that has timed out may still take
//     effect after a transaction's, and move the offsets back until the next commit.
//   - Without TransactorConfig.ID, the client needs the Write permission for the transactional IDs with
//     the prefix "__random-". Kafka keeps each for transactional.id.expiration.ms, 7 days by default.
//   - [samsa.TransactionInfo] lacks Client and Groups. [samsa.Client.AbortTransaction] needs the Write
//     permission for the transactional ID.
//   - A group's lag counts trailing markers and aborted records if the client may not read the topic,
//     or if there are more than 10,000 of them. Kafka forgets the subscriptions of a stopped group, so
//     that has lag in all partitions of the topics in which it has a commit, and in no other topic.
//
// # Handlers, jobs and state
//
//   - A state has no index on the brokers. A partition's new owner reads it whole, and so does the first State.Get. Keep
//     states small.
//   - MaxStateKeys therefore has a default, of 4,194,304 keys per GiB. The members of a group do not see each other's
//     limit, and health does not report on it, so set it on all instances to the value of the smallest.
//   - A group indexes up to 1,000,000 dead letters in memory, and further ones get a longer ID.
//   - If the App that delivers a topic's jobs crashes, another takes over after Kafka's session timeout.
//   - The supporting topics of deleted groups and sources are not removed. Health reports them as leftover_topics.
//   - Topics cannot have KeyHistory.
//
// While any group's coordinator is unavailable, no handled record is deleted, and discarded jobs keep their IDs. To
// notice that, Samsa describes groups named samsa-probe-…, which cover a __consumer_offsets of up to 1,024 partitions.
package remote
