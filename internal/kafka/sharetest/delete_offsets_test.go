package sharetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestRunningShareGroupKeepsItsOffsets(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.start("a", 1)
		deletion := samsa.Position{Topic: "jobs", Offset: -1}
		require.ErrorIs(t, f.Client().Group("mail").Commit(t.Context(), deletion), samsa.ErrGroupNotEmpty)
	})
}

func TestRunningShareGroupGivesUpTheOffsetsOfAFormerTopic(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		ctx, group := t.Context(), f.Client().Group("mail")
		require.NoError(t, f.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "former"}))
		w := f.start("a", 1)
		w.leave()
		former := samsa.Position{Topic: "former"}
		require.NoError(t, group.Commit(ctx, former))
		f.start("b", 1)

		former.Offset = -1
		current := samsa.Position{Topic: "jobs", Offset: -1}
		require.ErrorIs(t, group.Commit(ctx, former, current), samsa.ErrGroupNotEmpty)
		require.NoError(t, group.Commit(ctx, former))
		info, err := group.Info(ctx)
		require.NoError(t, err)
		require.Len(t, info.Members, 1)
		require.Len(t, info.Partitions, 1)
		require.Equal(t, "jobs", info.Partitions[0].Topic)
	})
}
