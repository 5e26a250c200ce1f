package partition

import (
	"fmt"
	"strings"
	"time"
)

// Fixed defaults and limits of [TopicConfig].
const (
	defaultRetention              = 7 * 24 * time.Hour
	defaultInMemoryRetentionBytes = 256 << 20 // RetentionBytes on an in-memory broker
	defaultSegmentBytes           = 64 << 20
	defaultMaxBatchBytes          = 1 << 20

	maxTopicNameLength = 249 // the name plus a partition number must fit in a file name
	maxPartitions      = 10_000
	minSegmentBytes    = 1 << 10
	maxSegmentBytes    = 1 << 30 // index entries store file positions in 31 bits
	minBatchBytes      = 256
)

// Defaults for the zero values of the [TopicConfig] cleanup settings. Unlike the other defaults,
// they are not stored with the topic, so a topic without cleanup settings does not require
// metadata level 4.
const (
	DefaultMaxCompactionLag   = 24 * time.Hour
	DefaultTombstoneRetention = 24 * time.Hour
)

// LargestBatch is the largest MaxBatchBytes that a topic may have.
const LargestBatch = 64 << 20

// MaxAhead is how far a record's timestamp may be ahead of the leader's clock, unless the topic sets
// MaxTimestampAhead. The limit exists because time-based retention keeps the record, and with it
// the whole segment, until that timestamp has expired.
const MaxAhead = time.Hour

// MaxReplicas is the maximum number of replicas of a partition.
const MaxReplicas = 64

// Durability selects how safely a record is stored by the time a write with [AcksAll] is
// acknowledged.
type Durability uint8

const (
	// Synced means that the record has been fsynced on every in-sync replica, of which there are at
	// least MinISR. It is the default.
	Synced Durability = iota
	// Replicated means that the record has been written to the page cache of every in-sync replica.
	// It survives process crashes, and power loss on up to MinISR-1 brokers. It requires Replicas
	// of at least 3 and MinISR of at least 2.
	Replicated
	// Unsynced is like Replicated, but allows any number of replicas. Use it for tests and caches.
	Unsynced
)

// A TopicConfig is the configuration of a topic. Only Name is required. The defaults favor
// durability over speed and retain records for seven days.
//
// When a TopicConfig is used to alter a topic, zero fields leave the current settings unchanged,
// and [UseDefault] restores the default of a retention setting.
// Kafka's admin requests, sent to a Kafka listener, can make a few changes that Client.AlterTopic
// cannot: they can change SegmentBytes, lower MaxBatchBytes, and turn off any bool field except
// KeyHistory.
type TopicConfig struct {
	// Name is the name of the topic, and is required. It consists of 1 to 249 of the characters a-z
	// A-Z 0-9 . _ - and must not be "." or "..". The names of two topics must differ in more than
	// case.
	Name string

	// Partitions is the number of partitions, at most 10,000. Records are ordered only within a
	// partition. Client.AddPartitions increases the number later, unless the topic has KeyHistory, or
	// is compacted and has records. It cannot be reduced.
	//
	// Zero means 1.
	Partitions int

	// Replicas is the replication factor: the number of brokers that store each partition.
	//
	// Zero means one replica per broker that stores partitions (or per such voter, if there are
	// more of those), up to 3. The default is resolved when the topic is created. If brokers join
	// or leave later, Client.Resize adjusts it.
	Replicas int

	// MinISR is the minimum number of in-sync replicas that a write with AcksAll requires (Kafka's
	// min.insync.replicas). Such writes tolerate the loss of Replicas - MinISR brokers. If more are
	// lost, they stop until enough replicas are in sync again.
	//
	// Zero means 2, or 1 if Replicas is 1. The default is resolved when the topic is created, and
	// adjusted by Client.Resize. After adding replicas with Client.Reassign, use Client.AlterTopic.
	MinISR int

	// Retention is how long a record is kept (retention.ms), measured from its timestamp or its
	// arrival at the broker, whichever is later. An expired record is deleted within a tenth of
	// Retention, or within a minute if that is longer. Retention does not apply to the committed
	// offsets of consumer groups, which are kept as long as the topic exists.
	//
	// Zero means the default: 7 days, or forever with KeyHistory. Under that default, a record also stays
	// until its handlers, processes and share groups have finished it. A chosen value is a hard limit.
	// -1 means forever.
	Retention time.Duration

	// RetentionBytes limits the size of each partition (retention.bytes). The oldest segments are
	// deleted as long as at least this many bytes remain, so a partition can be somewhat larger.
	//
	// Zero means no limit, except on an in-memory broker and without KeyHistory, where it means
	// 256 MiB, or less if the broker's memory is full. That default waits for handlers, like the
	// default Retention. -1 means no limit.
	RetentionBytes int64

	// SegmentBytes is the size at which a partition starts a new segment file (segment.bytes), from
	// 1 KiB to 1 GiB. A batch is never split between segments. Client.AlterTopic cannot change it.
	//
	// Zero means 64 MiB.
	SegmentBytes int64

	// MaxBatchBytes is the size of the largest batch that the topic accepts, after compression
	// (max.message.bytes), from 256 bytes to 64 MiB. A compressed batch may expand to 16 times this
	// size, but to no more than 64 MiB. Client.AlterTopic can raise the limit, but not lower it.
	//
	// Zero means 1 MiB.
	MaxBatchBytes int

	// Compact enables log compaction (cleanup.policy=compact): the topic keeps the newest record of
	// each key, and Retention and RetentionBytes do not apply. Every record must have a key.
	// Client.AlterTopic can enable compaction, but not disable it, because records that were meant
	// to be kept forever would then expire.
	//
	// The default is off.
	Compact bool

	// Durability selects how safely a record is stored by the time a write with AcksAll is
	// acknowledged. It cannot be changed later.
	//
	// Zero is Synced: the record has been fsynced on every in-sync replica, of which there are at
	// least MinISR.
	Durability Durability

	// KeyHash is the hash function that maps a record's key to a partition. It cannot be changed
	// later. Murmur2 puts a key in the same partition as Kafka's Java client does.
	//
	// Zero means Murmur2, or XXHash64 if one of the application's topics has that by default, so that
	// topics with equally many partitions stay co-partitioned. When the topic already exists, zero
	// matches any hash function.
	KeyHash KeyHash

	// SegmentAge is the maximum time for which a segment accepts new records before a new one is
	// started (segment.ms). Independently of it, segments roll as often as Retention and
	// MaxCompactionLag require.
	//
	// Zero and -1 mean no additional limit.
	SegmentAge time.Duration

	// MinCompactionLag is how long a record is protected from compaction (min.compaction.lag.ms),
	// measured like Retention. A consumer that lags by less than this sees every record.
	//
	// Zero and -1 mean no protection.
	MinCompactionLag time.Duration

	// MaxCompactionLag is the time within which compaction removes an overwritten or deleted value
	// (max.compaction.lag.ms). If it is less than a minute, removal may still take a minute.
	//
	// Zero means MinCompactionLag plus one day. -1 means no limit: a partition is compacted only
	// when half of the bytes in its closed segments have not been compacted yet.
	MaxCompactionLag time.Duration

	// TombstoneRetention is how long a tombstone is kept after compaction has removed the values
	// that it deletes (delete.retention.ms). A consumer that lags by more than this may miss the
	// deletion.
	//
	// Zero means the default: one day, and until the topic's handlers have finished the tombstone. A
	// chosen value is a hard limit. -1 means forever.
	TombstoneRetention time.Duration

	// CompactAndDelete enables compaction, like Compact, but also applies Retention and
	// RetentionBytes, even to the newest record of a key (cleanup.policy=compact,delete). To stop
	// the deletion later, set Retention and RetentionBytes to -1.
	//
	// The default is off.
	CompactAndDelete bool

	// LogAppendTime makes the leader replace the timestamp of each record with the time at which it
	// appends the record (message.timestamp.type=LogAppendTime).
	//
	// The default is off: a record keeps the time that its producer gave it.
	LogAppendTime bool

	// MaxTimestampAge is how far a record's timestamp may be behind the leader's clock
	// (message.timestamp.before.max.ms). It does not apply with LogAppendTime.
	//
	// Zero and -1 mean no limit.
	MaxTimestampAge time.Duration

	// MaxTimestampAhead is how far a record's timestamp may be ahead of the leader's clock
	// (message.timestamp.after.max.ms). It does not apply with LogAppendTime. A record does not
	// expire before its timestamp has, and neither do the records behind it.
	//
	// Zero means one hour. -1 means no limit.
	MaxTimestampAhead time.Duration

	// KeyHistory makes the brokers index every record by its key, for Topic.History and
	// Producer.SendIfUnchanged. Each record must then have a key, and be in the partition that KeyHash
	// gives. Such a topic cannot be compacted or get more partitions, and a zero Retention or
	// RetentionBytes means no limit. The setting can be turned on only until the topic's first record,
	// which also lifts the default limits, and can never be turned off.
	//
	// The default is off.
	KeyHistory bool `json:",omitzero"`

	// Defaults marks the values that were filled in because their field was zero. It is set in the
	// configuration of an existing topic, so that passing that on turns no default into a choice.
	// A program need not set it.
	Defaults TopicDefaults `json:",omitzero"`
}

// WithDefaults returns c with each zero field replaced by its default, and marked in Defaults. brokers is the number of
// brokers in the cluster, or of voters if that is larger, and inMemory selects the defaults of an
// in-memory broker. KeyHash and the fields after it stay zero.
func (c TopicConfig) WithDefaults(brokers int, inMemory bool) TopicConfig {
	if c.Partitions == 0 {
		c.Partitions = 1
	}
	if c.Replicas == 0 {
		c.Replicas = max(1, min(3, brokers))
	}
	if c.MinISR == 0 {
		c.MinISR = max(1, min(2, c.Replicas))
	}
	if c.Retention == 0 {
		c.Retention = defaultRetention
		if c.KeyHistory {
			c.Retention = -1
		}
		c.Defaults.Retention = c.Retention
	}
	if c.RetentionBytes == 0 {
		c.RetentionBytes = -1
		if inMemory && !c.KeyHistory {
			c.RetentionBytes = defaultInMemoryRetentionBytes
		}
		c.Defaults.RetentionBytes = c.RetentionBytes
	}
	if c.SegmentBytes == 0 {
		c.SegmentBytes = defaultSegmentBytes
	}
	if c.MaxBatchBytes == 0 {
		c.MaxBatchBytes = defaultMaxBatchBytes
	}
	c.Compact = c.Compact || c.CompactAndDelete
	return c.withMarks(c.markedSettings())
}

// Level returns the lowest metadata level at which a topic can have this configuration.
func (c TopicConfig) Level() int32 {
	if c.hasChoices() {
		return LevelOfChoices
	}
	if c.KeyHash == XXHash64 { // a topic that is stored without a hash has this one
		c.KeyHash = 0
	}
	level := int32(1)
	for _, group := range topicSettings {
		for _, s := range group.settings {
			if s.isSet(&c) {
				level = max(level, group.level)
			}
		}
	}
	return level
}

// canReplace reports whether c may replace the configuration before, that is, whether it keeps the
// fields that a [ChangeTopic] record cannot change.
func (c TopicConfig) canReplace(before TopicConfig) bool {
	if before.KeyHistory && !c.KeyHistory {
		return false
	}
	return c.Name == before.Name && c.Partitions == before.Partitions && c.Durability == before.Durability && c.KeyHash == before.KeyHash
}

// String returns the name of the durability level.
func (d Durability) String() string {
	switch d {
	case Synced:
		return "synced"
	case Replicated:
		return "replicated"
	case Unsynced:
		return "unsynced"
	default:
		return fmt.Sprintf("durability %d", uint8(d))
	}
}

func isValidTopicName(name string) bool {
	if name == "" || len(name) > maxTopicNameLength || name == "." || name == ".." {
		return false
	}
	for _, r := range name {
		switch {
		case r >= 'a' && r <= 'z', r >= 'A' && r <= 'Z', r >= '0' && r <= '9', r == '.', r == '_', r == '-':
		default:
			return false
		}
	}
	return true
}

// CheckName returns nil if name is a valid topic name, and otherwise an error that matches
// [InvalidTopic].
func CheckName(name string) error {
	if isValidTopicName(name) {
		return nil
	}
	return &Error{Code: InvalidTopic, Text: invalidTopicNameMessage(name)}
}

func invalidTopicNameMessage(name string) string {
	return fmt.Sprintf("Name %.300q is not 1 to %d of a-z A-Z 0-9 . _ -, or is . or ..", name, maxTopicNameLength)
}

// foldTopicNameCase returns the case-insensitive form of a topic name.
func foldTopicNameCase(name string) string { return strings.ToLower(name) }

// joinWithSemicolons joins the items with semicolons, so that they fit on one log line.
func joinWithSemicolons[T any](all []T) string {
	text := make([]string, len(all))
	for i, v := range all {
		text[i] = fmt.Sprint(v)
	}
	return strings.Join(text, "; ")
}
