package samsatest_test

import (
	"testing"

	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// A parallel test may start its cluster after this one, and close it later.
func TestStartDoesNotBlameGoroutinesOfAnotherCluster(t *testing.T) {
	var other *samsatest.Cluster
	t.Run("first", func(t *testing.T) {
		samsatest.Start(t, 1)
		var err error
		other, err = samsatest.New(t.Context(), samsatest.Config{Brokers: 1})
		require.NoError(t, err)
	})
	require.NoError(t, other.Close())
}
