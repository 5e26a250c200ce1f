package remote

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestKafkaErrorsMapToSamsaErrorCodes(t *testing.T) {
	require.Equal(t, partition.OK, toSamsaErrorCode(0))
	require.Equal(t, partition.Internal, toSamsaErrorCode(kerr.UnknownServerError.Code))
	require.Equal(t, partition.Internal, toSamsaErrorCode(30_000), "unknown code from a newer Kafka")
	for kafka, c := range samsaCodeByKafkaError {
		require.Equal(t, c, toSamsaErrorCode(kafka.Code))
		require.NotEqual(t, partition.OK, c)
	}
	// A batch may be resent with a new sequence number only if it was certainly not written.
	for _, unknown := range []*kerr.Error{kerr.RequestTimedOut, kerr.NotEnoughReplicasAfterAppend, kerr.UnknownServerError, kerr.NetworkException, kerr.KafkaStorageError} {
		require.True(t, toSamsaErrorCode(unknown.Code).OutcomeUnknown(), unknown)
	}
	for _, refused := range []*kerr.Error{kerr.NotLeaderForPartition, kerr.MessageTooLarge, kerr.NotEnoughReplicas, kerr.OutOfOrderSequenceNumber} {
		require.False(t, toSamsaErrorCode(refused.Code).OutcomeUnknown(), refused)
	}
}
