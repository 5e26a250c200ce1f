package differential

// shareDifferences is like differences, for share groups.
var shareDifferences = []difference{
	{
		// Kafka can be configured in the same way, so clients cope. The same holds for the next entry.
		behavior: "`share.auto.offset.reset` defaults to `earliest`",
		reason:   "With Kafka's `latest`, a new group skips the jobs that wait for its first worker",
		mismatches: []string{
			`DescribeConfigs v4 * .Resources[g].Configs[share.auto.offset.reset]*.Value: Kafka latest, Samsa earliest`,
			`ShareFetch v2 "a: by default, a record between the join and the first fetch" *.Records: Kafka default, Samsa "0:a 1:b 2: 3: 4:a"`,
			`ShareFetch v2 "a: by default, a record between the join and the first fetch" *.AcquiredRecords[0]: Kafka absent, Samsa present`,
		},
	},
	{
		behavior:   "`share.isolation.level` defaults to `read_committed`",
		reason:     "With Kafka's `read_uncommitted`, workers run the jobs of aborted transactions",
		mismatches: []string{`DescribeConfigs v4 * .Resources[g].Configs[share.isolation.level]*.Value: Kafka read_uncommitted, Samsa read_committed`},
	},
	{
		behavior: "Every member is assigned all partitions of its topics. So its epoch does not change with other members, and there are no configs for an assignor",
		reason:   "No record waits for a slow or dead member, and nothing is rebalanced",
		mismatches: []string{
			`ShareGroupHeartbeat v1 "a: an older epoch" *`,
			`DescribeConfigs v4 * .Resources[g].Configs[share.assign*]: Kafka present, Samsa absent`,
			`IncrementalAlterConfigs v1 "share.assign*" *: Kafka default, Samsa INVALID_CONFIG`,
		},
	},
	{
		behavior: "Failed records always go to `GROUP.dead`, with their contents. The configs `errors.deadletterqueue.*` are rejected, and `share.version` is 1",
		reason:   "By default, Kafka drops such records. The page and `samsa dead` find dead letters by that name",
		mismatches: []string{
			`DescribeConfigs v4 * .Resources[g].Configs[errors.deadletterqueue.*]: Kafka present, Samsa absent`,
			`IncrementalAlterConfigs v1 "errors.deadletterqueue.*" *: Kafka default, Samsa INVALID_CONFIG`,
		},
	},
	{
		behavior: "A lock may last from 1 s to an hour",
		reason:   "Kafka allows 15 to 60 s unless its brokers are configured otherwise. Tests need shorter locks, and slow jobs longer ones",
		mismatches: []string{
			`IncrementalAlterConfigs v1 "share.record.lock.duration.ms=14999" *: Kafka INVALID_CONFIG, Samsa default`,
			`IncrementalAlterConfigs v1 "share.record.lock.duration.ms=60001" *: Kafka INVALID_CONFIG, Samsa default`,
			`DescribeConfigs v4 "the last valid values" *: Kafka 60000, Samsa 60001`,
		},
	},
	{
		behavior: "`share.partition.max.record.locks` counts only unfinished records, and `record_limit` never exceeds it",
		reason:   "Kafka counts all offsets from the oldest unfinished one, so one slow record stops its partition",
		mismatches: []string{
			`ShareFetch v2 "a: the start offset has not moved" .Topics[id:orders]: Kafka absent, Samsa present`,
			`ShareFetch v2 "a: the start offset has moved" *.Records: Kafka "120:a *", Samsa "200:a *"`,
			`ShareFetch v2 "a: the start offset has moved" *.FirstOffset: Kafka 120, Samsa 200`,
			`ShareFetch v2 "b: at the limit" .Topics[id:orders]: Kafka present, Samsa absent`,
		},
	},
	{
		// franz-go (processSharePartition) delivers the records in the acquired ranges, and acknowledges the rest of those as gaps.
		behavior: "Transaction markers are not acquired, and ranges do not depend on how their records were acquired before",
		reason:   "Workers get the same records. A marker needs no acknowledgement, and cannot become a dead letter",
		mismatches: []string{
			`ShareFetch v2 "a: with an open transaction" *.AcquiredRecords[*`,
			`ShareFetch v2 "a: after the commit" *.LastOffset: Kafka 9, Samsa 8`,
			`ShareFetch v2 "a: after the commit" .Topics[id:orders]: Kafka present, Samsa absent`,
			`ShareFetch v2 "strict-7-size-2: second" *.AcquiredRecords[*`,
			`ShareFetch v2 "released-whole: one of the released records" *, Samsa "0:a 1:b 2:c"`,
			`ShareFetch v2 "released-whole: one of the released records" *.LastOffset: Kafka 11, Samsa 2`,
		},
	},
	{
		behavior: "A partition is listed among the offsets from its first fetch on, with its current start offset, and its lag is never negative",
		reason:   "The start is stored at once, so that a failover cannot move it. Kafka reports -1 until the first acknowledgement, and then trails by one",
		mismatches: []string{
			`DescribeShareGroupOffsets * "before the first fetch" .Groups[g].Topics[orders]: Kafka present, Samsa absent`,
			`DescribeShareGroupOffsets v1 "offset -1" .Groups[g].Topics[orders]: Kafka present, Samsa absent`,
			`DescribeShareGroupOffsets v1 "after * a topic" .Groups[g].Topics[*]: Kafka present, Samsa absent`,
			`DescribeShareGroupOffsets * "before the first acknowledgement" *.StartOffset: Kafka -1, Samsa default`,
			`DescribeShareGroupOffsets v1 "before the first acknowledgement" *.Lag: Kafka default, Samsa 10`,
			`DescribeShareGroupOffsets v1 "after the first fetch" *.StartOffset: Kafka -1, Samsa default`,
			`DescribeShareGroupOffsets v1 "after the first fetch" *.Lag: Kafka default, Samsa 5`,
			`DescribeShareGroupOffsets * "the start offset has advanced" *.StartOffset: Kafka default, Samsa 5`,
			`DescribeShareGroupOffsets * "the start offset has advanced to the end" *.StartOffset: Kafka 5, Samsa 10`,
			`DescribeShareGroupOffsets v1 "beyond the end" *.Lag: Kafka -93, Samsa 0`,
		},
	},
	{
		behavior:   "With `by_duration`, a group starts at the end of a partition that has no such recent record",
		reason:     "Kafka fails the fetch",
		mismatches: []string{`ShareFetch v2 "a: by_duration:PT1M" *.ErrorCode: Kafka OFFSET_NOT_AVAILABLE, Samsa default`},
	},
	{
		behavior: "A fetch of a topic without subscribers, or with an unknown mode, gets a specific error. A denied reset does not return the topic's ID",
		reason:   "Kafka responds with `UNKNOWN_SERVER_ERROR`, and reveals that the topic exists",
		mismatches: []string{
			`ShareFetch v2 *.Partitions[0].ErrorCode: Kafka UNKNOWN_SERVER_ERROR, Samsa UNKNOWN_TOPIC_OR_PARTITION`,
			`ShareFetch v2 "a: an unknown acquire mode" .ErrorCode: Kafka UNKNOWN_SERVER_ERROR, Samsa INVALID_REQUEST`,
			`AlterShareGroupOffsets v0 "idle" .Topics[orders].TopicID: Kafka id:orders, Samsa default`,
		},
	},
}
