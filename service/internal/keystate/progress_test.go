package keystate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestCheckCommitsNeedsAnOffsetInEachMarkedPartitionOfTheInput(t *testing.T) {
	b := &Binding{Group: "mail", Input: "orders", State: "totals"}
	marks := []mark{b.markOf(0), b.markOf(1)}
	at := func(topic string, p samsa.PartitionID, offset samsa.Offset) samsa.Position {
		return samsa.Position{Topic: topic, Partition: p, Offset: offset}
	}
	require.NoError(t, b.checkCommits(t.Context(), marks, []samsa.Position{at("orders", 0, 0), at("orders", 2, -1), at("other", 1, -1)}))

	err := b.checkCommits(t.Context(), marks, []samsa.Position{at("orders", 0, 5), at("orders", 1, -1)})
	require.ErrorIs(t, err, ErrProgressLost)
	require.ErrorContains(t, err, "partitions [1]")
}
