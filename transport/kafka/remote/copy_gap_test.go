package remote

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/gaps/gaptest"
)

func TestCopyClosesTheGapsOfARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, source, target := t.Context(), openSamsaBroker(t, samsa.Config{}).Client(), startFakeKafkaTarget(t).dial(t)
		require.NoError(t, source.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", KeyHash: samsa.Murmur2}))
		require.NoError(t, target.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 1}))
		for _, value := range []string{"a", "b"} {
			sendEach(t, source, samsa.Record{Topic: "rides", Value: []byte(value)})
			gaptest.Append(t, source, "rides")
		}
		require.NoError(t, source.Group("behind").Commit(ctx, positionAt("rides", 0, 7)))
		require.NoError(t, source.Group("done").Commit(ctx, positionAt("rides", 0, gaptest.Size+7)))

		require.NoError(t, Copy(ctx, source, target, "rides", "behind", "done"))
		all := formatTopic(t, source, "rides")
		require.Equal(t, all, formatTopic(t, target, "rides"))
		require.Equal(t, all[1:], unreadRecords(t, target, "rides", "behind"))
		require.Empty(t, unreadRecords(t, target, "rides", "done"))
	})
}
