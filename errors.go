package samsa

import (
	"errors"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/transactor"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/replica"
)

// These are the errors that an application may need to handle. Test for them with [errors.Is].
// Transient failures, such as a change of leader, are retried internally. If a call gives up
// meanwhile, its error names the outage, but only in its text.
var (
	// ErrOutcomeUnknown means that a record was sent but no final response arrived. The record may
	// be in the log, or may still get there. Send it again only if a duplicate is acceptable. After
	// any other error from a send, the record is not in the log. If the context ended, the error
	// also matches ctx.Err(). See also [Consumer.Commit] and [Transactor.Do].
	//
	// A send also fails with it if its write is pending on a disk that hangs. It then no longer uses the caller's buffers.
	ErrOutcomeUnknown error = produce.ErrOutcomeUnknown

	// ErrTimeout means that the delivery timeout has expired. If the error also matches
	// ErrOutcomeUnknown, the record may be in the log. Otherwise it is not, and you can safely send
	// it again.
	ErrTimeout error = produce.ErrTimeout

	// ErrTooLarge means that a record does not fit in a batch of its topic, or in the producer's
	// buffer. The uncompressed size counts. Split the record, or raise the topic's MaxBatchBytes
	// with [Client.AlterTopic].
	ErrTooLarge error = produce.ErrTooLarge

	// ErrConflict means that [Producer.SendIf] stored nothing, because the partition does not end at
	// the expected offset. A [*ConflictError] in the chain has the actual end. Read the new records,
	// and decide again. From [Producer.SendIfUnchanged], it means that the key has a later record, and
	// there is no ConflictError.
	ErrConflict error = produce.ErrConflict

	// ErrAborted means that a transaction has failed for a transient reason, such as a rebalance or a
	// timeout. Nothing of it ever becomes visible, and another attempt can succeed.
	ErrAborted = transactor.ErrAborted

	// ErrFenced means that another transactor has taken over TransactorConfig.ID. This one is of no
	// further use. Stop, or give each transactor its own ID.
	ErrFenced = transactor.ErrFenced

	// ErrTopicExists means that the topic exists with a different configuration. The message names
	// each field that differs, and the call that changes it.
	ErrTopicExists error = partition.TopicExists

	// ErrInvalidTopic means that the name or configuration of a topic is invalid. The message gives
	// the reason.
	ErrInvalidTopic error = partition.InvalidTopic

	// ErrUnknownTopic means that the topic does not exist. Create it with [Client.CreateTopic].
	ErrUnknownTopic error = partition.UnknownTopic

	// ErrUnknownPartition means that the topic has no partition with that number. See
	// [Client.AddPartitions].
	ErrUnknownPartition error = partition.UnknownPartition

	// ErrUnknownGroup means that the group does not exist: it has neither members nor committed
	// offsets.
	ErrUnknownGroup error = partition.UnknownGroup

	// ErrGroupNotEmpty means that the group has members, whose commits would overwrite the change.
	// The message names them. Close those consumers first. A stopped member with an InstanceID
	// remains until its session expires or you call [Group.Evict].
	ErrGroupNotEmpty error = partition.GroupNotEmpty

	// ErrUnknownMember means that the group has no member with that ID. The message lists the
	// members.
	ErrUnknownMember error = partition.UnknownMember

	// ErrInstanceInUse means that another live consumer in the group has the same
	// ConsumerConfig.InstanceID. Give each consumer its own.
	ErrInstanceInUse error = partition.FencedInstance

	// ErrNotAssigned means that the partition is not assigned to this consumer, or was reassigned
	// after the record was delivered. Drop the record: another member continues from the last
	// committed offset.
	ErrNotAssigned error = consume.ErrNotAssigned

	// ErrNotEnoughReplicas means that fewer than MinISR replicas are in sync. A send returns it
	// once the delivery timeout has expired. Start the missing brokers.
	ErrNotEnoughReplicas error = partition.NotEnoughReplicas

	// ErrInvalidReplicas means that the given brokers cannot host the partition, or that there are
	// too few brokers. The message gives the reason. Choose other brokers, start more, or wait for
	// the end of a resize.
	ErrInvalidReplicas error = partition.InvalidReplicas

	// ErrInvalidVoters means that the requested change of voters is not possible. The message gives
	// the reason.
	ErrInvalidVoters error = partition.InvalidVoters

	// ErrBrokerInUse means that a broker cannot be removed because it is running, hosts partitions
	// or is a voter. The message says which.
	ErrBrokerInUse error = partition.BrokerInUse

	// ErrIneligible means that the broker cannot currently lead the partition. The message gives
	// the reason. Wait until the broker is in sync, or choose another one.
	ErrIneligible error = partition.IneligibleReplica

	// ErrOutOfRange means that the record at the offset has been deleted, or has not been written
	// yet.
	ErrOutOfRange error = partition.OutOfRange

	// ErrInvalidTimestamp means that a record's time is further from the broker's clock than the
	// topic's MaxTimestampAhead (an hour by default) or MaxTimestampAge allows. Correct the time,
	// leave it zero, or raise that setting. When the client is connected to Apache Kafka
	// through transport/kafka/remote, a time is also rejected if the topic's retention would delete
	// the record immediately.
	ErrInvalidTimestamp error = partition.InvalidTimestamp

	// ErrMissingKey means that a record with a nil key was sent to a topic with Compact or
	// KeyHistory. An empty, non-nil key is valid.
	ErrMissingKey error = partition.MissingKey

	// ErrDenied means that an [ACL] is missing, which the error then names, or that a broker's
	// [Config.Authorize] rejected the request. Nothing was written. Grant the ACL, change the rules,
	// or use another certificate.
	ErrDenied error = partition.Denied

	// ErrUnsupported means that this release, or that of a broker, lacks a feature. The message
	// names the feature.
	ErrUnsupported error = partition.Unsupported

	// ErrLimitExceeded means that a request would exceed [Config.MaxPartitions] or one of the limits that
	// follow it. Nothing was changed. The message names the setting. Raise it, or delete unused topics
	// or groups. A service's limits on job IDs and keys of state use this error too.
	ErrLimitExceeded error = partition.LimitExceeded

	// ErrCorrupt means that stored data is missing, altered or unreadable. A consumer gets this
	// error only if no other replica has the records, and a producer only if the partition's sole
	// replica cannot be opened. PartitionInfo.Damage names the file and position. If [Open] returns
	// this error, a *log.CorruptError in its chain may name them.
	//
	// A broker verifies a log when it opens or reads it, and in a daily scrub. It verifies its metadata
	// files daily, and those that do not belong to a replica also when it stops. Unless
	// [Config.DisableSelfHealing] is set, it rewrites damaged metadata from memory, and repairs a sole
	// replica in place, keeping the old segments until the new ones are durable:
	//
	//   - A partition of __consumer_offsets is rewritten from memory if its coordinator had loaded it.
	//     The broker therefore also scrubs it when it stops, for up to 2 s.
	//   - Any other partition is repaired from a running backup, if the archive has all damaged offsets
	//     and the log can be opened.
	//   - A broker that starts has neither source, and uses [log.CorrectBitFlips] on its metadata and
	//     groups, but never on an application's records. If it has other Voters, it corrects
	//     __consumer_offsets only in sole replicas.
	//
	// Damage to the records of the last second before a crash may be mistaken for a torn write, which causes only a warning.
	ErrCorrupt = log.ErrCorrupt

	// ErrOldDirectory means that the cluster has seen a later state of this broker's directory,
	// which was probably restored from a snapshot. [Broker.Err] returns it, and so does every later
	// [Open].
	//
	// If other brokers have complete replicas of all its partitions, move the directory aside and
	// keep it, and start the broker with an empty one. A voter then gets its vote back. Do
	// not do that if the directory holds the only replica of a partition, or the only complete one,
	// because those records would be lost. The message gives the remedy for that case.
	//
	// Only other brokers can detect an old copy, and the detection has limits:
	//
	//   - A restored voter can vote twice in one election. The second branch of the metadata log is
	//     detected only when a broker with the first returns.
	//   - A voter persists the metadata commit index once per ElectionTimeout. If the branches differ
	//     only in entries that it committed in that interval before a crash, it may adopt the other
	//     branch. So may a voter that returns after the other branch has been compacted into a
	//     snapshot, which takes at least 16 KiB of changes. Both keep and report lost partitions.
	//   - A non-voter does not compare branches. It reports lost partitions at its next start.
	//   - A broker that starts from an old copy, or returns after its removal from the cluster, may
	//     report the topics that were deleted meanwhile as lost.
	//   - After a crash, a replica knows only the high watermarks in its last checkpoint, which is
	//     written every 5 s.
	ErrOldDirectory = replica.ErrOldDirectory

	// ErrLocked means that another broker, in this process or another, has the directory open. A
	// *log.LockedError in the chain names the process. Close that broker, even if it has failed, or
	// give this one its own directory. Deleting the file "lock" does not release the lock, except
	// towards another machine on a network file system. The first broker then stops once it sees
	// that a second one has opened its directory.
	ErrLocked = log.ErrLocked

	// ErrClosed means that the broker, client, producer, consumer or transactor has been closed, or
	// that a transaction has ended.
	ErrClosed = cluster.ErrClosed

	// ErrInUse means that another Records loop or Poll call is already reading from the consumer, or
	// that a transactor is already running a transaction.
	ErrInUse = errors.New("samsa: consumer is in use by another loop")
)
