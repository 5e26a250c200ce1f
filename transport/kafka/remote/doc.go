// Package remote runs an unchanged Samsa application on a cluster of Kafka.
//
//	client, err := samsa.Dial(ctx, samsa.DialConfig{
//		Addrs:     []string{"kafka1:9092", "kafka2:9092"},
//		Transport: &remote.Kafka{AcceptWeaker: true},
//	})
//
// The client has the same topics, producers, consumers, groups, commits and errors as with brokers
// of Samsa. It needs Kafka 4.0 or later, because its groups follow KIP-848.
//
// # What Kafka promises less
//
// The application must agree to these with [Kafka.AcceptWeaker]:
//
//   - An acknowledged record is in the page cache of every in-sync replica. It need not be on a disk
//     yet, so [samsa.Synced] does not hold.
//   - Commits of a group without members expire after Kafka's offsets.retention.minutes, which is
//     7 days by default.
//   - A group that begins with [samsa.StartLatest] begins with the newest record in a partition
//     that is added later, too. Records that came before the group saw the partition are skipped.
//   - Kafka's configuration decides when a silent member has lost its partitions, and not
//     ConsumerConfig.SessionTimeout.
//   - If one [samsa.Group.Commit] sets some offsets and deletes others, a member that joins meanwhile may see
//     only the first part.
//
// # What is different
//
//   - Keys are hashed as by Kafka's clients: [samsa.Murmur2]. See [Kafka.XXHash64].
//   - Kafka counts retention from a record's timestamp alone. A batch whose records are all older than the
//     topic's Retention would be deleted at once, so it fails with [samsa.ErrInvalidTimestamp].
//   - If SegmentAge, the compaction lags or TombstoneRetention are zero, Kafka's defaults apply. Set
//     MaxCompactionLag if overwritten values must be removed within a certain time.
//   - Records of aborted transactions are not delivered, and those of open ones only after their end.
//   - If the names of topics differ by case alone, the client sees the first of them.
//   - Calls that have no counterpart fail with an error that matches [samsa.ErrUnsupported]: Reassign,
//     TransferLeader, ElectUnclean, and changes of voters.
package remote
