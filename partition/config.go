package partition

import (
	"fmt"
	"strings"
	"time"
)

// The defaults that depend on nothing, and the bounds.
const (
	defaultRetention     = 7 * 24 * time.Hour
	defaultMemoryBytes   = 256 << 20 // RetentionBytes of a broker in memory
	defaultSegmentBytes  = 64 << 20
	defaultMaxBatchBytes = 1 << 20

	maxName       = 249 // with a partition's number behind it, a file name
	maxPartitions = 10_000
	minSegment    = 1 << 10
	maxSegment    = 1 << 30 // an index has 31 bits for a position
	minBatch      = 256
)

// LargestBatch bounds the MaxBatchBytes of all topics.
const LargestBatch = 64 << 20

// MaxAhead is how far a record's time may lie in the future, by its leader's clock:
// retention by age would keep it, and all in one segment with it, until then.
const MaxAhead = time.Hour

// MaxReplicas is how many copies of a partition there may be.
const MaxReplicas = 64

// Durability says what an acks=all reply promises.
type Durability uint8

const (
	// Synced: fsynced on every in-sync replica, and on at least MinISR of them.
	Synced Durability = iota
	// Replicated: written to the file (page cache) of every in-sync replica. It
	// survives the death of processes, and MinISR-1 power cuts. It needs Replicas
	// of at least 3 and MinISR of at least 2.
	Replicated
	// Unsynced: as Replicated, at any number of replicas. For tests and caches.
	Unsynced
)

// A TopicConfig says how a topic is kept. Name apart, the zero value is safe and
// complete: it keeps data before speed, for seven days.
type TopicConfig struct {
	// Name is 1 to 249 of the characters a-z A-Z 0-9 . _ -, is not "." or "..", and
	// differs from any other topic's by more than case. It has no default.
	Name string

	// Partitions is how many ways the topic is split; order holds within one.
	//
	// Zero means 1.
	Partitions int

	// Replicas is how many brokers keep a copy of each partition.
	//
	// Zero means one for each broker that keeps copies, or for each such voter if they
	// are more, up to 3. The number is settled when the topic is created. If brokers join
	// later, Client.Reassign gives each partition more replicas.
	Replicas int

	// MinISR is how many in-sync copies an acks=all write needs. One more broker
	// lost than Replicas - MinISR stops such writes, until one is back.
	//
	// Zero means 2, or 1 if Replicas is 1. The number is settled when the topic is
	// created. After Replicas has grown, Client.AlterTopic raises MinISR.
	MinISR int

	// Retention is how long a record is kept, counted from the later of its timestamp and its
	// arrival. An expired record is deleted within a tenth of Retention, or within a minute if
	// that is longer. The commits of consumer groups stay for as long as the topic exists.
	//
	// Zero means 7 days. -1 means for ever.
	Retention time.Duration

	// RetentionBytes is how much of a partition is kept, at least.
	//
	// Zero means no limit, or 256 MiB for a broker in memory. Such a broker keeps less if its
	// memory is full. -1 means no limit.
	RetentionBytes int64

	// SegmentBytes is the size at which a new segment file is begun. A batch is
	// never split.
	//
	// Zero means 64 MiB.
	SegmentBytes int64

	// MaxBatchBytes is the largest batch that the topic takes, as it travels. The
	// records of a compressed one may inflate to 16 times as much, and to 64 MiB. It
	// can be raised later, but not lowered.
	//
	// Zero means 1 MiB.
	MaxBatchBytes int

	// Compact keeps the newest record of each key instead of dropping by age. A topic
	// that is there can be made to, and then stays so: off would have what is kept for
	// ever go by age.
	//
	// Zero is off, and, of a change, leaves it as it is.
	Compact bool

	// Durability says what an acks=all reply promises.
	//
	// Zero is Synced: fsynced on every in-sync replica, and on at least MinISR.
	Durability Durability

	// KeyHash is the function from a record's key to its partition. It is settled when the
	// topic is created. If clients of Kafka write to the topic too, it must be Murmur2:
	// otherwise they put a key into another partition than Samsa's producers.
	//
	// Zero is XXHash64. It matches a topic that exists with any function.
	KeyHash KeyHash

	// SegmentAge is the longest time for which a segment takes new records (Kafka's segment.ms).
	// Segments also roll as often as Retention and MaxCompactionLag require.
	//
	// Zero and -1 mean no further limit.
	SegmentAge time.Duration

	// MinCompactionLag is how long a record is safe from compaction, counted like Retention
	// (min.compaction.lag.ms). A reader that lags by less sees every record.
	//
	// Zero and -1 mean none.
	MinCompactionLag time.Duration

	// MaxCompactionLag is the time within which an overwritten or deleted value is removed
	// (max.compaction.lag.ms). Values below a minute may take a minute.
	//
	// Zero means a day, added to MinCompactionLag. -1 means no limit: a partition is compacted
	// only when half of the bytes in its full segments are new.
	MaxCompactionLag time.Duration

	// TombstoneRetention is how long a tombstone stays after compaction has removed the values
	// that it deletes (delete.retention.ms). A reader that takes longer may miss the deletion.
	//
	// Zero means a day. -1 means for ever.
	TombstoneRetention time.Duration

	// CompactAndDelete implies Compact, and applies Retention and RetentionBytes as well, even to
	// the newest record of a key (cleanup.policy=compact,delete). To stop the deletion later, set
	// both to -1.
	//
	// Zero is off, and in a change leaves the setting as it is.
	CompactAndDelete bool
}

// WithDefaults returns c with each zero field replaced by its default, in a
// cluster of that many brokers, or voters if they are more. SegmentAge, the compaction lags and
// TombstoneRetention stay zero.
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
	}
	if c.RetentionBytes == 0 {
		c.RetentionBytes = -1
		if inMemory {
			c.RetentionBytes = defaultMemoryBytes
		}
	}
	if c.SegmentBytes == 0 {
		c.SegmentBytes = defaultSegmentBytes
	}
	if c.MaxBatchBytes == 0 {
		c.MaxBatchBytes = defaultMaxBatchBytes
	}
	c.Compact = c.Compact || c.CompactAndDelete
	return c
}

// HasDefaultSize reports whether RetentionBytes of a topic in memory is the default, 256 MiB.
// Such a topic keeps less if the memory of its brokers is full. The number alone is stored, so a
// topic that was created with 256 MiB counts too.
func (c TopicConfig) HasDefaultSize() bool {
	return c.RetentionBytes == defaultMemoryBytes && !c.Compact
}

// Validate reports every problem of a complete config at once, so that a user
// fixes them in one go. The error matches [InvalidTopic].
func (c TopicConfig) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	within := func(field string, v, low, high int64) {
		if v < low || v > high {
			bad("%s is %d; it may be %d to %d", field, v, low, high)
		}
	}
	if !nameIsLegal(c.Name) {
		bad("%s", illegal(c.Name))
	}
	within("Partitions", int64(c.Partitions), 1, maxPartitions)
	within("Replicas", int64(c.Replicas), 1, MaxReplicas)
	if c.MinISR < 1 || c.MinISR > max(1, c.Replicas) {
		bad("MinISR is %d; it may be 1 to Replicas, which is %d", c.MinISR, c.Replicas)
	}
	if c.Retention != -1 && c.Retention < time.Millisecond {
		bad("Retention is %v; it may be 1ms or more, or -1 for ever", c.Retention)
	}
	if c.RetentionBytes != -1 && c.RetentionBytes < 1 {
		bad("RetentionBytes is %d; it may be 1 or more, or -1 for no limit", c.RetentionBytes)
	}
	within("SegmentBytes", c.SegmentBytes, minSegment, maxSegment)
	within("MaxBatchBytes", int64(c.MaxBatchBytes), minBatch, LargestBatch)
	if c.Durability > Unsynced {
		bad("Durability has no level %d", uint8(c.Durability))
	}
	if c.Durability == Replicated && (c.Replicas < 3 || c.MinISR < 2) {
		bad("Durability Replicated needs 3 replicas and MinISR 2; they are %d and %d", c.Replicas, c.MinISR)
	}
	if c.KeyHash.Check() != nil {
		bad("KeyHash has no value %d", uint8(c.KeyHash))
	}
	errs = append(errs, c.validateLifecycle()...)
	if len(errs) > 0 {
		return &Error{Code: InvalidTopic, Text: oneLine(errs)}
	}
	return nil
}

// succeeds reports whether a topic of the configuration before may have c from now
// on: what c may not change is the same.
func (c TopicConfig) succeeds(before TopicConfig) bool {
	return c.Name == before.Name && c.Partitions == before.Partitions && c.Durability == before.Durability && c.KeyHash == before.KeyHash
}

// String returns the level's name.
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

func nameIsLegal(name string) bool {
	if name == "" || len(name) > maxName || name == "." || name == ".." {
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

// CheckName returns nil if a topic may have that name. If not, the error matches
// [InvalidTopic].
func CheckName(name string) error {
	if nameIsLegal(name) {
		return nil
	}
	return &Error{Code: InvalidTopic, Text: illegal(name)}
}

func illegal(name string) string {
	return fmt.Sprintf("Name %.300q is not 1 to %d of a-z A-Z 0-9 . _ -, or is . or ..", name, maxName)
}

// foldName is what two names have in common that differ by case alone.
func foldName(name string) string { return strings.ToLower(name) }

// oneLine joins what is wrong, so that a log shows it in one line.
func oneLine[T any](all []T) string {
	text := make([]string, len(all))
	for i, v := range all {
		text[i] = fmt.Sprint(v)
	}
	return strings.Join(text, "; ")
}
