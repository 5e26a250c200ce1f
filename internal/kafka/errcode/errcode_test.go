package errcode

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A new Samsa code needs a Kafka error code that makes clients react correctly.
func TestEverySamsaErrorCodeMapsToKafkaErrorCode(t *testing.T) {
	for c := range partition.Code(500) {
		if _, ok := kafkaCodeBySamsaCode[c]; !ok {
			require.Contains(t, c.Error(), "unknown error code", "code %d has no number", c)
		}
	}
	require.Equal(t, UnknownServerError, FromSamsaCode(499))
}
