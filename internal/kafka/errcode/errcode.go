// Package errcode declares the error codes of the Kafka protocol, and maps Samsa's codes to them.
package errcode

import "github.com/samsalog/samsa/partition"

// Kafka's error codes, named as in the protocol specification. Zero means no error.
const (
	UnknownServerError           int16 = -1
	OffsetOutOfRange             int16 = 1
	CorruptMessage               int16 = 2
	UnknownTopicOrPartition      int16 = 3
	LeaderNotAvailable           int16 = 5
	NotLeaderOrFollower          int16 = 6
	RequestTimedOut              int16 = 7
	MessageTooLarge              int16 = 10
	OffsetMetadataTooLarge       int16 = 12
	CoordinatorLoadInProgress    int16 = 14
	CoordinatorNotAvailable      int16 = 15
	NotCoordinator               int16 = 16
	InvalidTopic                 int16 = 17
	NotEnoughReplicas            int16 = 19
	NotEnoughReplicasAfterAppend int16 = 20
	InvalidRequiredAcks          int16 = 21
	IllegalGeneration            int16 = 22
	InconsistentGroupProtocol    int16 = 23
	InvalidGroupID               int16 = 24
	UnknownMemberID              int16 = 25
	InvalidSessionTimeout        int16 = 26
	RebalanceInProgress          int16 = 27
	InvalidCommitOffsetSize      int16 = 28
	TopicAuthorizationFailed     int16 = 29
	GroupAuthorizationFailed     int16 = 30
	ClusterAuthorizationFailed   int16 = 31
	InvalidTimestamp             int16 = 32
	UnsupportedSASLMechanism     int16 = 33
	IllegalSASLState             int16 = 34
	UnsupportedVersion           int16 = 35
	TopicAlreadyExists           int16 = 36
	InvalidPartitions            int16 = 37
	InvalidReplicationFactor     int16 = 38
	InvalidReplicaAssignment     int16 = 39
	InvalidConfig                int16 = 40
	NotController                int16 = 41
	InvalidRequest               int16 = 42
	PolicyViolation              int16 = 44
	OutOfOrderSequenceNumber     int16 = 45
	InvalidProducerEpoch         int16 = 47
	InvalidTxnState              int16 = 48
	InvalidProducerIDMapping     int16 = 49
	InvalidTransactionTimeout    int16 = 50
	ConcurrentTransactions       int16 = 51
	TransactionalIDAuthFailed    int16 = 53
	SecurityDisabled             int16 = 54
	OperationNotAttempted        int16 = 55
	KafkaStorageError            int16 = 56
	LogDirNotFound               int16 = 57
	SASLAuthenticationFailed     int16 = 58
	UnknownProducerID            int16 = 59
	NonEmptyGroup                int16 = 68
	GroupIDNotFound              int16 = 69
	FetchSessionIDNotFound       int16 = 70
	InvalidFetchSessionEpoch     int16 = 71
	FencedLeaderEpoch            int16 = 74
	UnknownLeaderEpoch           int16 = 75
	UnsupportedCompressionType   int16 = 76
	OffsetNotAvailable           int16 = 78
	MemberIDRequired             int16 = 79
	PreferredLeaderNotAvailable  int16 = 80
	GroupMaxSizeReached          int16 = 81
	FencedInstanceID             int16 = 82
	EligibleLeadersNotAvailable  int16 = 83
	ElectionNotNeeded            int16 = 84
	NoReassignmentInProgress     int16 = 85
	GroupSubscribedToTopic       int16 = 86
	InvalidRecord                int16 = 87
	UnstableOffsetCommit         int16 = 88
	ProducerFenced               int16 = 90
	ResourceNotFound             int16 = 91
	InvalidUpdateVersion         int16 = 95
	UnknownTopicID               int16 = 100
	TransactionalIDNotFound      int16 = 105
	FetchSessionTopicIDError     int16 = 106
	FencedMemberEpoch            int16 = 110
	UnreleasedInstanceID         int16 = 111
	UnsupportedAssignor          int16 = 112
	StaleMemberEpoch             int16 = 113
	MismatchedEndpointType       int16 = 114
	UnsupportedEndpointType      int16 = 115
	TransactionAbortable         int16 = 120
	InvalidRecordState           int16 = 121
	ShareSessionNotFound         int16 = 122
	InvalidShareSessionEpoch     int16 = 123
	InvalidRegularExpression     int16 = 128
	ShareSessionLimitReached     int16 = 133
)

// kafkaCodeBySamsaCode maps every Samsa code to a Kafka error code. The choice depends on how Kafka
// clients react to an error, which is not always what its name suggests.
var kafkaCodeBySamsaCode = map[partition.Code]int16{
	partition.OK:          0,
	partition.Internal:    RequestTimedOut, // the outcome is unknown
	partition.Malformed:   InvalidRequest,
	partition.Unsupported: UnsupportedVersion,
	partition.Denied:      TopicAuthorizationFailed,

	partition.UnknownTopic:     UnknownTopicOrPartition,
	partition.UnknownPartition: UnknownTopicOrPartition,
	partition.TopicDeleted:     UnknownTopicOrPartition,
	partition.TopicExists:      TopicAlreadyExists,
	partition.InvalidTopic:     InvalidTopic,
	partition.TopicIDUsed:      InvalidRequest,
	partition.NotRestoring:     InvalidRequest,

	partition.NotLeader:            NotLeaderOrFollower,
	partition.FencedEpoch:          NotLeaderOrFollower,
	partition.UnknownEpoch:         NotLeaderOrFollower,
	partition.OutOfRange:           OffsetOutOfRange,
	partition.NotAvailable:         OffsetNotAvailable,
	partition.OutOfResources:       NotEnoughReplicas, // nothing was written, so clients retry
	partition.NotEnoughReplicas:    NotEnoughReplicas,
	partition.NotEnoughAfterAppend: NotEnoughReplicasAfterAppend,
	partition.CorruptBatch:         CorruptMessage,
	partition.BatchTooLarge:        MessageTooLarge,
	partition.TimedOut:             RequestTimedOut,
	partition.Resigned:             RequestTimedOut, // NotLeaderOrFollower would imply that nothing was written
	partition.ReplicaDamaged:       KafkaStorageError,
	partition.StorageFailed:        KafkaStorageError,
	partition.DiskFull:             KafkaStorageError,
	partition.InvalidTimestamp:     InvalidTimestamp,
	partition.TimestampTooOld:      InvalidTimestamp,
	partition.MissingKey:           InvalidRecord,
	partition.WrongPartition:       InvalidRecord,
	partition.OutOfSequence:        OutOfOrderSequenceNumber,
	partition.UnknownProducer:      UnknownProducerID,
	partition.StaleProducer:        InvalidProducerEpoch,

	// Some versions of the requests of transactions have more specific codes.
	partition.FencedProducer:            InvalidProducerEpoch,
	partition.TransactionAborted:        InvalidProducerEpoch,
	partition.InvalidTransactionState:   InvalidTxnState,
	partition.TransactionCompleting:     NotEnoughReplicas, // all clients retry a batch after this code
	partition.UnknownTransaction:        InvalidProducerIDMapping,
	partition.InvalidTransactionTimeout: InvalidTransactionTimeout,

	partition.NotController:   NotController,
	partition.InvalidReplicas: InvalidReplicationFactor,
	partition.InvalidVoters:   InvalidRequest,
	partition.BrokerInUse:     InvalidRequest,

	partition.NotCoordinator:     NotCoordinator,
	partition.CoordinatorLoading: CoordinatorLoadInProgress,
	partition.UnknownMember:      UnknownMemberID,
	partition.FencedMember:       UnknownMemberID, // the consumer protocol reports FencedMemberEpoch by itself
	partition.StaleMember:        IllegalGeneration,
	partition.UnknownGroup:       GroupIDNotFound,
	partition.GroupNotEmpty:      NonEmptyGroup,
	partition.FencedInstance:     FencedInstanceID,
	partition.UnreleasedInstance: UnreleasedInstanceID,

	// The protocol marks none of these as retriable.
	partition.LimitExceeded:       PolicyViolation,
	partition.TooManyPartitions:   PolicyViolation,
	partition.TooManyGroups:       GroupMaxSizeReached,
	partition.TooManyMembers:      GroupMaxSizeReached,
	partition.TooManyOffsets:      InvalidCommitOffsetSize,
	partition.TooManyTransactions: PolicyViolation,
	partition.CommitTooLarge:      InvalidCommitOffsetSize,

	// These codes are used only between brokers, and never reach a client.
	partition.StaleBroker:         UnknownServerError,
	partition.SnapshotRequired:    UnknownServerError,
	partition.StalePartitionEpoch: UnknownServerError,
	partition.IneligibleReplica:   UnknownServerError,
	partition.NotAttempted:        UnknownServerError,
	partition.NewLeaderElected:    UnknownServerError,
	partition.UnknownBroker:       UnknownServerError,
	partition.DuplicateBroker:     UnknownServerError,
}

// FromSamsaCode returns the Kafka error code for a Samsa code. A code from a newer release maps to
// UnknownServerError.
func FromSamsaCode(c partition.Code) int16 {
	if n, ok := kafkaCodeBySamsaCode[c]; ok {
		return n
	}
	return UnknownServerError
}

// FromSamsaGroupCode is like FromSamsaCode for the result of a group request, in which a denial
// concerns the group rather than a topic.
func FromSamsaGroupCode(code partition.Code) int16 {
	if code == partition.Denied {
		return GroupAuthorizationFailed
	}
	return FromSamsaCode(code)
}

// WithMessage returns its arguments as the ErrorCode and ErrorMessage fields of a response.
func WithMessage(code int16, text string) (int16, *string) { return code, &text }
