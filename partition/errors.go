package partition

import (
	"strconv"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/acl"
)

// A Code is an error code in the protocol between brokers and clients. The numbers are part of the
// wire format and never change. Code implements error and is comparable, so errors.Is(err,
// partition.NotLeader) works on both ends of a connection. The zero value, OK, is not an error;
// [Code.Err] converts it to nil.
type Code int16

// The error codes. The comments give the meaning of each code and how the recipient should react.
const (
	OK                   Code = 0
	Internal             Code = 1  // the peer had an internal error; retry elsewhere or later
	Malformed            Code = 2  // the request is unparsable or inconsistent, which is a bug; do not retry
	Unsupported          Code = 3  // this release does not support the request
	Denied               Code = 4  // permanent: the broker's authorizer rejected the request
	UnknownTopic         Code = 10 // retry until the topic appears in the metadata or the deadline passes
	UnknownPartition     Code = 11 // retry as for UnknownTopic
	TopicExists          Code = 12 // permanent: the topic exists with a different configuration
	InvalidTopic         Code = 13 // permanent: invalid name or configuration
	TopicDeleted         Code = 14 // permanent, because topic IDs are never reused; matches UnknownTopic
	TopicIDUsed          Code = 15 // permanent: a restore asks for a topic ID that this cluster has used
	NotRestoring         Code = 16 // permanent: the topic does not have the request's restore mark
	NotLeader            Code = 20 // refresh the metadata and retry at the leader
	FencedEpoch          Code = 21 // the request's leader epoch is older than the leader's
	UnknownEpoch         Code = 22 // the request's leader epoch is newer than the broker's, whose metadata is behind
	StaleBroker          Code = 23 // the sender's broker epoch is outdated
	OutOfRange           Code = 24 // the offset is before the start of the log or past its end
	NotAvailable         Code = 25 // a new leader does not know its high watermark yet, or the topic is being restored; retry
	SnapshotRequired     Code = 26 // compaction removed tombstones that the follower has not seen; it must rebuild its replica
	ReplicaDamaged       Code = 27 // the only replica is damaged and cannot lead until an operator acts; matches log.ErrCorrupt
	TimestampTooOld      Code = 28 // a timestamp is older than MaxTimestampAge or, on Kafka, Retention; nothing was written; matches InvalidTimestamp
	OutOfResources       Code = 29 // the broker is out of file descriptors or memory; nothing was written; retry
	NotEnoughReplicas    Code = 30 // the ISR is smaller than MinISR; nothing was written; retry
	NotEnoughAfterAppend Code = 31 // the ISR shrank below MinISR after the append; the outcome is unknown
	CorruptBatch         Code = 32 // the batch failed validation; nothing was written
	BatchTooLarge        Code = 33 // exceeds MaxBatchBytes or the decompression limit; nothing was written
	TimedOut             Code = 34 // not committed within the request's timeout; the outcome is unknown
	Resigned             Code = 35 // the broker lost leadership during the write; the outcome is unknown
	StorageFailed        Code = 36 // the broker's disk failed; the outcome is unknown
	DiskFull             Code = 37 // the broker's disk is full; nothing was written
	InvalidTimestamp     Code = 38 // a timestamp is more than MaxTimestampAhead in the future; nothing was written
	MissingKey           Code = 39 // a record for a topic with Compact or KeyHistory has no key; nothing was written
	NotController        Code = 40 // retry at the controller
	StalePartitionEpoch  Code = 41 // the ISR proposal is based on an outdated partition state
	IneligibleReplica    Code = 42 // a proposed member is fenced, unknown or has another broker epoch; nothing was applied
	NotAttempted         Code = 43 // the controller did not attempt the change; nothing was applied
	NewLeaderElected     Code = 44 // the change was applied and ended the leader epoch
	UnknownBroker        Code = 45 // the broker is not registered and must register
	DuplicateBroker      Code = 46 // a live broker with a different data directory has the same ID
	InvalidReplicas      Code = 47 // the named or available brokers cannot host the replicas
	InvalidVoters        Code = 48 // the requested change of the voters is not possible
	BrokerInUse          Code = 49 // the broker is running, hosts replicas or is a voter
	NotCoordinator       Code = 50 // find the group's coordinator again
	CoordinatorLoading   Code = 51 // the coordinator is still loading its state; retry soon
	UnknownMember        Code = 52 // give up all partitions and rejoin with epoch 0
	FencedMember         Code = 53 // react as for UnknownMember
	StaleMember          Code = 54 // the commit's member epoch does not cover that partition
	UnknownGroup         Code = 55 // permanent: the group does not exist
	GroupNotEmpty        Code = 56 // permanent: the group still has members
	FencedInstance       Code = 57 // another member has taken over the instance ID; stop
	UnreleasedInstance   Code = 58 // another member holds the instance ID; retry after its session has ended
	WrongPartition       Code = 59 // a record for a topic with KeyHistory is not in its key's partition; only clients report it
	OutOfSequence        Code = 60 // the producer's previous batch is missing; nothing was written
	UnknownProducer      Code = 61 // the log may have expired the producer's state; nothing was written
	StaleProducer        Code = 62 // the log has a newer epoch of the producer; nothing was written

	FencedProducer            Code = 63 // permanent: another producer has taken over the transactional ID
	TransactionAborted        Code = 64 // the coordinator has aborted the transaction; the producer may begin another
	InvalidTransactionState   Code = 65 // the producer has no open transaction that fits the request; nothing was written
	TransactionCompleting     Code = 66 // the markers of the previous transaction are being written; nothing was written; retry
	UnknownTransaction        Code = 67 // the transactional ID has expired, or has another producer ID; initialize it again
	InvalidTransactionTimeout Code = 68 // permanent: the transaction timeout is out of range

	// A request that would exceed a limit changes nothing, and is not retried. Each limit has its own code,
	// because most responses have no text. All of them match LimitExceeded.
	LimitExceeded       Code = 70
	TooManyPartitions   Code = 71
	TooManyGroups       Code = 72
	TooManyMembers      Code = 73
	TooManyOffsets      Code = 74
	TooManyTransactions Code = 75
	CommitTooLarge      Code = 76
)

var codeText = map[Code]string{
	OK: "ok", Internal: "internal error", Malformed: "malformed request", Unsupported: "unsupported", Denied: "not allowed by the broker's Config.Authorize",
	UnknownTopic: "topic does not exist", UnknownPartition: "partition does not exist", TopicExists: "topic exists with another configuration", InvalidTopic: "invalid topic", TopicDeleted: "topic was deleted",
	TopicIDUsed: "this cluster has used the topic ID before", NotRestoring: "the restore has finished, or another one has created the topic",
	NotLeader: "not the leader", FencedEpoch: "leader epoch is fenced", UnknownEpoch: "leader epoch is not known yet",
	StaleBroker: "stale broker epoch", OutOfRange: "offset out of range", NotAvailable: "offset not available yet", SnapshotRequired: "tombstones are gone: begin anew",
	NotEnoughReplicas: "fewer replicas in sync than MinISR", NotEnoughAfterAppend: "fewer replicas in sync than MinISR after the write",
	CorruptBatch: "corrupt batch", BatchTooLarge: "batch too large", TimedOut: "timed out", Resigned: "leader resigned",
	TimestampTooOld: "record time is older than the topic's Retention or MaxTimestampAge allows: leave the time empty, or raise that limit with AlterTopic",
	OutOfResources:  "broker is out of file descriptors or memory",
	StorageFailed:   "storage failed", DiskFull: "disk full", InvalidTimestamp: "record time is too far ahead", MissingKey: "compacted topic needs a key in each record", NotController: "not the controller",
	StalePartitionEpoch: "stale partition epoch", IneligibleReplica: "ineligible replica", NotAttempted: "not attempted",
	NewLeaderElected: "new leader elected", UnknownBroker: "unknown broker", DuplicateBroker: "duplicate broker", InvalidReplicas: "impossible replicas", InvalidVoters: "impossible change of the voters", BrokerInUse: "broker is in use",
	NotCoordinator: "not the coordinator", CoordinatorLoading: "coordinator is loading", UnknownMember: "unknown member",
	FencedMember: "fenced member epoch", StaleMember: "stale member epoch", UnknownGroup: "unknown group",
	GroupNotEmpty: "group is not empty", FencedInstance: "fenced instance id", UnreleasedInstance: "unreleased instance id",
	OutOfSequence: "the producer's last batch is missing", UnknownProducer: "the log has forgotten the producer",
	StaleProducer:  "the producer has a newer epoch",
	WrongPartition: "a topic with KeyHistory stores each record in the partition that its KeyHash gives: use the default partitioner of Samsa's producer",
	ReplicaDamaged: "the only replica is corrupt: Partition.Info names the damage; restore a backup as \"samsa status\" describes, or else stop its broker and run \"samsa repair\", which drops records",

	FencedProducer:            "another producer has taken over the transactional ID",
	TransactionAborted:        "the coordinator has aborted the transaction",
	InvalidTransactionState:   "the producer has no such open transaction",
	TransactionCompleting:     "the previous transaction is still being completed",
	UnknownTransaction:        "unknown transactional ID or producer ID",
	InvalidTransactionTimeout: "invalid transaction timeout",

	LimitExceeded:       "a limit of the broker is reached",
	TooManyPartitions:   "too many partitions; delete topics, or raise the broker's Config.MaxPartitions (-max-partitions)",
	TooManyGroups:       "too many groups; delete some, or raise the broker's Config.MaxGroups (-max-groups)",
	TooManyMembers:      "too many group members or subscriptions; close consumers, or raise the broker's Config.MaxMembers (-max-members)",
	TooManyOffsets:      "too many committed offsets; delete groups, or raise the broker's Config.MaxOffsets (-max-offsets)",
	TooManyTransactions: "too many transactional IDs or open transactions; reuse IDs, or raise the broker's Config.MaxTransactionalIDs (-max-transactional-ids)",
	CommitTooLarge:      "commit too large; commit fewer partitions at once, or raise the broker's Config.MaxCommitBytes (-max-commit-bytes)",
}

// Error describes the problem without naming the topic, partition or group that it concerns. The
// error that wraps the code adds that.
func (c Code) Error() string {
	if text, ok := codeText[c]; ok {
		return text
	}
	return "unknown error code " + strconv.Itoa(int(c)) + " (a newer release may know it)"
}

// Is makes some codes match a more general error as well: TopicDeleted matches UnknownTopic,
// CorruptBatch and ReplicaDamaged match [log.ErrCorrupt], TimestampTooOld matches
// InvalidTimestamp, and the code of each limit matches LimitExceeded.
func (c Code) Is(target error) bool {
	return c == TopicDeleted && target == UnknownTopic || (c == CorruptBatch || c == ReplicaDamaged) && target == log.ErrCorrupt ||
		c == TimestampTooOld && target == InvalidTimestamp || LimitExceeded <= c && c <= CommitTooLarge && target == LimitExceeded
}

// Err returns nil for OK and c for anything else.
func (c Code) Err() error {
	if c == OK {
		return nil
	}
	return c
}

// Retriable reports whether the operation may succeed if it is retried, either unchanged or, if the
// code indicates stale metadata, after a refresh.
func (c Code) Retriable() bool {
	switch c {
	case Internal, UnknownTopic, UnknownPartition, NotLeader, FencedEpoch, UnknownEpoch, NotAvailable,
		NotEnoughReplicas, NotEnoughAfterAppend, TimedOut, Resigned, StorageFailed, DiskFull, OutOfResources,
		NotController, StalePartitionEpoch, IneligibleReplica, NotAttempted, DuplicateBroker, InvalidReplicas,
		NotCoordinator, CoordinatorLoading, UnreleasedInstance, TransactionCompleting:
		return true
	default:
		return false
	}
}

// OutcomeUnknown reports whether a write that failed with c may have taken effect, or may still do
// so. It returns true for codes that this release does not know, because they could mean anything.
func (c Code) OutcomeUnknown() bool {
	switch c {
	case NotEnoughAfterAppend, TimedOut, Resigned, StorageFailed, Internal:
		return true
	default:
		_, known := codeText[c]
		return !known
	}
}

// An Error is a [Code] with a detail message. It matches its Code with errors.Is.
type Error struct {
	Code Code
	Text string // details; may be empty
}

func (e *Error) Error() string {
	if e.Text == "" {
		return e.Code.Error()
	}
	if e.Code == Denied && acl.IsDenial(e.Text) { // the code's text would blame Config.Authorize
		return "not allowed by the ACLs: " + e.Text
	}
	return e.Code.Error() + ": " + e.Text
}

// Unwrap returns the code, so that e matches every error that the code matches.
func (e *Error) Unwrap() error { return e.Code }
