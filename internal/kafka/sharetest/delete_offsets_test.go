package sharetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestRunningShareGroupKeepsItsOffsets(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.start("a", 1)
		deletion := samsa.Position{TopicPartition: samsa.TopicPartition{Topic: "jobs"}, Offset: -1}
		require.ErrorIs(t, f.Client().Group("mail").Commit(t.Context(), deletion), samsa.ErrGroupNotEmpty)
	})
}
