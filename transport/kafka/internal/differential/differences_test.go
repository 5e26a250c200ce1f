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
	{
		behavior:   "The first batch of an idempotent producer must have sequence 0",
		reason:     "Kafka accepts any, and so hides the loss of the batches before it (KAFKA-15591)",
		mismatches: []string{`Produce * "a new producer that skips sequence 0" *`},
	},
	{
		behavior: "A batch that cannot be decompressed gets a specific error, and a duplicate gets an append time only with `LogAppendTime`",
		reason:   "Kafka responds with `UNKNOWN_SERVER_ERROR`, and reports a duplicate's own timestamp as its append time",
		mismatches: []string{
			`Produce * "an unknown codec" *.ErrorCode: Kafka UNKNOWN_SERVER_ERROR, Samsa UNSUPPORTED_COMPRESSION_TYPE`,
			`Produce * "records that are not gzip" *.ErrorCode: Kafka UNKNOWN_SERVER_ERROR, Samsa INVALID_RECORD`,
			`Produce * "a duplicate*" *.LogAppendTime: Kafka t0+*, Samsa default`,
		},
	},
	{
		behavior:   "Produce accepts a base offset other than 0, and zstd before version 7",
		reason:     "Earlier releases did, and the batch is stored correctly",
		mismatches: []string{`Produce * "tolerated: *" *, Samsa default`},
	},
	{
		behavior:   "Fetch returns each partition's first batch even if it exceeds `max.partition.fetch.bytes`, within `fetch.max.bytes`",
		reason:     "Kafka does that for one partition per fetch, which makes topics with large batches slow to read",
		mismatches: []string{`Fetch * "PartitionMaxBytes 0" *.Partitions[1].RecordBatches[0]: Kafka absent, Samsa present`},
	},
	{
		behavior:   "OffsetForLeaderEpoch treats an epoch above the leader's as the leader's",
		reason:     "A consumer whose offset was committed with another cluster's epoch keeps its position",
		mismatches: []string{`OffsetForLeaderEpoch * "a future epoch" *: Kafka default, Samsa *`},
	},

	// Groups.
	//
	// Requests: those for membership, offsets and group administration.

	// Logins.
	//
	// Requests: SASLHandshake, SASLAuthenticate.
}
