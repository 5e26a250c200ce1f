package leftover

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// The router is nil, because the group's dead-letter topic must not be read.
func TestRollbackTimeLeftIsZeroWithoutTheDeadLetterTopic(t *testing.T) {
	wait := partition.Topic{Config: partition.TopicConfig{Name: topics.WaitTopic("mail", "orders")}}
	left, err := rollbackTimeLeft(t.Context(), nil, topics.Leftover{Group: "mail", Topics: []partition.Topic{wait}})
	require.NoError(t, err)
	require.Zero(t, left)
}
