package partition

import (
	"errors"
	"fmt"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

func TestErrorCodeWorksAsGoError(t *testing.T) {
	require.NoError(t, OK.Err())
	err := fmt.Errorf("read rides/2: %w", NotLeader.Err())
	require.ErrorIs(t, err, NotLeader)
	require.NotErrorIs(t, err, NotController)
	require.EqualError(t, err, "read rides/2: not the leader")
	require.EqualError(t, Code(999), "unknown error code 999 (a newer release may know it)")

	more := fmt.Errorf("create: %w", &Error{Code: InvalidTopic, Text: "no name"})
	require.ErrorIs(t, more, InvalidTopic)
	require.NotErrorIs(t, more, TopicExists)
	require.ErrorIs(t, TopicDeleted, UnknownTopic)
	require.NotErrorIs(t, UnknownTopic, TopicDeleted)
	require.ErrorIs(t, &Error{Code: TopicDeleted, Text: "gone"}, UnknownTopic)
	require.ErrorIs(t, CorruptBatch, log.ErrCorrupt)
	require.ErrorIs(t, ReplicaDamaged, log.ErrCorrupt)
	require.NotErrorIs(t, BatchTooLarge, log.ErrCorrupt)
	require.EqualError(t, more, "create: invalid topic: no name")
	require.EqualError(t, &Error{Code: InvalidTopic}, "invalid topic")
	e, ok := errors.AsType[*Error](more)
	require.True(t, ok)
	require.Equal(t, InvalidTopic, e.Code)
}

// A caller that mistakes an unknown outcome for a definite failure loses or duplicates records.
func TestErrorCodeReportsWhetherWriteMayHaveSucceeded(t *testing.T) {
	unknown := map[Code]bool{
		NotEnoughAfterAppend: true, TimedOut: true, Resigned: true, StorageFailed: true, Internal: true,
		999: true, -1: true,
	}
	for c := range codeText {
		require.Equal(t, unknown[c], c.OutcomeUnknown(), "%v", c)
	}
	for c := range unknown {
		require.True(t, c.OutcomeUnknown(), "%v", c)
	}
}

func TestErrorCodeReportsWhetherItIsRetriable(t *testing.T) {
	definite := []Code{
		OK, Malformed, Unsupported, Denied, TopicExists, InvalidTopic, TopicDeleted, StaleBroker, OutOfRange, CorruptBatch, BatchTooLarge, InvalidTimestamp, TimestampTooOld, MissingKey, WrongPartition, SnapshotRequired,
		NewLeaderElected, UnknownBroker, InvalidVoters, BrokerInUse, UnknownMember, FencedMember, StaleMember, UnknownGroup, GroupNotEmpty, FencedInstance,
		OutOfSequence, UnknownProducer, StaleProducer, ReplicaDamaged, TopicIDUsed, NotRestoring,
		FencedProducer, TransactionAborted, InvalidTransactionState, UnknownTransaction, InvalidTransactionTimeout,
		LimitExceeded, TooManyPartitions, TooManyGroups, TooManyMembers, TooManyOffsets, TooManyTransactions, CommitTooLarge,
	}
	retriable := make(map[Code]bool)
	for c := range codeText {
		retriable[c] = true
	}
	for _, c := range definite {
		delete(retriable, c)
	}
	for c := range codeText {
		require.Equal(t, retriable[c], c.Retriable(), "%v", c)
	}
	require.False(t, Code(999).Retriable())
}
