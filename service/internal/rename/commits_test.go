package rename

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

func TestFinalCommitsIncludeOffsetZero(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.commit("mail", at("orders", 0))
		final, jobTopic, err := FinalCommits(t.Context(), f.Client, "mail", []string{"orders", "refunds"})
		require.NoError(t, err)
		require.Empty(t, jobTopic)
		require.Len(t, final, 1)
		require.Equal(t, at("orders", 0), final[0].Position)
	})
}

func TestHasUnfinishedReadsFromTheCommitWithinTheBounds(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		_, err := f.Client.Topic("orders").Partition(0).DeleteBefore(t.Context(), 2)
		require.NoError(t, err)
		for offset, want := range map[samsa.Offset]bool{-1: true, 1: true, 4: true, 5: false, 6: false} {
			f.reads.Store(0)
			commit := window.ParseCommit(at("orders", offset))
			found, err := HasUnfinished(t.Context(), f.Client, commit, func(samsa.Record) bool { return true })
			require.NoError(t, err, "offset %d", offset)
			require.Equal(t, want, found, "offset %d", offset)
			require.Equal(t, want, f.reads.Load() > 0, "offset %d: only unfinished records are fetched", offset)
		}
	})
}
