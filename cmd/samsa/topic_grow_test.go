package main

import (
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

func TestTopicAlterChangesNothingIfACompactedTopicCannotGrow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, v := startVirtualCluster(t, 1)
		v.mustRun("topic create prices")
		producer, err := v.client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "prices", Key: []byte("tea")})
		require.NoError(t, err)

		const refusal = "it is compacted and has records"
		v.requireExit(1, refusal, "topic alter prices -compact -partitions 2 -yes")
		require.NotContains(t, v.mustRun("topic show prices"), "-compact")
		v.mustRun("topic alter prices -compact -yes")
		v.requireExit(1, refusal, "topic alter prices -partitions 2 -yes")
		require.Contains(t, v.mustRun("topic show prices"), "-partitions 1 ")
	})
}
