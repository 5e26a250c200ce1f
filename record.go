package samsa

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
)

// Types that an application names. Their fields and methods are listed here, because go doc
// does not show those of an alias.
type (
	// Offset is the number of a record in its partition. The first one is 0.
	Offset = log.Offset
	// Epoch is the leader epoch: it rises with each change of a partition's leader. The first
	// one is 0.
	Epoch = log.Epoch
	// BrokerID names a broker. The first one is 1; 0 means none.
	BrokerID = partition.BrokerID
	// PartitionID is the number of a partition in its topic. The first one is 0.
	PartitionID = partition.PartitionID
	// A Header is a named value beside a record's own. Keys may repeat.
	//
	//	Key   string
	//	Value []byte // nil is not the same as empty
	Header = log.Header
	// Durability says what an acknowledgement with AcksAll promises. The values are [Synced],
	// [Replicated] and [Unsynced].
	Durability = partition.Durability
	// Acks says when a record counts as sent. The values are [AcksAll], [AcksLeader] and
	// [AcksNone].
	Acks = partition.Acks
	// A TopicConfig says how a topic is kept. Only Name is needed. The zero value of every
	// other field is its default.
	//
	//	Name           string        // 1 to 249 of a-z A-Z 0-9 . _ -
	//	Partitions     int           // zero: 1
	//	Replicas       int           // zero: one for each broker, up to 3
	//	MinISR         int           // in-sync replicas that a write with AcksAll needs; zero: 2, or 1 with one replica
	//	Retention      time.Duration // how long records are kept; zero: 7 days; -1: for ever
	//	RetentionBytes int64         // how much of a partition is kept; zero or -1: no limit; in memory zero means 256 MiB
	//	SegmentBytes   int64         // size of a segment file; zero: 64 MiB
	//	MaxBatchBytes  int           // largest batch, as it travels; zero: 1 MiB
	//	Compact        bool          // keep the newest record of each key, and delete none by age; zero: off
	//	Durability     Durability    // zero: Synced
	//	KeyHash        KeyHash       // where ByKey puts a key; zero: XXHash64; Murmur2 if Kafka clients write to the topic too
	//
	//	SegmentAge         time.Duration // roll segments at least this often; zero: as often as retention and compaction require
	//	MinCompactionLag   time.Duration // how long a record is safe from compaction; zero or -1: none
	//	MaxCompactionLag   time.Duration // an overwritten or deleted value is gone within it; zero: a day; -1: no limit
	//	TombstoneRetention time.Duration // how long a tombstone outlives the deleted values; zero: a day; -1: for ever
	//	CompactAndDelete   bool          // compact, and apply Retention and RetentionBytes too; zero: off
	TopicConfig = partition.TopicConfig
	// KeyHash is the function from keys to partitions. It is settled when a topic is created.
	KeyHash = partition.KeyHash
	// A Partitioner chooses a record's partition. The values are [ByKey] and [Manual].
	Partitioner = partition.Partitioner
	// Compression is a way to make batches smaller. The values are [NoCompression], [Gzip],
	// [Snappy], [LZ4] and [Zstd].
	Compression = log.Compression
)

// What an acknowledgement with AcksAll promises. Synced: the record is fsynced on every in-sync
// replica. Replicated: it is in the page cache of each, and there are at least 3 replicas and
// MinISR 2. Unsynced: as Replicated, with any number of replicas.
const (
	Synced     = partition.Synced
	Replicated = partition.Replicated
	Unsynced   = partition.Unsynced
)

// When a record counts as sent. AcksAll: every in-sync replica has it. AcksLeader: the leader
// has it. AcksNone: the leader has received it.
const (
	AcksAll    = partition.AcksAll
	AcksLeader = partition.AcksLeader
	AcksNone   = partition.AcksNone
)

// The ways to compress batches. Zstd is the best choice for most data. Snappy and LZ4 take
// the least time, and Gzip the most.
const (
	NoCompression = log.NoCompression
	Gzip          = log.Gzip
	Snappy        = log.Snappy
	LZ4           = log.LZ4
	Zstd          = log.Zstd
)

// The values of TopicConfig.KeyHash. Murmur2 is the function of Kafka's clients.
const (
	XXHash64 = partition.XXHash64
	Murmur2  = partition.Murmur2
)

// The partitioners. ByKey sends records with equal keys to one partition. Records without a
// key fill a batch for one partition, then a batch for the next. Manual uses Record.Partition.
//
// A producer uses the KeyHash of the topic. ByKey.Partition knows no topic, and uses [XXHash64]:
// call TopicInfo.Config.KeyHash.Partition instead.
var (
	ByKey  Partitioner = partition.ByKey
	Manual Partitioner = partition.Manual
)

// A Record is what producers send and consumers receive.
//
// A producer ignores Offset and Epoch, and also Partition, unless its Partitioner is [Manual].
// The memory of a received record never changes. You may keep it, but must not write to it. A
// record that is kept holds its whole batch in memory.
type Record struct {
	Topic     string
	Partition PartitionID
	Offset    Offset
	Epoch     Epoch // the leader epoch in which it was written
	// Time has a precision of one millisecond. Zero means the time of the send. A time that is
	// more than an hour ahead is refused with [ErrInvalidTimestamp]. Any past time is accepted:
	// Retention counts from the later of Time and the record's arrival.
	Time    time.Time
	Key     []byte // nil: none; empty is a key
	Value   []byte // nil: a tombstone
	Headers []Header

	topicID partition.UUID // tells a topic from an earlier one of its name; zero: any of that name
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

// StoredPartition returns the partition of a received record as [ExternalOffsets] names it.
func (r Record) StoredPartition() StoredPartition {
	return StoredPartition{Topic: r.Topic, TopicID: r.topicID.String(), Partition: r.Partition}
}

func (r *Record) toProduce() produce.Record {
	at := int64(produce.Now)
	if !r.Time.IsZero() {
		at = millis(r.Time)
	}
	return produce.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: at}
}

// millis is t.UnixMilli, or the nearest to it that 64 bits hold.
func millis(t time.Time) int64 {
	return min(max(t.Unix(), math.MinInt64/1000), math.MaxInt64/1000-1)*1000 + int64(t.Nanosecond()/1e6)
}

// place fills in the place of the record that stands n behind the first.
func (r *Record) place(first produce.Placed, n int) {
	r.topicID, r.Partition, r.Offset, r.Epoch = first.TopicID, first.Partition, first.Offset+Offset(n), first.Epoch
}
