package groups

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestStoppedGroupListsNewTopicsOfItsRegularExpression(t *testing.T) {
	withBroker(t, func(t *testing.T, b *testBroker) {
		b.joinPatternClients(1)
		time.Sleep(5 * time.Minute) // the member expires
		for _, name := range []string{"new-1", "other"} {
			require.NoError(t, b.client.CreateTopic(t.Context(), samsa.TopicConfig{Name: name}))
		}
		info, err := b.client.Group("g").Info(t.Context())
		require.NoError(t, err)
		require.Empty(t, info.Members)
		require.Len(t, info.Partitions, 1)
		require.Equal(t, "new-1", info.Partitions[0].Topic)
	})
}
