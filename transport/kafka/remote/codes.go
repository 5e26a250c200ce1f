package remote

import (
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kerr"
)

// samsaCodeByKafkaError maps Kafka errors to Samsa error codes. Any other error becomes
// [partition.Internal], which means that the outcome of a write is unknown and that clients retry.
var samsaCodeByKafkaError = map[*kerr.Error]partition.Code{
	kerr.OffsetOutOfRange:             partition.OutOfRange,
	kerr.CorruptMessage:               partition.CorruptBatch,
	kerr.UnknownTopicOrPartition:      partition.UnknownTopic,
	kerr.UnknownTopicID:               partition.UnknownTopic,
	kerr.InconsistentTopicID:          partition.UnknownTopic,
	kerr.LeaderNotAvailable:           partition.NotLeader,
	kerr.NotLeaderForPartition:        partition.NotLeader,
	kerr.ReplicaNotAvailable:          partition.NotLeader,
	kerr.FencedLeaderEpoch:            partition.FencedEpoch,
	kerr.UnknownLeaderEpoch:           partition.UnknownEpoch,
	kerr.OffsetNotAvailable:           partition.NotAvailable,
	kerr.RequestTimedOut:              partition.TimedOut,
	kerr.KafkaStorageError:            partition.StorageFailed,
	kerr.NotEnoughReplicas:            partition.NotEnoughReplicas,
	kerr.NotEnoughReplicasAfterAppend: partition.NotEnoughAfterAppend,
	kerr.ThrottlingQuotaExceeded:      partition.NotAttempted,

	kerr.MessageTooLarge:            partition.BatchTooLarge,
	kerr.RecordListTooLarge:         partition.BatchTooLarge,
	kerr.InvalidTimestamp:           partition.InvalidTimestamp,
	kerr.InvalidRecord:              partition.MissingKey,
	kerr.UnsupportedCompressionType: partition.Unsupported,
	kerr.OutOfOrderSequenceNumber:   partition.OutOfSequence,
	kerr.DuplicateSequenceNumber:    partition.TimedOut, // written, but Kafka does not report the offset
	kerr.UnknownProducerID:          partition.UnknownProducer,
	kerr.InvalidProducerEpoch:       partition.StaleProducer,
	kerr.ProducerFenced:             partition.StaleProducer,

	kerr.ConcurrentTransactions:             partition.TransactionCompleting,
	kerr.InvalidTxnState:                    partition.InvalidTransactionState,
	kerr.TransactionAbortable:               partition.InvalidTransactionState,
	kerr.InvalidProducerIDMapping:           partition.UnknownTransaction,
	kerr.TransactionalIDNotFound:            partition.UnknownTransaction,
	kerr.InvalidTransactionTimeout:          partition.InvalidTransactionTimeout,
	kerr.TransactionalIDAuthorizationFailed: partition.Denied,

	kerr.CoordinatorLoadInProgress: partition.CoordinatorLoading,
	kerr.CoordinatorNotAvailable:   partition.NotCoordinator,
	kerr.NotCoordinator:            partition.NotCoordinator,
	kerr.UnknownMemberID:           partition.UnknownMember,
	kerr.FencedMemberEpoch:         partition.FencedMember,
	kerr.FencedInstanceID:          partition.FencedInstance,
	kerr.UnreleasedInstanceID:      partition.UnreleasedInstance,
	kerr.UnsupportedAssignor:       partition.Unsupported,
	kerr.IllegalGeneration:         partition.StaleMember,
	// A heartbeat gave the member a new epoch after the commit was sent. A retriable code makes the
	// member commit again with the new epoch.
	kerr.StaleMemberEpoch:        partition.CoordinatorLoading,
	kerr.UnstableOffsetCommit:    partition.CoordinatorLoading, // committed by a transaction that is still open
	kerr.OffsetMetadataTooLarge:  partition.BatchTooLarge,
	kerr.InvalidCommitOffsetSize: partition.BatchTooLarge,
	kerr.GroupIDNotFound:         partition.UnknownGroup,
	kerr.InvalidGroupID:          partition.UnknownGroup,
	kerr.NonEmptyGroup:           partition.GroupNotEmpty,
	kerr.GroupSubscribedToTopic:  partition.GroupNotEmpty,

	kerr.TopicAlreadyExists:         partition.TopicExists,
	kerr.InvalidTopicException:      partition.InvalidTopic,
	kerr.InvalidPartitions:          partition.InvalidTopic,
	kerr.InvalidConfig:              partition.InvalidTopic,
	kerr.InvalidReplicationFactor:   partition.InvalidReplicas,
	kerr.InvalidReplicaAssignment:   partition.InvalidReplicas,
	kerr.NotController:              partition.NotController,
	kerr.InvalidRequest:             partition.Malformed,
	kerr.UnsupportedVersion:         partition.Unsupported,
	kerr.PolicyViolation:            partition.Denied,
	kerr.TopicDeletionDisabled:      partition.Denied,
	kerr.TopicAuthorizationFailed:   partition.Denied,
	kerr.GroupAuthorizationFailed:   partition.Denied,
	kerr.ClusterAuthorizationFailed: partition.Denied,
}

// toSamsaErrorCode converts a Kafka error code to a Samsa error code.
func toSamsaErrorCode(errorCode int16) partition.Code {
	if errorCode == 0 {
		return partition.OK
	}
	if c, ok := samsaCodeByKafkaError[kerr.TypedErrorForCode(errorCode)]; ok {
		return c
	}
	return partition.Internal
}

// isErrorExcept reports whether c is an error other than those in except.
func isErrorExcept(c partition.Code, except ...partition.Code) bool {
	return c != partition.OK && !slices.Contains(except, c)
}

// errorText returns a human-readable description of a Kafka error, preferring the broker's own
// message. It returns "" for error code 0.
func errorText(errorCode int16, message *string) string {
	if errorCode == 0 {
		return ""
	}
	if message != nil && *message != "" {
		return "Kafka: " + *message
	}
	return "Kafka: " + kerr.TypedErrorForCode(errorCode).Message
}
