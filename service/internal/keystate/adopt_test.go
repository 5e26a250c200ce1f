package keystate

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
)

func TestAdoptLeavesACompactedTopicAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{
			{Name: "orders", Partitions: 4}, {Name: "totals", Partitions: 2, Compact: true},
		}}).Client()
		require.NoError(t, Adopt(t.Context(), client, "totals", "orders"))
		require.Len(t, unexported.KnownPartitions(client, "totals"), 2)
	})
}
