package protocol

import (
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/acl"
	"github.com/samsalog/samsa/partition/delta"
	"github.com/samsalog/samsa/partition/keyhistory"
	"github.com/samsalog/samsa/partition/keylookup"
	"github.com/samsalog/samsa/partition/multiproduce"
	"github.com/samsalog/samsa/replica/repair"
	"github.com/samsalog/samsa/transport"
)

// The first argument of declareMethod is the kind. Kinds are part of the wire format: never change
// one, and never reuse one for a different message. A broker that does not know a kind fails the
// call with transport.ErrUnknownKind, and so does the adapter for Apache Kafka.
//
// The kinds 33, 45, 54, 56, 57 and 77 are retired.

// Requests that any broker serves.
var (
	// Metadata returns a plain image, which is all that the adapter for Apache Kafka serves. It can wait for a version
	// newer than the client's.
	Metadata = declareMethod(32, "Metadata", partition.DecodeMetadataRequest, partition.DecodeImage)
	// MetadataPoll is Metadata with the optional fields by which a client gets only the changes. Brokers require them.
	MetadataPoll = newMethod(Metadata.Descriptor, delta.DecodePoll, delta.DecodeUpdate)
	// Ping checks that a broker is reachable.
	Ping = declareMethod(52, "Ping", decodePingRequest, decodePingResponse)
	// BrokerStatus returns the state that only the broker itself knows, such as its free disk space.
	BrokerStatus = declareMethod(58, "BrokerStatus", decodeBrokerStatusRequest, decodeBrokerStatusResponse)
	// ReportBackup tells a broker the state of a backup, which it then includes in its status.
	ReportBackup = declareMethod(70, "ReportBackup", decodeBackupReport, decodeBackupResponse)
	// DescribeACLs returns the cluster's ACLs and super users.
	DescribeACLs = declareMethod(82, "DescribeACLs", decodeDescribeACLsRequest, decodeDescribeACLsResponse)
)

// Requests to the leader of a partition.
var (
	// Produce appends the one batch in the request's Frame.Data.
	Produce = declareMethod(34, "Produce", partition.DecodeProduceRequest, partition.DecodeProduceResponse).markCarriesBatches()
	// ProduceIf is Produce on the condition that the partition ends at an offset.
	ProduceIf = declareMethod(65, "ProduceIf", partition.DecodeProduceIfRequest, partition.DecodeProduceIfResponse).markCarriesBatches()
	// ProduceMany appends one batch to each of several partitions, which may remain pending.
	ProduceMany = declareMethod(92, "ProduceMany", multiproduce.DecodeRequest, multiproduce.DecodeResponse).markCarriesBatches()
	// AwaitProduce waits for the pending parts of a ProduceMany request. It is bulk traffic like that request.
	AwaitProduce = declareMethod(93, "AwaitProduce", multiproduce.DecodeAwaitRequest, multiproduce.DecodeResponse).markCarriesBatches()
	// Read is a fetch without a session. The response's Frame.Data has one entry per partition.
	Read = declareMethod(35, "Read", partition.DecodeReadRequest, partition.DecodeReadResponse).markCarriesBatches()
	// ReadSession is a fetch that opens, continues or closes a fetch session. The response's
	// Frame.Data has one entry per partition in the response.
	ReadSession = declareMethod(53, "ReadSession", partition.DecodeSessionRequest, partition.DecodeSessionResponse).markCarriesBatches()
	// PartitionInfo returns the offsets of a partition and the progress of its followers.
	PartitionInfo = declareMethod(36, "PartitionInfo", partition.DecodeInfoRequest, partition.DecodeInfoResponse)
	// FindTime returns the first offset at or after a timestamp.
	FindTime = declareMethod(41, "FindTime", partition.DecodeFindTimeRequest, partition.DecodeFindTimeResponse)
	// FindMaxTime returns the offset of the record with the greatest timestamp.
	FindMaxTime = declareMethod(63, "FindMaxTime", partition.DecodeFindMaxTimeRequest, partition.DecodeFindTimeResponse)
	// LookUpKeys returns the latest committed records of some keys. It is bulk traffic, although they travel in the head.
	LookUpKeys = declareMethod(88, "LookUpKeys", keylookup.DecodeRequest, keylookup.DecodeResponse).markCarriesBatches()
	// ReadKeyHistory returns the committed records of one key. It is bulk traffic too.
	ReadKeyHistory = declareMethod(94, "ReadKeyHistory", keyhistory.DecodeRequest, keyhistory.DecodeResponse).markCarriesBatches()
	// FindCommittedEnd returns how far a reader must read if it ignores the transactions without a verdict.
	FindCommittedEnd = declareMethod(90, "FindCommittedEnd", decodeCommittedEndRequest, decodeCommittedEndResponse)
	// CountHeld returns how many unhandled records some limits would delete, whichever groups the client may describe.
	CountHeld = declareMethod(95, "CountHeld", partition.DecodeCountHeldRequest, partition.DecodeCountHeldResponse)
	// DeleteBefore deletes the records below an offset.
	DeleteBefore = declareMethod(42, "DeleteBefore", partition.DecodeDeleteBeforeRequest, partition.DecodeDeleteBeforeResponse)
	// Repair lists the damaged ranges of a sole replica, or replaces one by the batches in the request's Frame.Data.
	Repair = declareMethod(81, "Repair", repair.DecodeRequest, repair.DecodeResponse).markCarriesBatches()
)

// Requests to a group coordinator.
var (
	// GroupHeartbeat joins a group, stays in it or leaves it.
	GroupHeartbeat = declareMethod(37, "GroupHeartbeat", group.DecodeHeartbeatRequest, group.DecodeHeartbeatResponse)
	// ClassicGroup forwards a request of Kafka's classic group protocol.
	ClassicGroup = declareMethod(64, "ClassicGroup", classic.DecodeRequest, classic.DecodeResponse)
	// ShareGroup forwards a heartbeat or an admin request of a share group.
	ShareGroup = declareMethod(86, "ShareGroup", share.DecodeRequest, share.DecodeResponse)
	// ShareFetch acknowledges and acquires records of a share group. The response's Frame.Data has one entry per partition.
	ShareFetch = declareMethod(87, "ShareFetch", share.DecodeFetchRequest, share.DecodeFetchResponse).markCarriesBatches()
	// Commit commits offsets for a group.
	Commit = declareMethod(38, "Commit", offsets.DecodeCommitRequest, offsets.DecodeCommitResponse)
	// FetchOffsets returns the committed offsets of a group.
	FetchOffsets = declareMethod(39, "FetchOffsets", offsets.DecodeFetchRequest, offsets.DecodeFetchResponse)
	// DescribeGroup returns the members and committed offsets of a group.
	DescribeGroup = declareMethod(40, "DescribeGroup", group.DecodeDescribeRequest, group.DecodeDescribeResponse)
	// ListGroups returns the groups stored in one partition of the offsets topic.
	ListGroups = declareMethod(50, "ListGroups", group.DecodeListRequest, group.DecodeListResponse)
	// FindOtherReaders reports whether any other group reads some topics, even one that the client may not describe.
	FindOtherReaders = declareMethod(89, "FindOtherReaders", decodeOtherReadersRequest, decodeOtherReadersResponse)
)

// Requests to the controller.
var (
	// SyncMetadata returns a metadata offset that covers every change committed before the request.
	SyncMetadata = declareMethod(51, "SyncMetadata", decodeSyncRequest, partition.DecodeChangeResponse)

	// CreateTopic creates a topic.
	CreateTopic = declareMethod(60, "CreateTopic", partition.DecodeCreateTopicRequest, partition.DecodeCreateTopicResponse)
	// AlterTopic changes the configuration of a topic.
	AlterTopic = declareMethod(61, "AlterTopic", partition.DecodeAlterTopicRequest, partition.DecodeChangeResponse)
	// ReplaceTopicConfig replaces the whole configuration of a topic, unless it has changed meanwhile.
	ReplaceTopicConfig = declareMethod(62, "ReplaceTopicConfig", partition.DecodeReplaceTopicConfigRequest, partition.DecodeChangeResponse)
	// AddPartitions raises the partition count of a topic.
	AddPartitions = declareMethod(44, "AddPartitions", partition.DecodeAddPartitionsRequest, partition.DecodeChangeResponse)
	// DeleteTopic deletes a topic.
	DeleteTopic = declareMethod(43, "DeleteTopic", partition.DecodeDeleteTopicRequest, partition.DecodeChangeResponse)

	// Reassign starts or cancels the reassignment of a partition's replicas.
	Reassign = declareMethod(46, "Reassign", partition.DecodeReassignRequest, partition.DecodeChangeResponse)
	// TransferLeader moves the leadership of a partition to another in-sync replica.
	TransferLeader = declareMethod(47, "TransferLeader", partition.DecodeTransferRequest, partition.DecodeChangeResponse)
	// ElectUnclean runs an unclean leader election.
	ElectUnclean = declareMethod(48, "ElectUnclean", partition.DecodeElectRequest, partition.DecodeChangeResponse)
	// ChangeVoters adds or removes a voter of the metadata quorum.
	ChangeVoters = declareMethod(49, "ChangeVoters", partition.DecodeVoterRequest, partition.DecodeChangeResponse)
	// Resize starts, changes or cancels a resize of the cluster.
	Resize = declareMethod(59, "Resize", partition.DecodeResizeRequest, partition.DecodeChangeResponse)
	// RemoveBroker unregisters a broker.
	RemoveBroker = declareMethod(55, "RemoveBroker", partition.DecodeRemoveBrokerRequest, partition.DecodeChangeResponse)
	// FinalizeUpgrade raises the metadata level.
	FinalizeUpgrade = declareMethod(85, "FinalizeUpgrade", upgrade.DecodeFinalizeRequest, partition.DecodeChangeResponse)
	// ChangeACLs changes the ACLs, the super users or their enforcement.
	ChangeACLs = declareMethod(83, "ChangeACLs", acl.DecodeChangeRequest, partition.DecodeChangeResponse)
)

// Requests of a restore, in the order of their use.
var (
	// RestoreTopic asks the controller to create a topic with a given ID and a restore mark.
	RestoreTopic = declareMethod(66, "RestoreTopic", partition.DecodeRestoreTopicRequest, partition.DecodeChangeResponse)
	// Load asks a leader to append the batches in the request's Frame.Data at their own offsets.
	Load = declareMethod(67, "Load", partition.DecodeLoadRequest, partition.DecodeLoadResponse).markCarriesBatches()
	// CommitRestored asks a group coordinator to commit offsets for marked topics.
	CommitRestored = declareMethod(68, "CommitRestored", offsets.DecodeRestoreRequest, offsets.DecodeCommitResponse)
	// FinishRestore asks the controller to remove a restore mark from all its topics.
	FinishRestore = declareMethod(69, "FinishRestore", partition.DecodeFinishRestoreRequest, partition.DecodeChangeResponse)
)

// Requests of transactions. They go to the coordinator of the transactional ID, unless noted.
var (
	// InitTransactions makes the sender the owner of a transactional ID.
	InitTransactions = declareMethod(71, "InitTransactions", txn.DecodeInitRequest, txn.DecodeInitResponse)
	// JoinTransaction adds participants to a transaction, or checks that they have been added.
	JoinTransaction = declareMethod(72, "JoinTransaction", txn.DecodeJoinRequest, txn.DecodeJoinResponse)
	// CommitInTransaction asks a group's coordinator to store offsets as part of a transaction.
	CommitInTransaction = declareMethod(73, "CommitInTransaction", txn.DecodeCommitRequest, txn.DecodeResponse)
	// EndTransaction commits or aborts a transaction.
	EndTransaction = declareMethod(74, "EndTransaction", txn.DecodeEndRequest, txn.DecodeEndResponse)
	// ListTransactions describes the transactional IDs in one partition of the offsets topic.
	ListTransactions = declareMethod(75, "ListTransactions", txn.DecodeListRequest, txn.DecodeListResponse)
	// AbortTransaction aborts a transaction on behalf of an operator.
	AbortTransaction = declareMethod(76, "AbortTransaction", txn.DecodeAbortRequest, txn.DecodeResponse)
	// HoldCommits delays the commit verdicts in one partition of the offsets topic for a backup.
	HoldCommits = declareMethod(80, "HoldCommits", txn.DecodeHoldRequest, txn.DecodeHoldResponse)

	// MarkTransaction delivers a verdict to the leader of a partition or the coordinator of a group.
	MarkTransaction = declareMethod(78, "MarkTransaction", txn.DecodeMarkRequest, txn.DecodeResponse)
	// ResolveTransaction asks whether a participant is still to get a marker.
	ResolveTransaction = declareMethod(79, "ResolveTransaction", txn.DecodeOrphanRequest, txn.DecodeResolveResponse)
	// CheckVerdict asks whether an open transaction has committed.
	CheckVerdict = declareMethod(91, "CheckVerdict", txn.DecodeVerdictRequest, txn.DecodeVerdictResponse)
)

// Envelope carries a client request that a broker makes for a user whom it has authenticated, as in Kafka's
// KIP-590. The receiver applies that user's ACLs. Frame.Data is that of the inner request or response.
var Envelope = declareMethod(84, "Envelope", decodeEnvelopeRequest, decodeEnvelopeResponse)

// ForBrokersOnly reports whether clients may not send frames of a kind.
func ForBrokersOnly(k transport.Kind) bool {
	return k < FirstClientKind || k == MarkTransaction.Kind || k == ResolveTransaction.Kind || k == CheckVerdict.Kind ||
		k == Envelope.Kind
}
