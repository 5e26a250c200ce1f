package differential

// differences lists where the listener deliberately differs from Kafka. Each needs a reason that a user
// would accept. docs/kafka.md shows the list.
var differences = []difference{
	// The cluster and its topics.
	//
	// Scenarios: cluster_admin_test.go, topics_test.go.

	// Topic configs.
	//
	// Requests: DescribeConfigs, AlterConfigs, IncrementalAlterConfigs.

	// Records.
	//
	// Requests: Produce, Fetch, ListOffsets, DeleteRecords, InitProducerID, OffsetForLeaderEpoch.

	// Groups.
	//
	// Requests: those for membership, offsets and group administration.

	// Logins.
	//
	// Requests: SASLHandshake, SASLAuthenticate.
}
