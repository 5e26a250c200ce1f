package partition

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
)

// Partition-level messages between clients and brokers. Batches are carried in the Data of the
// transport frame, never inside the message.
type (
	// ProduceRequest appends one batch to one partition. The batch is the only element of the
	// frame's Data.
	ProduceRequest struct {
		ID        ID
		Epoch     Epoch // leader epoch known to the sender; log.NoEpoch accepts any
		Acks      Acks
		TimeoutMs int32 // how long the leader may wait for the ISR

		// Built is the uncompressed size of the batch if a [log.Builder] in this process built it
		// and only its producer has had access to it since. The leader may skip validating the
		// records of such a batch. The field is never encoded, so a batch received over the network
		// has Built 0 and is validated.
		Built int

		// Transaction is the transactional ID of a transactional batch, and otherwise empty. With
		// Join, the leader adds the partition to the producer's transaction (KIP-890). Without it, the
		// producer must have done so.
		Transaction string
		Join        bool
		// DeferJoin lets the leader skip that, because the producer will name the partition when it
		// ends the transaction.
		DeferJoin bool
		// NewWork means that the transaction consumes no records. A broker that is short of space refuses
		// it as early as a batch outside of transactions.
		NewWork bool
		// Purpose counts only in the command topic of a scheduler.
		Purpose Purpose

		// MayResume lets the batch have any sequence if the log may have forgotten its producer, or is
		// younger than it. Only Kafka's clients need that. ProducerIssuedAt is the metadata offset at
		// which the producer got its ID, or 0 unless that was within [NewProducerAge].
		MayResume        bool
		ProducerIssuedAt log.Offset

		// PerKey makes the condition of a [ProduceIfRequest] apply to the key of the batch's records.
		// It needs a topic with KeyHistory. Other requests ignore it.
		PerKey bool
	}

	// ProduceResponse is the response to a [ProduceRequest]. With OK, First and Epoch are the
	// batch's first offset and leader epoch. With NotLeader and FencedEpoch, Leader and Epoch are
	// the leader and epoch known to the responding broker.
	ProduceResponse struct {
		Code   Code
		First  log.Offset
		Epoch  Epoch
		Leader BrokerID

		// Start is the log start offset, and AppendTime is the timestamp that the leader has given
		// to the batch's records if the topic has LogAppendTime, in milliseconds since the Unix
		// epoch. Both are set only with OK, and are 0 from a broker of an earlier release.
		Start      log.Offset
		AppendTime int64

		// Reason may say what fills the disk. It is set only with DiskFull.
		Reason string
		// TransactionBytes tells the sender of a transactional batch how much output the free space allows in
		// one transaction. It is 0 if the broker sets no limit.
		TransactionBytes int64
	}

	// ReadRequest fetches committed records from partitions that have the same leader. The broker
	// delays the response until MinBytes are available, a partition has an error or more records than
	// fit, or MaxWaitMs has passed.
	//
	// The response ends at the stable offset, the first offset of the oldest undecided transaction.
	// Markers and aborted batches are replaced by batches without records.
	ReadRequest struct {
		MaxWaitMs  int32
		MinBytes   int32
		MaxBytes   int32
		Partitions []ReadPartition

		// Uncommitted returns the batches as they are stored, up to the high watermark.
		Uncommitted bool

		// Fill requests all batches that fit, even if the broker must copy them. Otherwise it may stop at
		// the end of a cache chunk or a segment, as brokers of earlier releases always do.
		Fill bool

		// Remote is not encoded. The broker sets it for a caller in another process, which then gets full
		// responses while it is behind.
		Remote bool
	}
	// ReadPartition requests whole batches of one partition, starting with the batch that contains
	// offset From.
	ReadPartition struct {
		ID       ID
		Epoch    Epoch // leader epoch known to the reader; log.NoEpoch accepts any
		From     log.Offset
		MaxBytes int32 // the first batch is returned even if it is larger
	}

	// ReadResponse has one result per partition, in the order of the request. Data[i] of the frame
	// holds the batches of Partitions[i].
	ReadResponse struct{ Partitions []ReadAnswer }
	// ReadAnswer is the result of a read for one partition. HighWatermark and Start are also set if
	// Code is OutOfRange.
	ReadAnswer struct {
		Code          Code
		HighWatermark log.Offset
		Start         log.Offset
		Epoch         Epoch // Epoch and Leader are set as in ProduceResponse
		Leader        BrokerID

		// Removed is the offset below which compaction may have removed tombstones by the time the
		// batches were read. It is valid only with RemovedKnown, which also means that compaction had
		// seen no key at or above HighWatermark. RemovedKnown is false in a fetch session, after an
		// error, from Kafka or a broker of an earlier release, and while a new leader does not know
		// its high watermark.
		Removed      log.Offset
		RemovedKnown bool

		// Undecided is HighWatermark minus the stable offset; see [ReadAnswer.Stable].
		Undecided log.Offset
	}

	// InfoRequest queries a partition's leader for its offsets, or any replica for damage to its
	// log.
	InfoRequest struct {
		ID   ID
		Size bool // also return the replica's size, which takes longer

		Transactions bool  // also return Open
		Producers    int32 // also return up to this many Producers

		// FindNext also returns Next, for a reader whose position is From.
		FindNext bool
		From     log.Offset

		// Confirm makes the leader first confirm that it has not been replaced, so that the offsets cover all records
		// that were committed before the request. The adapter for Kafka ignores it.
		Confirm bool
	}
	// InfoResponse is the response to an [InfoRequest]. Code is NotAvailable until the leader knows
	// its high watermark.
	InfoResponse struct {
		Code          Code
		Epoch         Epoch
		Leader        BrokerID
		Start         log.Offset
		HighWatermark log.Offset
		End           log.Offset
		Followers     []FollowerAnswer // the other replicas, sorted by ID
		Damage        string           // damage to the responder's replica, leader or not; empty if none
		Size          int64            // replica size in bytes; 0 if empty, not requested, or unsupported by the broker

		// EpochsSinceStart is Epoch minus the leader epoch of the record at Start. It is 0 if there
		// is no such record, and from a broker of an earlier release.
		EpochsSinceStart Epoch

		// Undecided is HighWatermark minus the stable offset; see [InfoResponse.Stable].
		Undecided log.Offset
		// ReadAhead is how far the stable offset relies on commit markers that are not committed yet. A
		// failover can move it back that far, until the markers are written again.
		ReadAhead log.Offset

		// Next is the first offset at or after the request's From that has a visible or undecided
		// record, or HighWatermark if there is none. The search is bounded, so Next may be too low, but
		// never too high. NextKnown is false without FindNext, and from a broker of an earlier release.
		Next      log.Offset
		NextKnown bool

		// Open has the oldest [MaxOpenTransactions] transactions that have no marker, oldest first.
		Open []OpenTransaction

		// Producers is the result of [log.Log.Producers]. It is empty from a broker of an earlier release.
		Producers []log.ProducerState
	}
	// OpenTransaction is a transaction that has batches in a partition, but no marker.
	OpenTransaction struct {
		ProducerID    int64
		ProducerEpoch int16
		First         log.Offset // offset of its first batch
		AgeMs         int64      // time since the leader's replica stored or loaded that batch
	}
	// FollowerAnswer is the replication progress of one follower, as seen by the leader.
	FollowerAnswer struct {
		ID   BrokerID
		Held log.Offset // the follower has all records below it; -1 if unknown in this epoch
	}

	// FindTimeRequest looks up the first committed record whose timestamp is at or after Time, in
	// milliseconds since the Unix epoch. It is sent to the partition's leader.
	FindTimeRequest struct {
		ID   ID
		Time int64

		// Uncommitted searches all records below the high watermark, even aborted ones. Otherwise only
		// the records that a [ReadRequest] would return are found.
		Uncommitted bool
	}
	// FindMaxTimeRequest looks up the first committed record with the greatest timestamp. It is sent
	// to the partition's leader.
	FindMaxTimeRequest struct {
		ID          ID
		Uncommitted bool // as in FindTimeRequest
	}
	// FindTimeResponse is the response to a [FindTimeRequest] or a [FindMaxTimeRequest]. If there is
	// no such record, Found is false and Offset is the stable offset, or with Uncommitted the high
	// watermark. Code is NotAvailable until the leader knows its high watermark.
	FindTimeResponse struct {
		Code   Code
		Epoch  Epoch // Epoch and Leader are set as in ProduceResponse
		Leader BrokerID
		Found  bool
		Offset log.Offset
	}

	// DeleteBeforeRequest asks a partition's leader to delete the records below offset Before. A
	// Before of -1 deletes all committed records.
	DeleteBeforeRequest struct {
		ID     ID
		Before log.Offset
	}
	// DeleteBeforeResponse is the response to a [DeleteBeforeRequest]. Start is the new log start
	// offset or, if the deletion failed, the offset at which the log would have started. Code is
	// OutOfRange if Before is above the high watermark.
	DeleteBeforeResponse struct {
		Code   Code
		Epoch  Epoch // Epoch and Leader are set as in ProduceResponse
		Leader BrokerID
		Start  log.Offset
	}

	// MetadataRequest long-polls a broker for its [Image]. The broker delays the response until its
	// image is newer than After, or has the same offset but a different controller, or until
	// MaxWaitMs has passed.
	MetadataRequest struct {
		After      log.Offset // Offset of the caller's image; -1 requests an immediate response
		Controller BrokerID   // Controller of the caller's image
		MaxWaitMs  int32
		Cluster    UUID // Cluster of the caller's image
	}
	// Image is one broker's view of the complete cluster metadata, and the response to a
	// [MetadataRequest]. The response omits Brokers and Topics if there has been no record since
	// the caller's image.
	Image struct {
		Cluster    UUID
		Offset     log.Offset // offset of the last metadata entry included
		Controller BrokerID   // as known to the responding broker
		Voters     []BrokerID
		Brokers    []Broker // sorted by ID
		Topics     []Topic  // sorted by name
		Level      int32    // metadata level; 0 means 1

		Resize      Resize                      // the most recent resize
		Replication map[UUID]ReplicationHistory // by topic ID; nil if no topic has been through a resize

		Recovery Recovery // zero unless the cluster was recovered from a lost quorum

		PinnedLeaders []PinLeader // in the order of [ID.Compare]

		// Restored has the ID of every topic that a restore has created. The value is the topic's mark,
		// or "" if the restore has finished or the topic was deleted.
		Restored map[UUID]string

		// Predecessors lists the cluster's IDs from before its recoveries from a lost quorum, oldest
		// first. Like Cluster, it is not stored in records.
		Predecessors []UUID

		// Age is the time since the cluster was founded. It is negative unless the responding broker has
		// taken part in that. ReportsAge is false for Apache Kafka.
		Age        time.Duration
		ReportsAge bool

		// PartitionCounts is the result of [Table.PartitionCounts] on the responding broker.
		PartitionCounts map[UUID][]int32

		Placements     map[ID]Placement // nil if all are zero
		VoterPlacement VoterPlacement

		ACLsChangedAt log.Offset // of the latest ChangeACLs record; 0 if there is none
		ACLsEnforced  bool
	}

	// CreateTopicRequest asks the controller to create a topic.
	CreateTopicRequest struct {
		Config       TopicConfig
		KafkaConfigs string // see Topic.KafkaConfigs

		// ChooseKeyHash lets the controller choose the hash if Config has none. Otherwise it is
		// XXHash64, on which the programs of releases up to 0.9.0 may rely.
		ChooseKeyHash bool
	}
	// CreateTopicResponse is the response to a [CreateTopicRequest]. With OK or TopicExists, Topic
	// is the topic's ID and Offset is a metadata offset at which the topic exists. If the request
	// was rejected, Text gives the reason.
	CreateTopicResponse struct {
		Code       Code
		Text       string
		Topic      UUID
		Offset     log.Offset
		Controller BrokerID // set with NotController; NoBroker if the controller is unknown
		Existed    bool     // with OK: another request created this user topic. Earlier releases never set it
	}
)

// MaxOpenTransactions limits the length of [InfoResponse].Open.
const MaxOpenTransactions = 1000

// Stable returns the stable offset, Kafka's LSO: all transactions below it are decided. It equals
// HighWatermark unless a transaction is open.
func (p ReadAnswer) Stable() log.Offset { return p.HighWatermark - p.Undecided }

// Stable returns the stable offset, like [ReadAnswer.Stable].
func (m InfoResponse) Stable() log.Offset { return m.HighWatermark - m.Undecided }

// Held returns the offset below which follower id has all records. It returns -1 if that is
// unknown, for example because the leader has not learned of the follower yet.
func (m *InfoResponse) Held(id BrokerID) log.Offset {
	i := slices.IndexFunc(m.Followers, func(f FollowerAnswer) bool { return f.ID == id })
	if i < 0 {
		return -1
	}
	return m.Followers[i].Held
}

// A Purpose says what the commands in a batch are for. A broker that is short of space still accepts
// those that start no job.
type Purpose uint8

// The purposes of a batch.
const (
	ForWork     Purpose = iota // any batch
	ForJobQuery                // queries for the status of jobs
	ForJobEnd                  // cancellations, and reports of jobs that have ended
	PurposeCount
)

// Acks selects when the leader acknowledges a write, like Kafka's acks setting.
type Acks int8

// The acknowledgement modes. The zero value is the safest.
const (
	AcksAll    Acks = iota // once the records are committed; see Durability
	AcksLeader             // once the leader has written the records, and fsynced them if the topic is Synced
	AcksNone               // once the leader has received the records, without waiting for the write
)

// String returns the setting's name.
func (a Acks) String() string {
	switch a {
	case AcksAll:
		return "all"
	case AcksLeader:
		return "leader"
	case AcksNone:
		return "none"
	default:
		return fmt.Sprintf("acks %d", int8(a))
	}
}
