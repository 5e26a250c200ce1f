package topicconfig

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/samsalog/samsa/partition"
)

const (
	unlimited = "9223372036854775807"

	minBatchBytes        = 256
	minSegmentBytes      = 1 << 10 // Kafka's minimum is higher, but earlier releases accepted this one
	kafkaMinSegmentBytes = 1 << 20
	maxSegmentBytes      = 1 << 30
)

// A definition describes one topic config.
type definition struct {
	name       string
	brokerName string // the broker config that Kafka describes as the source of the default, if any
	valueType  valueType
	binding
	documentation string
}

// A binding connects a config to a TopicConfig.
type binding struct {
	// get returns the value that c has. The defaults of c have been filled in.
	get func(c partition.TopicConfig) string
	// set stores a normalized value in c, or says why Samsa cannot honor it. If set is nil, the
	// value has no effect.
	set func(c *partition.TopicConfig, value string) error
}

const (
	noEffect        = "It is stored, and has no effect in Samsa."
	noRecompression = "It is stored, and has no effect in Samsa: batches stay as the producer has compressed them."
	noFlushInterval = "It is stored, and has no effect in Samsa: samsa.durability decides when records are synced."
	noTieredStorage = "It is stored, and has no effect, because Samsa has no tiered storage."
	noThrottle      = "It is stored, and has no effect, because Samsa has no replication quotas."
)

// definitions lists the topic configs of Kafka 4.4. A config comes after those on which its default
// depends.
var definitions = []definition{
	{CleanupPolicy, "log.cleanup.policy", cleanupPolicies, binding{FormatCleanupPolicy, setCleanupPolicy},
		"delete drops old segments, and compact keeps the newest record of each key. With neither, all records are kept."},
	{RetentionMs, "", longFrom(-1), millis(RetentionMs, "-1"),
		"How long a record is kept, at least. -1 means forever."},
	{RetentionBytes, "log.retention.bytes", longFrom(math.MinInt64), binding{getRetentionBytes, setRetentionBytes},
		"How many bytes of each partition are kept, at least. -1 means no limit."},
	{SegmentBytes, "log.segment.bytes", intFrom(minSegmentBytes), binding{getSegmentBytes, setSegmentBytes},
		"The size at which a new segment begins. Segments never exceed 1 GiB."},
	{SegmentMs, "", longFrom(1).orExponent(), millis(SegmentMs, unlimited),
		"The longest time for which a segment takes new records. Segments also roll as often as retention and compaction require."},
	{MinCompactionLag, "log.cleaner.min.compaction.lag.ms", longFrom(0).orExponent(), binding{getMinCompactionLag, setMinCompactionLag},
		"How long a record is safe from compaction."},
	{MaxCompactionLag, "log.cleaner.max.compaction.lag.ms", longFrom(1).orExponent(), millis(MaxCompactionLag, unlimited),
		"The time within which compaction removes an overwritten or deleted value. The default is a day more than min.compaction.lag.ms."},
	{DeleteRetention, "log.cleaner.delete.retention.ms", longFrom(0).orExponent(), millis(DeleteRetention, unlimited),
		"How long a tombstone stays after compaction has removed the values that it deletes."},
	{MaxMessageBytes, "message.max.bytes", intFrom(0), binding{getMaxBatchBytes, setMaxBatchBytes},
		"The size of the largest batch that the topic accepts, after compression. Batches that it already holds stay readable."},
	{MinISR, "min.insync.replicas", intFrom(1), binding{getMinISR, setMinISR},
		"How many in-sync replicas a write with acks=all needs. A value above the replication factor means all replicas."},
	{TimestampType, "log.message.timestamp.type", oneOf("CreateTime", LogAppendTime), binding{getTimestampType, setTimestampType},
		"Whether a record has the time that its producer gave it, or the time at which the leader appended it."},
	{MaxTimestampAge, "log.message.timestamp.before.max.ms", longFrom(0), millis(MaxTimestampAge, unlimited),
		"How far a record's timestamp may be behind the leader's clock."},
	{MaxTimestampAhead, "log.message.timestamp.after.max.ms", longFrom(0), millis(MaxTimestampAhead, unlimited),
		"How far a record's timestamp may be ahead of the leader's clock."},

	// Some values of these would promise behavior that Samsa lacks.
	{"remote.storage.enable", "", boolean, alwaysFalse("Samsa has no tiered storage"),
		"Always false: Samsa has no tiered storage."},
	{"unclean.leader.election.enable", "unclean.leader.election.enable", boolean, alwaysFalse("in Samsa only an operator starts an unclean election"),
		"Always false: only an operator starts an unclean election."},
	{"max.decompressed.message.bytes", "max.decompressed.message.bytes", intBetween(1, math.MaxInt32-8), binding{constant("2147483639").get, checkDecompressedBytes},
		"It has no effect in Samsa: a batch may expand to 16 times max.message.bytes, and to 64 MiB at most."},

	// These only tune Kafka's implementation, or a feature that Samsa lacks.
	{"compression.type", "compression.type", oneOf("producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"), constant("producer"), noRecompression},
	{"compression.gzip.level", "compression.gzip.level", gzipLevel, constant("-1"), noRecompression},
	{"compression.lz4.level", "compression.lz4.level", intBetween(1, 17), constant("9"), noRecompression},
	{"compression.zstd.level", "compression.zstd.level", intBetween(-131072, 22), constant("3"), noRecompression},
	{"flush.messages", "log.flush.interval.messages", longFrom(1), constant(unlimited), noFlushInterval},
	{"flush.ms", "", longFrom(0), constant(unlimited), noFlushInterval},
	{"file.delete.delay.ms", "log.segment.delete.delay.ms", longFrom(0), constant("60000"), noEffect},
	{"index.interval.bytes", "log.index.interval.bytes", intFrom(0), constant("4096"), noEffect},
	{"min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio", ratio, constant("0.5"), noEffect},
	{"preallocate", "log.preallocate", boolean, constant("false"), noEffect},
	{"segment.index.bytes", "log.index.size.max.bytes", intFrom(4), constant("10485760"), noEffect},
	{"segment.jitter.ms", "", longFrom(0), constant("0"), noEffect},
	{"local.retention.bytes", "log.local.retention.bytes", longFrom(-2), constant("-2"), noTieredStorage},
	{"local.retention.ms", "log.local.retention.ms", longFrom(-2), constant("-2"), noTieredStorage},
	{"remote.copy.lag.bytes", "log.remote.copy.lag.bytes", longFrom(-1), constant("-1"), noTieredStorage},
	{"remote.copy.lag.ms", "log.remote.copy.lag.ms", longFrom(-1), constant("0"), noTieredStorage},
	{"remote.log.copy.disable", "", boolean, constant("false"), noTieredStorage},
	{"remote.log.delete.on.disable", "", boolean, constant("false"), noTieredStorage},
	{"leader.replication.throttled.replicas", "", replicaList, constant(""), noThrottle},
	{"follower.replication.throttled.replicas", "", replicaList, constant(""), noThrottle},
	{"errors.deadletterqueue.group.enable", "", boolean, constant("false"), "It is stored, and has no effect, because Samsa has no share groups."},
}

// fixedDefinitions lists Samsa's own configs, which are fixed when a topic is created.
var fixedDefinitions = []definition{
	{"samsa.key.hash", "", oneOf("murmur2", "xxhash64"),
		enum(func(c *partition.TopicConfig) *partition.KeyHash { return &c.KeyHash }, partition.Murmur2, partition.XXHash64),
		"The function from a key to its partition, for Samsa's own producers. It is fixed when the topic is created."},
	{"samsa.durability", "", oneOf("synced", "replicated", "unsynced"),
		enum(func(c *partition.TopicConfig) *partition.Durability { return &c.Durability }, partition.Synced, partition.Replicated, partition.Unsynced),
		"Where a record is when acks=all acknowledges it: synced means on the disk of every in-sync replica, replicated and unsynced mean in their memory. " +
			"It is fixed when the topic is created."},
}

func find(all []definition, name string) (definition, bool) {
	i := slices.IndexFunc(all, func(d definition) bool { return d.name == name })
	if i < 0 {
		return definition{}, false
	}
	return all[i], true
}

// constant is the binding of a config without effect.
func constant(defaultValue string) binding {
	return binding{get: func(partition.TopicConfig) string { return defaultValue }}
}

func alwaysFalse(reason string) binding {
	return binding{constant("false").get, func(_ *partition.TopicConfig, value string) error {
		if value != "false" {
			return errors.New("it must be false, because " + reason)
		}
		return nil
	}}
}

func enum[T fmt.Stringer](field func(*partition.TopicConfig) *T, values ...T) binding {
	return binding{
		func(c partition.TopicConfig) string { return (*field(&c)).String() },
		func(c *partition.TopicConfig, value string) error {
			*field(c) = values[slices.IndexFunc(values, func(v T) bool { return v.String() == value })]
			return nil
		},
	}
}

// millis binds a duration whose value -1 means no limit, which Kafka writes as noLimit. Since a
// zero field selects the default, Kafka's 0 is stored as 1 ms.
func millis(name, noLimit string) binding {
	return binding{
		func(c partition.TopicConfig) string {
			if d := *DurationField(&c, name); d >= 0 {
				return strconv.FormatInt(d.Milliseconds(), 10)
			}
			return noLimit
		},
		func(c *partition.TopicConfig, value string) error {
			if ms := number(value); ms < 0 || ms > MaxMillis {
				*DurationField(c, name) = -1
			} else {
				*DurationField(c, name) = time.Duration(max(ms, 1)) * time.Millisecond
			}
			return nil
		},
	}
}

// number parses a normalized integer.
func number(value string) int64 {
	n, _ := strconv.ParseInt(value, 10, 64)
	return n
}

func setCleanupPolicy(c *partition.TopicConfig, value string) error {
	c.Compact, c.CompactAndDelete = ParseCleanupPolicy(value)
	return nil
}

func getRetentionBytes(c partition.TopicConfig) string {
	return strconv.FormatInt(c.RetentionBytes, 10)
}

func setRetentionBytes(c *partition.TopicConfig, value string) error {
	c.RetentionBytes = cmp.Or(max(number(value), -1), 1)
	return nil
}

func getSegmentBytes(c partition.TopicConfig) string { return strconv.FormatInt(c.SegmentBytes, 10) }

func setSegmentBytes(c *partition.TopicConfig, value string) error {
	c.SegmentBytes = min(number(value), maxSegmentBytes)
	return nil
}

func getMinCompactionLag(c partition.TopicConfig) string {
	return strconv.FormatInt(max(c.MinCompactionLag, 0).Milliseconds(), 10)
}

func setMinCompactionLag(c *partition.TopicConfig, value string) error {
	c.MinCompactionLag = time.Duration(min(number(value), MaxMillis)) * time.Millisecond
	return nil
}

func getMaxBatchBytes(c partition.TopicConfig) string { return strconv.Itoa(c.MaxBatchBytes) }

func setMaxBatchBytes(c *partition.TopicConfig, value string) error {
	n := number(value)
	if n < minBatchBytes || n > partition.LargestBatch {
		return fmt.Errorf("in Samsa it must be from %d to %d", minBatchBytes, partition.LargestBatch)
	}
	c.MaxBatchBytes = int(n)
	return nil
}

func checkDecompressedBytes(_ *partition.TopicConfig, value string) error {
	if number(value) < partition.LargestBatch {
		return fmt.Errorf("in Samsa it must be %d or more; lower max.message.bytes instead, since a batch may expand to 16 times that size", partition.LargestBatch)
	}
	return nil
}

func getMinISR(c partition.TopicConfig) string { return strconv.Itoa(c.MinISR) }

func setMinISR(c *partition.TopicConfig, value string) error {
	c.MinISR = min(int(number(value)), c.Replicas)
	return nil
}

func getTimestampType(c partition.TopicConfig) string {
	if c.LogAppendTime {
		return LogAppendTime
	}
	return "CreateTime"
}

func setTimestampType(c *partition.TopicConfig, value string) error {
	c.LogAppendTime = value == LogAppendTime
	return nil
}
