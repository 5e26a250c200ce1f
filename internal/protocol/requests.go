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
	Metadata = declareMethod[partition.MetadataRequest, partition.Image](32, "Metadata")
	// MetadataPoll is Metadata with the optional fields by which a client gets only the changes. Brokers require them.
	MetadataPoll = newMethod[delta.Poll, delta.Update](Metadata.Descriptor)
	// Ping checks that a broker is reachable.
	Ping = declareMethod[PingRequest, PingResponse](52, "Ping")
	// BrokerStatus returns the state that only the broker itself knows, such as its free disk space.
	BrokerStatus = declareMethod[BrokerStatusRequest, BrokerStatusResponse](58, "BrokerStatus")
	// ReportBackup tells a broker the state of a backup, which it then includes in its status.
	ReportBackup = declareMethod[BackupReport, BackupResponse](70, "ReportBackup")
	// DescribeACLs returns the cluster's ACLs and super users.
	DescribeACLs = declareMethod[DescribeACLsRequest, DescribeACLsResponse](82, "DescribeACLs")
)

// Requests to the leader of a partition.
var (
	// Produce appends the one batch in the request's Frame.Data.
	Produce = declareMethod[partition.ProduceRequest, partition.ProduceResponse](34, "Produce").markCarriesBatches()
	// ProduceIf is Produce on the condition that the partition ends at an offset.
	ProduceIf = declareMethod[partition.ProduceIfRequest, partition.ProduceIfResponse](65, "ProduceIf").markCarriesBatches()
	// ProduceMany appends one batch to each of several partitions, which may remain pending.
	ProduceMany = declareMethod[multiproduce.Request, multiproduce.Response](92, "ProduceMany").markCarriesBatches()
	// AwaitProduce waits for the pending parts of a ProduceMany request. It is bulk traffic like that request.
	AwaitProduce = declareMethod[multiproduce.AwaitRequest, multiproduce.Response](93, "AwaitProduce").markCarriesBatches()
	// Read is a fetch without a session. The response's Frame.Data has one entry per partition.
	Read = declareMethod[partition.ReadRequest, partition.ReadResponse](35, "Read").markCarriesBatches()
	// ReadSession is a fetch that opens, continues or closes a fetch session. The response's
	// Frame.Data has one entry per partition in the response.
	ReadSession = declareMethod[partition.SessionRequest, partition.SessionResponse](53, "ReadSession").markCarriesBatches()
	// PartitionInfo returns the offsets of a partition and the progress of its followers.
	PartitionInfo = declareMethod[partition.InfoRequest, partition.InfoResponse](36, "PartitionInfo")
	// FindTime returns the first offset at or after a timestamp.
	FindTime = declareMethod[partition.FindTimeRequest, partition.FindTimeResponse](41, "FindTime")
	// FindMaxTime returns the offset of the record with the greatest timestamp.
	FindMaxTime = declareMethod[partition.FindMaxTimeRequest, partition.FindTimeResponse](63, "FindMaxTime")
	// LookUpKeys returns the latest committed records of some keys. It is bulk traffic, although they travel in the head.
	LookUpKeys = declareMethod[keylookup.Request, keylookup.Response](88, "LookUpKeys").markCarriesBatches()
	// ReadKeyHistory returns the committed records of one key. It is bulk traffic too.
	ReadKeyHistory = declareMethod[keyhistory.Request, keyhistory.Response](94, "ReadKeyHistory").markCarriesBatches()
	// FindCommittedEnd returns how far a reader must read if it ignores the transactions without a verdict.
	FindCommittedEnd = declareMethod[CommittedEndRequest, CommittedEndResponse](90, "FindCommittedEnd")
	// CountHeld returns how many unhandled records some limits would delete, whichever groups the client may describe.
	CountHeld = declareMethod[partition.CountHeldRequest, partition.CountHeldResponse](95, "CountHeld")
	// DeleteBefore deletes the records below an offset.
	DeleteBefore = declareMethod[partition.DeleteBeforeRequest, partition.DeleteBeforeResponse](42, "DeleteBefore")
	// Repair lists the damaged ranges of a sole replica, or replaces one by the batches in the request's Frame.Data.
	Repair = declareMethod[repair.Request, repair.Response](81, "Repair").markCarriesBatches()
)

// Requests to a group coordinator.
var (
	// GroupHeartbeat joins a group, stays in it or leaves it.
	GroupHeartbeat = declareMethod[group.HeartbeatRequest, group.HeartbeatResponse](37, "GroupHeartbeat")
	// ClassicGroup forwards a request of Kafka's classic group protocol.
	ClassicGroup = declareMethod[classic.Request, classic.Response](64, "ClassicGroup")
	// ShareGroup forwards a heartbeat or an admin request of a share group.
	ShareGroup = declareMethod[share.Request, share.Response](86, "ShareGroup")
	// ShareFetch acknowledges and acquires records of a share group. The response's Frame.Data has one entry per partition.
	ShareFetch = declareMethod[share.FetchRequest, share.FetchResponse](87, "ShareFetch").markCarriesBatches()
	// Commit commits offsets for a group.
	Commit = declareMethod[offsets.CommitRequest, offsets.CommitResponse](38, "Commit")
	// FetchOffsets returns the committed offsets of a group.
	FetchOffsets = declareMethod[offsets.FetchRequest, offsets.FetchResponse](39, "FetchOffsets")
	// DescribeGroup returns the members and committed offsets of a group.
	DescribeGroup = declareMethod[group.DescribeRequest, group.DescribeResponse](40, "DescribeGroup")
	// ListGroups returns the groups stored in one partition of the offsets topic.
	ListGroups = declareMethod[group.ListRequest, group.ListResponse](50, "ListGroups")
	// FindOtherReaders reports whether any other group reads some topics, even one that the client may not describe.
	FindOtherReaders = declareMethod[OtherReadersRequest, OtherReadersResponse](89, "FindOtherReaders")
)

// Requests to the controller.
var (
	// SyncMetadata returns a metadata offset that covers every change committed before the request.
	SyncMetadata = declareMethod[SyncRequest, partition.ChangeResponse](51, "SyncMetadata")

	// CreateTopic creates a topic.
	CreateTopic = declareMethod[partition.CreateTopicRequest, partition.CreateTopicResponse](60, "CreateTopic")
	// AlterTopic changes the configuration of a topic.
	AlterTopic = declareMethod[partition.AlterTopicRequest, partition.ChangeResponse](61, "AlterTopic")
	// ReplaceTopicConfig replaces the whole configuration of a topic, unless it has changed meanwhile.
	ReplaceTopicConfig = declareMethod[partition.ReplaceTopicConfigRequest, partition.ChangeResponse](62, "ReplaceTopicConfig")
	// AddPartitions raises the partition count of a topic.
	AddPartitions = declareMethod[partition.AddPartitionsRequest, partition.ChangeResponse](44, "AddPartitions")
	// DeleteTopic deletes a topic.
	DeleteTopic = declareMethod[partition.DeleteTopicRequest, partition.ChangeResponse](43, "DeleteTopic")

	// Reassign starts or cancels the reassignment of a partition's replicas.
	Reassign = declareMethod[partition.ReassignRequest, partition.ChangeResponse](46, "Reassign")
	// TransferLeader moves the leadership of a partition to another in-sync replica.
	TransferLeader = declareMethod[partition.TransferRequest, partition.ChangeResponse](47, "TransferLeader")
	// ElectUnclean runs an unclean leader election.
	ElectUnclean = declareMethod[partition.ElectRequest, partition.ChangeResponse](48, "ElectUnclean")
	// ChangeVoters adds or removes a voter of the metadata quorum.
	ChangeVoters = declareMethod[partition.VoterRequest, partition.ChangeResponse](49, "ChangeVoters")
	// Resize starts, changes or cancels a resize of the cluster.
	Resize = declareMethod[partition.ResizeRequest, partition.ChangeResponse](59, "Resize")
	// RemoveBroker unregisters a broker.
	RemoveBroker = declareMethod[partition.RemoveBrokerRequest, partition.ChangeResponse](55, "RemoveBroker")
	// FinalizeUpgrade raises the metadata level.
	FinalizeUpgrade = declareMethod[upgrade.FinalizeRequest, partition.ChangeResponse](85, "FinalizeUpgrade")
	// ChangeACLs changes the ACLs, the super users or their enforcement.
	ChangeACLs = declareMethod[acl.ChangeRequest, partition.ChangeResponse](83, "ChangeACLs")
)

// Requests of a restore, in the order of their use.
var (
	// RestoreTopic asks the controller to create a topic with a given ID and a restore mark.
	RestoreTopic = declareMethod[partition.RestoreTopicRequest, partition.ChangeResponse](66, "RestoreTopic")
	// Load asks a leader to append the batches in the request's Frame.Data at their own offsets.
	Load = declareMethod[partition.LoadRequest, partition.LoadResponse](67, "Load").markCarriesBatches()
	// CommitRestored asks a group coordinator to commit offsets for marked topics.
	CommitRestored = declareMethod[offsets.RestoreRequest, offsets.CommitResponse](68, "CommitRestored")
	// FinishRestore asks the controller to remove a restore mark from all its topics.
	FinishRestore = declareMethod[partition.FinishRestoreRequest, partition.ChangeResponse](69, "FinishRestore")
)

// Requests of transactions. They go to the coordinator of the transactional ID, unless noted.
var (
	// InitTransactions makes the sender the owner of a transactional ID.
	InitTransactions = declareMethod[txn.InitRequest, txn.InitResponse](71, "InitTransactions")
	// JoinTransaction adds participants to a transaction, or checks that they have been added.
	JoinTransaction = declareMethod[txn.JoinRequest, txn.JoinResponse](72, "JoinTransaction")
	// CommitInTransaction asks a group's coordinator to store offsets as part of a transaction.
	CommitInTransaction = declareMethod[txn.CommitRequest, txn.Response](73, "CommitInTransaction")
	// EndTransaction commits or aborts a transaction.
	EndTransaction = declareMethod[txn.EndRequest, txn.EndResponse](74, "EndTransaction")
	// ListTransactions describes the transactional IDs in one partition of the offsets topic.
	ListTransactions = declareMethod[txn.ListRequest, txn.ListResponse](75, "ListTransactions")
	// AbortTransaction aborts a transaction on behalf of an operator.
	AbortTransaction = declareMethod[txn.AbortRequest, txn.Response](76, "AbortTransaction")
	// HoldCommits delays the commit verdicts in one partition of the offsets topic for a backup.
	HoldCommits = declareMethod[txn.HoldRequest, txn.HoldResponse](80, "HoldCommits")

	// MarkTransaction delivers a verdict to the leader of a partition or the coordinator of a group.
	MarkTransaction = declareMethod[txn.MarkRequest, txn.Response](78, "MarkTransaction")
	// ResolveTransaction asks whether a participant is still to get a marker.
	ResolveTransaction = declareMethod[txn.ResolveRequest, txn.ResolveResponse](79, "ResolveTransaction")
	// CheckVerdict asks whether an open transaction has committed.
	CheckVerdict = declareMethod[txn.VerdictRequest, txn.VerdictResponse](91, "CheckVerdict")
)

// Envelope carries a client request that a broker makes for a user whom it has authenticated, as in Kafka's
// KIP-590. The receiver applies that user's ACLs. Frame.Data is that of the inner request or response.
var Envelope = declareMethod[EnvelopeRequest, EnvelopeResponse](84, "Envelope")

// ForBrokersOnly reports whether clients may not send frames of a kind.
func ForBrokersOnly(k transport.Kind) bool {
	return k < FirstClientKind || k == MarkTransaction.Kind || k == ResolveTransaction.Kind || k == CheckVerdict.Kind ||
		k == Envelope.Kind
}
