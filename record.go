package samsa

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/notbefore"
	"github.com/samsalog/samsa/partition/produce"
)

// These types are aliases. Their fields are listed here because go doc does not show the fields of
// an alias.
type (
	// Offset is the position of a record in its partition, starting at 0.
	Offset = log.Offset
	// Epoch is a partition's leader epoch. It starts at 0 and increases with each change of leader.
	Epoch = log.Epoch
	// BrokerID identifies a broker. IDs start at 1, and 0 means no broker.
	BrokerID = partition.BrokerID
	// PartitionID is the number of a partition within its topic, starting at 0.
	PartitionID = partition.PartitionID
	// A Header is a key-value pair attached to a record. A record may have several headers with the
	// same key.
	//
	//	Key   string
	//	Value []byte // nil and empty are distinct
	Header = log.Header
	// Durability is the guarantee that a topic gives for records acknowledged with [AcksAll]. The
	// values are [Synced], [Replicated] and [Unsynced].
	Durability = partition.Durability
	// Acks selects when a record is acknowledged to its producer. The values are [AcksAll],
	// [AcksLeader] and [AcksNone].
	Acks = partition.Acks
	// TopicConfig is the configuration of a topic. Only Name is required. For every other field,
	// the zero value selects the default. A limit that you set does not wait for handlers, even if it equals the default.
	//
	//	Name           string        // 1 to 249 characters from a-z A-Z 0-9 . _ -
	//	Partitions     int           // number of partitions; default 1
	//	Replicas       int           // replication factor; default one per broker, up to 3
	//	MinISR         int           // in-sync replicas required for a write with AcksAll; default 2, or 1 with one replica
	//	Retention      time.Duration // how long records are kept; default 7 days, and until they are handled; -1 for no limit
	//	RetentionBytes int64         // bytes kept per partition; default no limit, or 256 MiB in memory; -1 for no limit
	//	SegmentBytes   int64         // size at which a new segment file is started; default 64 MiB
	//	MaxBatchBytes  int           // maximum size of a batch after compression; default 1 MiB
	//	Compact        bool          // keep the latest record of each key instead of deleting records by age
	//	Durability     Durability    // default Synced
	//	KeyHash        KeyHash       // hash function of ByKey; default Murmur2, or XXHash64 if one of the application's topics has that by default
	//
	//	SegmentAge         time.Duration // roll segments at least this often; by default, as often as retention and compaction require
	//	MinCompactionLag   time.Duration // how long a record is safe from compaction; zero or -1 for no minimum
	//	MaxCompactionLag   time.Duration // an overwritten or deleted value is removed within this time; default MinCompactionLag plus a day; -1 for no limit
	//	TombstoneRetention time.Duration // how long a tombstone outlives the values that it deletes; default a day, and until it is handled; -1 for no limit
	//	CompactAndDelete   bool          // compact, and also apply Retention and RetentionBytes
	//
	//	LogAppendTime     bool          // the leader replaces each record's timestamp with the time of the append
	//	MaxTimestampAge   time.Duration // older timestamps are rejected; zero or -1 for no limit
	//	MaxTimestampAhead time.Duration // timestamps further in the future are rejected; default an hour; -1 for no limit
	//
	//	KeyHistory bool // index every record by its key; Retention and RetentionBytes then default to no limit
	//
	//	Defaults TopicDefaults // in the configuration of an existing topic: the values that nobody has chosen
	//
	// # Defaults
	//
	// A topic remembers whether its Retention, RetentionBytes and KeyHash were chosen. TopicInfo.Config has the effective
	// values, and marks the others in Defaults, so passing it back changes no choice. Backups and supporting topics keep the
	// choices. In a topic from Apache Kafka, or from before metadata level 16, seven days and 256 MiB count as defaults.
	//
	// The defaults wait for a group of handlers in the inputs of its running instances or, while all are stopped, of the
	// last ones. For a process, that group is NAME.inputs. A job with a copy in a wait topic holds nothing, and Samsa's own
	// topics have their own rules. While a group's coordinator is unavailable, the broker deletes nothing by default, and
	// logs a warning. A send that finds no space on the leader of held records names their group in its error. Once the
	// group has caught up or is deleted, the records go within about a minute, or an hour on an idle broker without a
	// replica of the group's offsets.
	//
	// A declared limit is also postponed if a broker cannot tell whether it would delete held records. An App tries again
	// after a minute at first, and hourly at last. Once applied, the limit is hard, also for records that expire a minute
	// later.
	//
	// # Deletion
	//
	// A broker deletes records a second after its start, and then every 10 s. RetentionBytes counts the bytes below the high
	// watermark, including aborted records. A broker frees whole segments, but if it is short of space, it also rewrites the
	// oldest one without its deleted records, provided that this frees enough and the copy fits. After the first deletion in
	// a segment, that accepts records for at most about an hour, or two if its broker crashes.
	//
	// Files count toward [Config.DiskLimit] until they are removed. Those of expired records go before those of deleted
	// topics, and a topic can be created again at once. Each deleted partition costs a few fsyncs first, so deleting
	// thousands at once delays a failover by seconds.
	//
	// An unread record that expires while its broker is stopped gets one more day. A group counts for that if it has a
	// commit for the topic, or a member that subscribes to it. A clean stop of up to a minute does not count, and a brief
	// run between two long stops does not use up the day.
	//
	// # Compaction
	//
	// The deleted value of a tombstone goes on time, even while the tombstone waits for handlers. A replica that has missed
	// a removed tombstone is rebuilt from the leader. The topics for committed offsets and dead letters are compacted, so
	// Retention does not apply to them. Compaction takes about 20 MiB of memory, plus one bit per record.
	TopicConfig = partition.TopicConfig
	// TopicDefaults marks those of Retention, RetentionBytes and KeyHash in a [TopicConfig] that nobody has
	// chosen. It repeats their values, so assigning another value to a setting makes it a choice. To choose the
	// same value, set it in a new TopicConfig.
	TopicDefaults = partition.TopicDefaults
	// KeyHash is the hash function that maps keys to partitions. It is fixed when a topic is
	// created. The values are [Murmur2] and [XXHash64]. Zero leaves the choice to the cluster.
	KeyHash = partition.KeyHash
	// A Partitioner chooses the partition of a record. The built-in ones are [ByKey] and [Manual].
	// Its method is:
	//
	//	Partition(key []byte, partitions int) (PartitionID, bool)
	//
	// It returns a partition from 0 to partitions-1, or false if any will do. It must not retain key,
	// and must be safe for concurrent use.
	Partitioner = partition.Partitioner
	// Compression is the codec that compresses batches. The values are [NoCompression], [Gzip],
	// [Snappy], [LZ4] and [Zstd].
	Compression = log.Compression
)

// UseDefault makes [Client.AlterTopic] return Retention, RetentionBytes or TombstoneRetention to its default.
const UseDefault = partition.UseDefault

// These are the values of [Durability]. They define what an acknowledgement with [AcksAll]
// guarantees:
//   - Synced: the record has been fsynced on every in-sync replica. This is the default.
//   - Replicated: the record is in the page cache of every in-sync replica. The topic needs at
//     least 3 replicas and a MinISR of at least 2.
//   - Unsynced: like Replicated, but with any number of replicas. It is meant for tests and caches.
const (
	Synced     = partition.Synced
	Replicated = partition.Replicated
	Unsynced   = partition.Unsynced
)

// These are the values of [Acks]. They define when a record is acknowledged:
//   - AcksAll: when every in-sync replica has stored it. This is the default.
//   - AcksLeader: when the leader has stored it.
//   - AcksNone: as soon as the leader has received it.
const (
	AcksAll    = partition.AcksAll
	AcksLeader = partition.AcksLeader
	AcksNone   = partition.AcksNone
)

// These are the values of [Compression]. Zstd is the best choice for most data. Snappy and LZ4 use
// the least CPU time, and Gzip the most.
const (
	NoCompression = log.NoCompression
	Gzip          = log.Gzip
	Snappy        = log.Snappy
	LZ4           = log.LZ4
	Zstd          = log.Zstd
)

// These are the values of [KeyHash]. Murmur2 is the function of Kafka's Java client. It is the
// default, except in a cluster in which one of the application's topics has XXHash64.
const (
	Murmur2  = partition.Murmur2
	XXHash64 = partition.XXHash64
)

// These are the built-in partitioners. ByKey sends records with equal keys to the same partition.
// Records without a key fill a batch for one partition, then a batch for the next, and skip
// those without a leader or, with AcksAll, below MinISR. Manual sends each record to its Record.Partition.
//
// A producer hashes keys with the topic's KeyHash. A direct call of ByKey.Partition does not know
// the topic and always uses [XXHash64], so to compute a key's partition, call
// TopicInfo.Config.KeyHash.Partition instead.
var (
	ByKey  Partitioner = partition.ByKey
	Manual Partitioner = partition.Manual
)

// A Record is the unit of data that producers send and consumers receive.
//
// A producer ignores Offset and Epoch. It also ignores Partition, unless its Partitioner is
// [Manual].
//
// The memory of a received record is never reused. You may retain it, but must not modify it.
// Retaining a record keeps its whole batch in memory.
type Record struct {
	Topic     string
	Partition PartitionID
	Offset    Offset
	Epoch     Epoch // the leader epoch in which the record was written
	// Time is the record's timestamp, with millisecond precision. If it is zero, the producer uses
	// the current time. By default, a time more than an hour in the future is rejected with
	// [ErrInvalidTimestamp], and any past time is accepted, because retention counts from the later
	// of Time and the record's arrival. A topic may set other limits. If it has LogAppendTime, the
	// leader replaces Time with its own.
	Time    time.Time
	Key     []byte // nil means no key; an empty slice is a valid key
	Value   []byte // nil makes the record a tombstone
	Headers []Header

	topicID partition.UUID // distinguishes the topic from deleted ones of the same name; zero matches any
}

// Equal reports whether all exported fields of r and other are equal. Times are compared with
// [time.Time.Equal]. A nil key, value or header value differs from an empty one. Use Equal instead
// of reflect.DeepEqual, which also compares the topic ID that a received record carries.
func (r Record) Equal(other Record) bool {
	same := func(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }
	return r.Topic == other.Topic && r.Partition == other.Partition && r.Offset == other.Offset && r.Epoch == other.Epoch &&
		r.Time.Equal(other.Time) && same(r.Key, other.Key) && same(r.Value, other.Value) &&
		slices.EqualFunc(r.Headers, other.Headers, func(a, b Header) bool { return a.Key == b.Key && same(a.Value, b.Value) })
}

// Header returns the value of the last header with the given name, and whether there is one.
func (r Record) Header(name string) (value []byte, ok bool) {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return h.Value, true
		}
	}
	return nil, false
}

// StoredPartition returns the key under which [ExternalOffsets] stores the offset for a received
// record's partition.
func (r Record) StoredPartition() StoredPartition {
	return StoredPartition{Topic: r.Topic, TopicID: r.topicID.String(), Partition: r.Partition}
}

func (r *Record) toProducerRecord() produce.Record {
	at := int64(produce.Now)
	if !r.Time.IsZero() {
		at = unixMillis(r.Time)
	}
	return produce.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: at}
}

// unixMillis is like t.UnixMilli, but saturates instead of overflowing.
func unixMillis(t time.Time) int64 {
	return min(max(t.Unix(), math.MinInt64/1000), math.MaxInt64/1000-1)*1000 + int64(t.Nanosecond()/1e6)
}

// setPosition sets the partition, offset and epoch of r, which was stored n records after first.
func (r *Record) setPosition(first produce.RecordMetadata, n int) {
	r.topicID, r.Partition, r.Offset, r.Epoch = first.TopicID, first.Partition, first.Offset+Offset(n), first.Epoch
}

// NotBefore returns a header that schedules a record: the handlers of package service/handle do not
// start it before t. Other consumers receive the record immediately. See also [TypedTopic.SendAt].
//
// A scheduled record holds up nothing while it waits. When it is due, it joins the order of its key
// like a record that has just been sent.
//
// The record must survive until t even if no handler runs, so a send fails with
// [ErrInvalidTimestamp] if t is further ahead than the topic's Retention or 366 days, or if the topic
// is compacted or has RetentionBytes other than the default of an in-memory broker. A time in the past
// is always accepted.
//
// Give long delays a separate topic, whose Retention also covers the time that handlers may be down.
// With a service.App, prefer service.At, which does not depend on Retention.
//
// The handler's clock decides when a record is due. Records that are already due when they are first
// read keep their log order. After a restart or rebalance, one that is due but has not started joins
// its key's queue anew. Once handlers have read a scheduled record, an offset reset does not skip it,
// and package service/jobs can cancel it for their group.
//
// Kafka clients can set the header "samsa-not-before" to an RFC 3339 time, which is not checked against
// the topic's retention. A malformed time makes the record a dead letter.
func NotBefore(t time.Time) Header { return notbefore.Header(t) }
