package samsa

import (
	"errors"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/produce"
	"github.com/samsalog/samsa/replica"
)

// The errors that an application may get, and what to do about each. Test for them with
// [errors.Is]. Passing faults, such as a change of leader, are retried and not reported.
var (
	// ErrOutcomeUnknown: the record was sent, but no final answer came. It may be in the log,
	// or may still arrive there. Send it again if a second copy does no harm. Any other error
	// of a send means that the record is not in the log. If ctx has ended, the error matches
	// ctx.Err() too.
	ErrOutcomeUnknown error = produce.ErrOutcomeUnknown

	// ErrTimeout: the delivery timeout has passed. If the error also matches ErrOutcomeUnknown,
	// the record may be in the log. Otherwise it is not, and you can send it again.
	ErrTimeout error = produce.ErrTimeout

	// ErrTooLarge: the record does not fit into a batch of its topic, or into the producer's
	// buffer. The size counts before compression. Split the record, or raise the topic's
	// MaxBatchBytes with [Client.AlterTopic].
	ErrTooLarge error = produce.ErrTooLarge

	// ErrTopicExists: a topic of that name exists with another configuration. The text names
	// each field that differs, and the call that changes it.
	ErrTopicExists error = partition.TopicExists

	// ErrInvalidTopic: the name or configuration of a topic is impossible. The text says why.
	ErrInvalidTopic error = partition.InvalidTopic

	// ErrUnknownTopic: the topic does not exist. Create it with [Client.CreateTopic].
	ErrUnknownTopic error = partition.UnknownTopic

	// ErrUnknownPartition: the topic has fewer partitions. [Client.AddPartitions] adds some.
	ErrUnknownPartition error = partition.UnknownPartition

	// ErrUnknownGroup: the group does not exist: it has neither members nor commits.
	ErrUnknownGroup error = partition.UnknownGroup

	// ErrNotAssigned: the partition does not belong to this consumer now, or it has changed
	// hands since the record was delivered. Another member continues after the last commit.
	// Drop the record.
	ErrNotAssigned error = consume.ErrNotAssigned

	// ErrNotEnoughReplicas: fewer than MinISR replicas are in sync. A send returns it after the
	// delivery timeout. Start the missing brokers.
	ErrNotEnoughReplicas error = partition.NotEnoughReplicas

	// ErrInvalidReplicas: these brokers cannot keep the partition, or there are too few. The
	// text says why.
	ErrInvalidReplicas error = partition.InvalidReplicas

	// ErrInvalidVoters: this change of the voters is impossible. The text says why.
	ErrInvalidVoters error = partition.InvalidVoters

	// ErrBrokerInUse: the broker runs, or has partitions or a vote. The text says which.
	ErrBrokerInUse error = partition.BrokerInUse

	// ErrIneligible: the broker cannot lead that partition now. The text says why. Wait until
	// it is in sync, or choose another broker.
	ErrIneligible error = partition.IneligibleReplica

	// ErrOutOfRange: the record at that offset was deleted, or is not written yet.
	ErrOutOfRange error = partition.OutOfRange

	// ErrInvalidTimestamp: the record's time is more than an hour ahead of the broker's clock.
	// Correct the time, or leave it zero. On Kafka, through module remote, a time is also refused
	// if the topic's retention would delete the record at once.
	ErrInvalidTimestamp error = partition.InvalidTimestamp

	// ErrMissingKey: a compacted topic needs a key in each record. An empty key is a key.
	ErrMissingKey error = partition.MissingKey

	// ErrDenied: [Config.Authorize] of a broker has refused the request. Nothing was written.
	ErrDenied error = partition.Denied

	// ErrUnsupported: this release cannot do that. The text names it.
	ErrUnsupported error = partition.Unsupported

	// ErrCorrupt: the disk has lost or changed some bytes, or cannot read them. A reader gets
	// this error only if no other replica has the records, and a producer if the only replica
	// does not open. PartitionInfo.Damage names the file and the place. If [Open] returns the
	// error, a *log.CorruptError in its chain may name them.
	ErrCorrupt = log.ErrCorrupt

	// ErrOldDirectory: the cluster has seen a later state of this broker's directory, which was
	// probably restored from a snapshot. [Broker.Err] returns it, and so does every later [Open].
	// Move the directory aside, start the broker with an empty one, and call [Client.AddVoter] if it
	// was a voter. If the directory has the only replica of a partition, the text gives another remedy.
	ErrOldDirectory = replica.ErrOldDirectory

	// ErrLocked: another broker has the directory open, in this process or another. A
	// *log.LockedError in the chain names the process. Close that broker, even if it has
	// failed, or give this one a directory of its own. Do not delete the file "lock": two
	// brokers would then damage one directory.
	ErrLocked = log.ErrLocked

	// ErrClosed: the broker, client, producer or consumer was closed.
	ErrClosed = cluster.ErrClosed

	// ErrInUse: another loop reads from this consumer.
	ErrInUse = errors.New("samsa: consumer is in use by another loop")
)
