package kafka

import "github.com/samsalog/samsa/partition"

// Kafka's numbers of errors.
const (
	unknown                int16 = -1
	offsetOutOfRange       int16 = 1
	corruptMessage         int16 = 2
	unknownTopic           int16 = 3
	notLeader              int16 = 6
	requestTimedOut        int16 = 7
	messageTooLarge        int16 = 10
	coordinatorLoading     int16 = 14
	coordinatorMissing     int16 = 15
	notCoordinator         int16 = 16
	invalidTopic           int16 = 17
	metadataTooLarge       int16 = 12
	notEnoughReplicas      int16 = 19
	notEnoughAfterAppend   int16 = 20
	invalidAcks            int16 = 21
	illegalGeneration      int16 = 22
	inconsistentProtocol   int16 = 23
	invalidGroupID         int16 = 24
	unknownMember          int16 = 25
	invalidSession         int16 = 26
	rebalanceInProgress    int16 = 27
	topicDenied            int16 = 29
	groupDenied            int16 = 30
	clusterDenied          int16 = 31
	invalidTimestamp       int16 = 32
	unsupportedMechanism   int16 = 33
	illegalSASLState       int16 = 34
	unsupportedVersion     int16 = 35
	topicExists            int16 = 36
	invalidPartitions      int16 = 37
	invalidReplication     int16 = 38
	invalidAssignment      int16 = 39
	invalidConfig          int16 = 40
	notController          int16 = 41
	invalidRequest         int16 = 42
	unsupportedFormat      int16 = 43
	outOfSequence          int16 = 45
	staleProducer          int16 = 47
	securityDisabled       int16 = 54
	storageError           int16 = 56
	dirNotFound            int16 = 57
	loginFailed            int16 = 58
	unknownProducer        int16 = 59
	groupNotEmpty          int16 = 68
	groupNotFound          int16 = 69
	sessionNotFound        int16 = 70
	invalidSessionEpoch    int16 = 71
	fencedEpoch            int16 = 74
	unknownEpoch           int16 = 75
	unsupportedCompression int16 = 76
	offsetNotAvailable     int16 = 78
	memberIDRequired       int16 = 79
	preferredNotAvailable  int16 = 80
	groupTooLarge          int16 = 81
	fencedInstance         int16 = 82
	eligibleNotAvailable   int16 = 83
	electionNotNeeded      int16 = 84
	noReassignment         int16 = 85
	invalidRecord          int16 = 87
	resourceNotFound       int16 = 91
	unknownTopicID         int16 = 100
	sessionTopicID         int16 = 106
	fencedMember           int16 = 110
	unreleasedInstance     int16 = 111
	unsupportedAssignor    int16 = 112
	staleMember            int16 = 113
	invalidPattern         int16 = 128
)

// numbers has Kafka's number for each code. Where Kafka's clients do other things after an error than
// its name suggests, the comment says so.
var numbers = map[partition.Code]int16{
	partition.OK:          0,
	partition.Internal:    requestTimedOut, // the outcome is not known
	partition.Malformed:   invalidRequest,
	partition.Unsupported: unsupportedVersion,
	partition.Denied:      topicDenied,

	partition.UnknownTopic:     unknownTopic,
	partition.UnknownPartition: unknownTopic,
	partition.TopicDeleted:     unknownTopic,
	partition.TopicExists:      topicExists,
	partition.InvalidTopic:     invalidTopic,

	partition.NotLeader:            notLeader,
	partition.FencedEpoch:          notLeader,
	partition.UnknownEpoch:         notLeader,
	partition.OutOfRange:           offsetOutOfRange,
	partition.NotAvailable:         offsetNotAvailable,
	partition.OutOfResources:       notEnoughReplicas, // nothing was written: clients send it again
	partition.NotEnoughReplicas:    notEnoughReplicas,
	partition.NotEnoughAfterAppend: notEnoughAfterAppend,
	partition.CorruptBatch:         corruptMessage,
	partition.BatchTooLarge:        messageTooLarge,
	partition.TimedOut:             requestTimedOut,
	partition.Resigned:             requestTimedOut, // notLeader would say that nothing was written
	partition.ReplicaDamaged:       storageError,
	partition.StorageFailed:        storageError,
	partition.DiskFull:             storageError,
	partition.InvalidTimestamp:     invalidTimestamp,
	partition.TimestampTooOld:      invalidTimestamp,
	partition.MissingKey:           invalidRecord,
	partition.OutOfSequence:        outOfSequence,
	partition.UnknownProducer:      unknownProducer,
	partition.StaleProducer:        staleProducer,

	partition.NotController:   notController,
	partition.InvalidReplicas: invalidReplication,
	partition.InvalidVoters:   invalidRequest,
	partition.BrokerInUse:     invalidRequest,

	partition.NotCoordinator:     notCoordinator,
	partition.CoordinatorLoading: coordinatorLoading,
	partition.UnknownMember:      unknownMember,
	partition.FencedMember:       unknownMember, // see modern
	partition.StaleMember:        illegalGeneration,
	partition.UnknownGroup:       groupNotFound,
	partition.GroupNotEmpty:      groupNotEmpty,
	partition.FencedInstance:     fencedInstance,
	partition.UnreleasedInstance: unreleasedInstance,

	// Brokers send these to one another, never to a client.
	partition.StaleBroker:         unknown,
	partition.SnapshotRequired:    unknown,
	partition.StalePartitionEpoch: unknown,
	partition.IneligibleReplica:   unknown,
	partition.NotAttempted:        unknown,
	partition.NewLeaderElected:    unknown,
	partition.UnknownBroker:       unknown,
	partition.DuplicateBroker:     unknown,
}

// number returns Kafka's number for a code. A code of a newer release has none.
func number(c partition.Code) int16 {
	if n, ok := numbers[c]; ok {
		return n
	}
	return unknown
}
